//! The console's answers over HTTP, from a node that is not part of a cluster yet.

use std::sync::Arc;

use axum::body::Body;
use tokio::sync::{mpsc, watch};
use tonic::codegen::http::{HeaderMap, Request, Response, StatusCode};
use zeroize::Zeroizing;

use super::Console;
use crate::authentication::Authenticator;
use crate::service::{AdminService, StartupState};
use crate::tenant_actions::REQUEST_BYTES_MAX;
use crate::token::Token;

const TOKEN: &str = "cGxhbnRlZC10b2tlbi1vZi10aGUtdGVzdHM";

fn console(token: Option<&str>) -> Console {
    let startup_state = watch::Sender::new(StartupState::Starting);
    let status = watch::Sender::new("it opens its volume".to_owned());
    let (orders, _) = mpsc::channel(1);
    let service = AdminService::new(startup_state.subscribe(), status.subscribe(), orders);
    let token = token.map(|it| Token::new(Zeroizing::new(it.to_owned())).expect("long enough"));
    Console::new(Arc::new(service), Authenticator::new(token))
}

/// Sends `METHOD /path` with a body of JSON. Gives the status, the headers and the text of the answer.
async fn ask(console: &Console, line: &str, body: String) -> (u16, HeaderMap, String) {
    let (method, path) = line.split_once(' ').expect("a method and a path");
    let request = Request::builder().method(method).uri(path);
    let request = request.header("host", "localhost:9326");
    let request = request.header("content-type", "application/json; charset=utf-8");
    send(console, request.body(body).expect("a request")).await
}

async fn send(console: &Console, request: Request<String>) -> (u16, HeaderMap, String) {
    let answer = console.answer(request.map(Body::from)).await;
    let text = answer.text.clone();
    let (head, _) = Response::<Body>::from(answer).into_parts();
    (head.status.as_u16(), head.headers, text)
}

#[tokio::test(crate = "seeded")]
async fn the_root_leads_to_the_page() {
    let console = console(Some(TOKEN));
    let (status, headers, text) = ask(&console, "GET /", String::new()).await;
    assert_eq!(
        (status, &headers["location"]),
        (307, &"/console/".parse().unwrap())
    );
    assert!(text.contains("/console/"), "{text}");
    let (status, headers, text) = ask(&console, "GET /console/", String::new()).await;
    assert_eq!(status, 200);
    assert_eq!(headers["content-type"], "text/html; charset=utf-8");
    assert_eq!(headers["x-frame-options"], "DENY");
    assert_eq!(headers["x-content-type-options"], "nosniff");
    let policy = headers["content-security-policy"].to_str().unwrap();
    assert!(
        policy.starts_with("default-src 'none'; script-src 'self';"),
        "{policy}"
    );
    assert!(text.starts_with("<!doctype html>"));
}

#[tokio::test(crate = "seeded")]
async fn other_paths_and_methods_are_refused_with_the_right_ones() {
    let console = console(None);
    for (line, expected, allowed) in [
        ("GET /console/other.js", 404, None),
        ("GET /console/api/other", 404, None),
        ("POST /console/api/sqs/default", 404, None),
        ("POST /console/", 405, Some("GET, HEAD")),
        ("DELETE /console/api/cluster", 405, Some("GET, POST")),
        (
            "GET /console/api/sqs/default/ListQueues",
            405,
            Some("GET, POST"),
        ),
    ] {
        let (status, headers, text) = ask(&console, line, String::new()).await;
        assert_eq!(status, expected, "{line}: {text}");
        assert_eq!(
            headers.get("allow").map(|it| it.to_str().unwrap()),
            allowed,
            "{line}"
        );
    }
}

#[tokio::test(crate = "seeded")]
async fn actions_take_json_of_a_limited_size() {
    let console = console(None);
    let action = "POST /console/api/sqs/default/ListQueues";
    let (status, headers, text) = ask(&console, action, "{}".to_owned()).await;
    assert_eq!(
        (status, &headers["cache-control"]),
        (503, &"no-store".parse().unwrap())
    );
    assert!(text.contains("it opens its volume"), "{text}");
    let (status, _, text) = ask(&console, action, " ".repeat(REQUEST_BYTES_MAX + 1)).await;
    assert_eq!(status, 413, "{text}");
    let form = Request::post("/console/api/sqs/default/ListQueues");
    let form = form
        .header("host", "localhost")
        .header("content-type", "text/plain");
    let (status, _, text) = send(&console, form.body("{}".to_owned()).unwrap()).await;
    assert_eq!(status, 415, "{text}");
}

#[tokio::test(crate = "seeded")]
async fn the_api_wants_the_token_and_the_right_host() {
    let (status, headers, _) = ask(
        &console(Some(TOKEN)),
        "GET /console/api/cluster",
        String::new(),
    )
    .await;
    assert_eq!(
        (status, &headers["www-authenticate"]),
        (401, &"Bearer".parse().unwrap())
    );
    let rebound = Request::get("/console/").header("host", "rebound.example:9326");
    let (status, _, text) = send(&console(None), rebound.body(String::new()).unwrap()).await;
    assert_eq!(status, StatusCode::MISDIRECTED_REQUEST.as_u16());
    assert!(text.contains("rebound.example:9326"), "{text}");
}
