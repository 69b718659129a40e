//! The API's handling of input, on a node that is not a cluster member yet: a valid request gets 503.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::body::{Body, to_bytes};
use axum::http::{HeaderMap, Request};
use serde_json::Value;
use tokio::sync::{mpsc, watch};
use tonic::codegen::Service;
use tonic::service::Routes;
use zeroize::Zeroizing;

use super::route::BODY_BYTES_MAX;
use super::{HttpApi, routes};
use crate::authentication::Authenticator;
use crate::service::{AdminService, StartupState};
use crate::token::Token;

const TOKEN: &str = "cGxhbnRlZC10b2tlbi1vZi10aGUtdGVzdHM";

/// Sends `METHOD /path`. `headers` replace the defaults.
async fn send(
    token: Option<&str>,
    line: &str,
    headers: &[(&'static str, &str)],
    body: &str,
) -> (u16, HeaderMap, Value) {
    let (_, startup_state) = watch::channel(StartupState::Starting);
    let (_, status) = watch::channel(String::new());
    let token = token.map(|it| Token::new(Zeroizing::new(it.to_owned())).unwrap());
    let api = HttpApi {
        service: Arc::new(AdminService::new(startup_state, status, mpsc::channel(1).0)),
        authenticator: Authenticator::new(token),
    };
    let (method, path) = line.split_once(' ').unwrap();
    let request = Request::builder().method(method).uri(path);
    let mut request = request.body(Body::from(body.to_owned())).unwrap();
    let defaults = [("host", "localhost"), ("content-type", "application/json")];
    for (name, value) in defaults.iter().chain(headers) {
        request.headers_mut().insert(*name, value.parse().unwrap());
    }
    let mut router = api.route(Routes::default().into_axum_router());
    let (head, body) = router.call(request).await.unwrap().into_parts();
    assert_eq!(head.headers["cache-control"], "no-store", "{line}");
    let body = to_bytes(body, usize::MAX).await.unwrap();
    let body = serde_json::from_slice(&body).unwrap();
    (head.status.as_u16(), head.headers, body)
}

#[tokio::test(crate = "seeded")]
async fn bad_input_gets_an_error_that_names_the_field() {
    let large = " ".repeat(BODY_BYTES_MAX + 1);
    #[rustfmt::skip]
    let cases = [
        ("POST /v1/tenants", "", 400, "body"),
        ("POST /v1/tenants", "[]", 400, "body"),
        ("POST /v1/tenants", "{", 400, "body"),
        ("POST /v1/tenants", r#"{"name":"a"} x"#, 400, "body"),
        ("POST /v1/tenants", "{}", 400, "name"),
        ("POST /v1/tenants", r#"{"name":1}"#, 400, "name"),
        ("POST /v1/tenants", r#"{"name":"a","name":"b"}"#, 400, "name"),
        ("POST /v1/tenants", r#"{"name":"a","colour":1}"#, 400, "colour"),
        ("POST /v1/tenants", r#"{"name":"a","limits":{"queues":"1"}}"#, 400, "limits.queues"),
        ("POST /v1/tenants", r#"{"name":"a","limits":{"weight":0}}"#, 400, "limits.weight"),
        ("PATCH /v1/tenants/a", r#"{"limits":[1]}"#, 400, "limits"),
        ("PATCH /v1/tenants/a", r#"{"state":{"active":null}}"#, 400, "state"),
        ("POST /v1/tenants?plan=free", r#"{"name":"a"}"#, 400, "plan"),
        ("POST /v1/tenants", &large, 413, "body"),
        ("POST /v1/tenants/a/keys", r#"{"policy":{"Statement":[],"Statement":[]}}"#, 400, "policy"),
        ("PATCH /v1/keys/a", r#"{"policy":{"Statement":{"Effect":"Deny","Effect":"Allow"}}}"#, 400, "policy.Statement"),
        ("POST /v1/tokens", r#"{"name":"a","role":"root"}"#, 400, "role"),
        ("PUT /v1/issuers/a", r#"{"jwks":{"keys":[]}}"#, 400, "jwks"),
        ("PUT /v1/issuers/a", r#"{"key_source":"jwks_url"}"#, 400, "jwks_url"),
        ("PUT /v1/issuers/a", r#"{"key_source":"discovery","jwks_url":"a"}"#, 400, "jwks_url"),
        ("PUT /v1/issuers/a", r#"{"ca":"ca.pem"}"#, 400, "ca"),
        ("PUT /v1/tenants/a/iam-roles/b", r#"{"issuer":"a"}"#, 400, "subjects"),
        ("GET /v1/tenants?limit=x", "", 400, "limit"),
        ("GET /v1/tenants?limit=0", "", 400, "limit"),
        ("GET /v1/tenants?limit=1&limit=2", "", 400, "limit"),
        ("GET /v1/tenants?state=gone", "", 400, "state"),
        ("GET /v1/tenants?colour=red", "", 400, "colour"),
        ("GET /v1/queues?cursor=x", "", 400, "cursor"),
        ("GET /v1/usage?month=2027-13", "", 400, "month"),
        ("GET /v1/usage?month=2027-01&to=2027-01-05", "", 400, "month"),
        ("GET /v1/audit?from=2027-02-30", "", 400, "from"),
        ("GET /v1/usage?format=xml", "", 400, "format"),
        ("GET /v1/audit?format=jsonl&limit=x", "", 400, "limit"),
        ("GET /v1/tenants/%ff", "", 400, "tenant"),
        ("GET /v1/tenants/a/b", "", 404, "path"),
        ("GET /v1", "", 404, "path"),
        ("PUT /v1/tenants", "{}", 405, "method"),
        ("POST /v1/openapi.json", "{}", 405, "method"),
    ];
    for (line, body, expected, field) in cases {
        let (status, headers, error) = send(None, line, &[], body).await;
        assert_eq!(status, expected, "{line}: {error}");
        assert_eq!(error["field"], field, "{line}: {error}");
        assert!(error["code"].is_string() && error["message"].is_string());
        assert_eq!(headers.contains_key("allow"), status == 405);
    }
}

#[tokio::test(crate = "seeded")]
async fn a_body_is_json_or_a_merge_patch_and_may_have_a_byte_order_mark() {
    for (content_type, expected) in [
        ("application/json; charset=utf-8", 503),
        ("application/merge-patch+json", 503),
        ("application/x-www-form-urlencoded", 415),
    ] {
        let headers = [("content-type", content_type)];
        let (status, _, error) = send(None, "PATCH /v1/tenants/a", &headers, "\u{feff}{}").await;
        assert_eq!(status, expected, "{content_type}: {error}");
    }
}

#[tokio::test(crate = "seeded")]
async fn the_guards_run_before_the_input_is_read() {
    let named = format!("Bearer hkt_signup_{TOKEN}");
    for (token, header, expected) in [
        (Some(TOKEN), ("accept", "*/*"), 401),
        (Some(TOKEN), ("authorization", "Bearer wrong"), 401),
        (Some(TOKEN), ("authorization", &named), 503),
        (None, ("host", "rebound.example"), 421),
        (None, ("origin", "http://other.example"), 403),
        (None, ("sec-fetch-site", "cross-site"), 403),
    ] {
        let (status, headers, error) = send(token, "POST /v1/tenants", &[header], "[").await;
        assert_eq!(status, expected, "{header:?}: {error}");
        assert_eq!(headers.contains_key("www-authenticate"), status == 401);
    }
}

#[tokio::test(crate = "seeded")]
async fn the_document_needs_no_token_and_its_references_resolve() {
    let (status, _, document) = send(Some(TOKEN), "GET /v1/openapi.json", &[], "").await;
    assert_eq!(status, 200);
    let text = document.to_string();
    let references: Vec<_> = text.split(r##""$ref":"#"##).skip(1).collect();
    assert!(!references.is_empty());
    for rest in references {
        let pointer = rest.split('"').next().unwrap();
        assert!(document.pointer(pointer).is_some(), "{pointer}");
    }
}

#[test]
fn operation_ids_are_unique() {
    let routes = routes::all();
    let ids: BTreeSet<_> = routes.iter().map(|it| it.operation_id).collect();
    assert_eq!(ids.len(), routes.len());
}

/// The texts in backquotes.
fn code_spans(cell: &str) -> impl Iterator<Item = &str> {
    cell.split('`').skip(1).step_by(2)
}

#[tokio::test(crate = "seeded")]
async fn the_manual_lists_the_routes_of_the_document() {
    let page = include_str!("../../../../docs/admin-api.md");
    let mut listed = BTreeSet::new();
    for row in page.lines().filter(|line| line.starts_with("| `/")) {
        let cells: Vec<&str> = row.split('|').collect();
        for path in code_spans(cells[1]) {
            listed.extend(code_spans(cells[2]).map(|method| format!("{method} /v1{path}")));
        }
    }

    let (_, _, document) = send(None, "GET /v1/openapi.json", &[], "").await;
    let mut served = BTreeSet::new();
    for (path, operations) in document["paths"].as_object().unwrap() {
        for method in operations.as_object().unwrap().keys() {
            served.insert(format!("{} {path}", method.to_uppercase()));
        }
    }

    let missing: Vec<&String> = served.difference(&listed).collect();
    assert!(missing.is_empty(), "the page omits {missing:?}");
    let unknown: Vec<&String> = listed.difference(&served).collect();
    assert!(unknown.is_empty(), "the API lacks {unknown:?}");
}
