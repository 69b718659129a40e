//! The JSON API of the console. It runs the same operations as the gRPC service.

use axum::body::Body;
use axum::http::request::Parts;
use axum::http::{Method, StatusCode};
use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::sqs_response::Result as SqsResult;
use serde_json::{Value, json};
use tonic::Status;

use super::answer::Answer;
use crate::caller::Caller;
use crate::http_error::HttpError;
use crate::json_body::{self, JSON};
use crate::service::AdminService;
use crate::status;
use crate::tenant_actions::REQUEST_BYTES_MAX;

/// Answers a request whose sender was checked. `path` is what follows `/console/api/`.
pub(super) async fn answer(
    service: &AdminService,
    caller: Caller,
    path: &str,
    head: &Parts,
    body: Body,
) -> Result<Answer, HttpError> {
    let parts: Vec<&str> = path.split('/').collect();
    let text = match (&*parts, &head.method) {
        (["cluster"], &Method::GET) => cluster(service, caller).await?.to_string(),
        (["tenants"], &Method::GET) => tenants(service, caller).await?.to_string(),
        (["sqs", tenant, action], &Method::POST) => {
            let request = wire::SqsRequest {
                tenant: (*tenant).to_owned(),
                action: (*action).to_owned(),
                input: json_body::read(head, body, REQUEST_BYTES_MAX).await?.into(),
            };
            action_output(service.run(caller, request).await?)?
        }
        (["cluster" | "tenants"] | ["sqs", _, _], _) => {
            let text = "use GET for cluster and tenants, and POST for actions";
            let status = StatusCode::METHOD_NOT_ALLOWED;
            return Err(HttpError::new(status, "MethodNotAllowed", text));
        }
        _ => {
            let text = "unknown path; expected cluster, tenants or sqs/TENANT/ACTION";
            return Err(HttpError::new(StatusCode::NOT_FOUND, "NotFound", text));
        }
    };
    Ok(Answer {
        status: StatusCode::OK,
        content_type: JSON,
        text,
    })
}

/// The cluster in short with its problems, its nodes, and its groups.
async fn cluster(service: &AdminService, caller: Caller) -> Result<Value, Status> {
    let survey = service.run(caller, wire::SurveyRequest {}).await?;
    let problems = status::problems(&survey);
    let nodes = survey.nodes.iter().map(|node| {
        let mut shown = status::json::node(node);
        let lags = node
            .lags
            .iter()
            .map(|lag| json!({ "partition": lag.partition, "entries": lag.entries }));
        shown["lags"] = lags.collect();
        shown["free_bytes"] = json!(node.space.map(|space| space.free_bytes));
        shown["refuses_sends"] = json!(node.space.is_some_and(|space| space.refuses_sends));
        shown
    });
    Ok(json!({
        "cluster": status::json::cluster(&survey, &problems),
        "nodes": nodes.collect::<Vec<_>>(),
        "groups": survey.groups.iter().map(status::json::group).collect::<Vec<_>>(),
        "version": env!("CARGO_PKG_VERSION"),
    }))
}

/// All tenants, with the bytes that they have stored.
async fn tenants(service: &AdminService, caller: Caller) -> Result<Value, Status> {
    let tenants = service
        .run(caller, wire::ListTenantsRequest {})
        .await?
        .tenants;
    let stored = service.stored_bytes().await?;
    let tenants = tenants.iter().map(|tenant| {
        let mut shown = status::json::tenant(tenant);
        shown["stored_bytes"] = json!(stored.get(&tenant.tenant).copied().unwrap_or(0));
        shown
    });
    Ok(json!({ "tenants": tenants.collect::<Vec<_>>() }))
}

fn action_output(response: wire::SqsResponse) -> Result<String, HttpError> {
    match response.result {
        Some(SqsResult::Output(json)) if json.is_empty() => Ok("{}".to_owned()),
        Some(SqsResult::Output(json)) => Ok(String::from_utf8(json.into()).expect("JSON is text")),
        Some(SqsResult::Error(wire::SqsError { code, message })) => {
            Err(HttpError::new(StatusCode::BAD_REQUEST, &code, message))
        }
        None => Err(Status::internal("the action has no result").into()),
    }
}
