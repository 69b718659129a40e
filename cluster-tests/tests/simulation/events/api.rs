//! Requests of the EventBridge and Scheduler APIs.

use std::time::Duration;

use anyhow::ensure;
use hikyaku_chaos::recorder::TENANT;
use hikyaku_scheduler::expression::utc_text;
use http::request::Builder;
use http::{Method, Request};
use http_body_util::Full;
use serde_json::Value;

use crate::options::client::Client;
use crate::retry::Retry;

pub fn arn(service: &str, resource: &str) -> String {
    format!("arn:aws:{service}:us-east-1:{TENANT}:{resource}")
}

/// A time of [`Client::now`] as payloads show it. Simulated wall clocks start at the epoch.
pub fn timestamp(time: Duration) -> String {
    utc_text(time.as_millis() as u64)
}

/// Makes one attempt to create, update or delete a schedule. Returns when it was acknowledged.
pub async fn write_schedule(
    client: &mut Client,
    method: Method,
    name: &str,
    body: &Value,
) -> Option<Duration> {
    let request = Request::builder()
        .method(method)
        .uri(format!("/schedules/{name}"));
    let response = exchange(
        client,
        request.header("content-type", "application/json"),
        body,
    )
    .await;
    response.ok().map(|_| client.now())
}

/// Makes one attempt, which fails if any entry does.
pub async fn call_events(client: &mut Client, action: &str, body: &Value) -> anyhow::Result<()> {
    let request = Request::post("/")
        .header("content-type", "application/x-amz-json-1.1")
        .header("x-amz-target", format!("AWSEvents.{action}"));
    let response = exchange(client, request, body).await?;
    ensure!(
        response["FailedEntryCount"].as_u64().unwrap_or(0) == 0,
        "{response}"
    );
    Ok(())
}

/// Repeats an idempotent action of EventBridge until it has taken effect.
pub async fn configure(client: &mut Client, action: &str, body: Value) {
    let mut retry = Retry::new(action);
    while let Err(error) = call_events(client, action, &body).await
        && !error.to_string().contains("ResourceAlreadyExistsException")
    {
        retry.after(error).await;
    }
}

async fn exchange(client: &mut Client, request: Builder, body: &Value) -> anyhow::Result<Value> {
    let request = request
        .header("host", "localhost")
        .body(Full::new(body.to_string().into()))?;
    let mut connection = client.connect().await?;
    let (head, response) = connection.exchange(request).await?;
    ensure!(head.status.is_success(), "{}: {response:?}", head.status);
    client.keep(connection);
    Ok(serde_json::from_slice(&response).unwrap_or_default())
}
