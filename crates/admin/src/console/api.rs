//! The JSON API of the console. It runs the same operations as the gRPC service.

use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::sqs_response::Result as SqsResult;
use serde_json::{Value, json};
use tonic::Status;
use tonic::codegen::http::request::Parts;
use tonic::codegen::http::{Method, StatusCode};
use tonic::codegen::{Body as HttpBody, Bytes, StdError};

use super::answer::Answer;
use crate::caller::Caller;
use crate::http_error::HttpError;
use crate::json_body::{self, JSON};
use crate::service::AdminService;
use crate::status;
use crate::tenant_actions::REQUEST_BYTES_MAX;

/// Answers a request whose sender was checked. `path` is what follows `/console/api/`.
pub(super) async fn answer<B>(
    service: &AdminService,
    caller: Caller,
    path: &str,
    head: &Parts,
    body: B,
) -> Answer
where
    B: HttpBody<Data = Bytes>,
    B::Error: Into<StdError>,
{
    let parts: Vec<&str> = path.split('/').collect();
    let result = match (&*parts, &head.method) {
        (["cluster"], &Method::GET) => cluster(service, caller).await,
        (["tenants"], &Method::GET) => tenants(service, caller).await,
        (["sqs", tenant, action], &Method::POST) => {
            match json_body::read(head, body, REQUEST_BYTES_MAX).await {
                Ok(input) => return sqs(service, caller, tenant, action, input).await,
                Err(refused) => return refused.into(),
            }
        }
        (["cluster" | "tenants"] | ["sqs", _, _], _) => {
            let text = "use GET for cluster and tenants, and POST for actions";
            return Answer::error(StatusCode::METHOD_NOT_ALLOWED, "MethodNotAllowed", text);
        }
        _ => {
            let text = "unknown path; expected cluster, tenants or sqs/TENANT/ACTION";
            return Answer::error(StatusCode::NOT_FOUND, "NotFound", text);
        }
    };
    match result {
        Ok(value) => found(value.to_string()),
        Err(status) => failed(status),
    }
}

fn found(json: String) -> Answer {
    Answer {
        status: StatusCode::OK,
        content_type: JSON,
        text: json,
    }
}

fn failed(status: Status) -> Answer {
    HttpError::from(status).into()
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

async fn sqs(
    service: &AdminService,
    caller: Caller,
    tenant: &str,
    action: &str,
    input: Vec<u8>,
) -> Answer {
    let request = wire::SqsRequest {
        tenant: tenant.to_owned(),
        action: action.to_owned(),
        input: input.into(),
    };
    let result = match service.run(caller, request).await {
        Ok(response) => response.result,
        Err(status) => return failed(status),
    };
    match result {
        Some(SqsResult::Output(output)) if output.is_empty() => found("{}".to_owned()),
        Some(SqsResult::Output(output)) => {
            found(String::from_utf8(output.into()).expect("JSON is text"))
        }
        Some(SqsResult::Error(error)) => {
            Answer::error(StatusCode::BAD_REQUEST, &error.code, &error.message)
        }
        None => failed(Status::internal("the action has no result")),
    }
}
