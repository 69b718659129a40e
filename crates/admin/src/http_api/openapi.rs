//! Builds the OpenAPI document from the table of routes and the schemas that utoipa derives.

use axum::http::Method;
use hikyaku_admin_api::Role;
use serde_json::{Value, json};

use super::conditional::REPLAYED;
use super::conditions::{IF_MATCH, IF_NONE_MATCH};
use super::output::Schemas;
use super::route::Route;
use crate::http_error::HttpError;
use crate::json_body::{JSON, MERGE_PATCH};
use crate::operations::change::{IDEMPOTENCY_KEY, IDEMPOTENCY_KEY_CHARACTERS_MAX};

const TOKEN_ROLES: [Role; 5] = [
    Role::Admin,
    Role::Provisioning,
    Role::Billing,
    Role::ReadOnly,
    Role::Tenant,
];

/// The errors of every route.
const ERRORS: [(&str, &str); 8] = [
    ("400", "The input is invalid; `field` names the cause."),
    ("401", "The token is missing, invalid or expired."),
    ("403", "The token's role does not permit the operation."),
    (
        "404",
        "The resource does not exist, or is not visible to the token.",
    ),
    ("409", "The request conflicts with the current state."),
    ("412", "`If-Match` or `If-None-Match` does not hold."),
    ("429", "A tenant's rate limit or audit quota is exceeded."),
    (
        "503",
        "The cluster is unavailable. A change may still take effect.",
    ),
];

/// The errors of a route with a body.
const BODY_ERRORS: [(&str, &str); 2] = [
    ("413", "The body is too large."),
    ("415", "The content type is not JSON."),
];

pub(super) fn document(routes: &[Route]) -> Value {
    let mut schemas = Schemas::default();
    let mut paths = json!({});
    for route in routes {
        paths[route.path][route.method.as_str().to_lowercase()] = operation(route, &mut schemas);
    }
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Hikyaku admin API",
            "description": "Manages tenants, access keys, IAM roles, issuers, plans and tokens, and reads usage and the audit log.",
            "version": env!("CARGO_PKG_VERSION"),
        },
        "security": [{ "bearer": [] }],
        "paths": paths,
        "components": {
            "schemas": schemas,
            "securitySchemes": { "bearer": { "type": "http", "scheme": "bearer" } },
        },
    })
}

fn operation(route: &Route, schemas: &mut Schemas) -> Value {
    let roles = TOKEN_ROLES.into_iter();
    let roles = roles.filter(|role| role.grants(route.declaration.permission));
    let roles: Vec<_> = roles.map(Role::name).collect();
    let parameters = route.path_parameters().into_iter().map(path_parameter);
    let mut operation = json!({
        "operationId": route.operation_id,
        "summary": route.summary,
        "description": format!("Roles: {}.", roles.join(", ")),
        "parameters": parameters.chain(route.parameters.clone()).chain(header_parameters(route)).collect::<Vec<_>>(),
    });
    let mut errors = ERRORS.to_vec();
    if let Some(schema) = (route.request_schema)(schemas) {
        let mut content = json!({ JSON: { "schema": schema } });
        if route.method == Method::PATCH {
            content[MERGE_PATCH] = content[JSON].clone();
        }
        operation["requestBody"] = json!({ "required": true, "content": content });
        if route.method != Method::POST {
            operation["requestBody"]["description"] =
                json!("The response of this path's `GET` is also accepted.");
        }
        errors.extend(BODY_ERRORS);
    }
    let responses = &mut operation["responses"];
    for (status, description) in route.statuses {
        responses[status.as_str()] = response(description, (route.response_schema)(schemas));
        responses[status.as_str()]["headers"] = response_headers(route);
    }
    if let Some(media_type) = route.export_type {
        responses["200"]["content"][media_type] = json!({});
    }
    for (status, description) in errors {
        responses[status] = response(description, Some(schemas.reference::<HttpError>()));
    }
    operation
}

fn path_parameter(name: &str) -> Value {
    let description = match name {
        "tenant" => "The tenant's id or name.",
        "key" => "The access key id.",
        _ => "Its name.",
    };
    json!({
        "name": name,
        "in": "path",
        "required": true,
        "description": description,
        "schema": { "type": "string", "minLength": 1 },
    })
}

fn header_parameters(route: &Route) -> Vec<Value> {
    let header = |name: &str, description: &str| json!({ "name": name, "in": "header", "description": description, "schema": { "type": "string", "minLength": 1 } });
    let if_match = header(
        IF_MATCH,
        "Requires one of these `ETag` values, or with `*` any.",
    );
    let if_none_match = header(
        IF_NONE_MATCH,
        "Excludes these `ETag` values, or with `*` all.",
    );
    let mut key = header(
        IDEMPOTENCY_KEY,
        "Requests with the same key take effect once in 24 hours.",
    );
    key["schema"]["maxLength"] = json!(IDEMPOTENCY_KEY_CHARACTERS_MAX);
    match route.method {
        Method::GET if route.has_entity_tag => vec![if_match],
        _ if route.is_read() => Vec::new(),
        Method::POST => vec![key],
        _ => vec![if_match, if_none_match, key],
    }
}

fn response_headers(route: &Route) -> Value {
    let header = |text: &str| json!({ "description": text, "schema": { "type": "string" } });
    let mut headers = json!({});
    if route.has_entity_tag {
        headers["ETag"] = header("The version of the fields that a client can set.");
    }
    if !route.is_read() {
        headers[REPLAYED] = header("`true` if an earlier request with this key has taken effect.");
    }
    headers
}

fn response(description: &str, schema: Option<Value>) -> Value {
    let mut response = json!({ "description": description });
    if let Some(schema) = schema {
        response["content"][JSON]["schema"] = schema;
    }
    response
}
