//! The JSON API of the console. It runs the same operations as the gRPC service.

use std::future::poll_fn;
use std::pin::pin;

use hikyaku_admin_api::Role;
use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::sqs_response::Result as SqsResult;
use serde_json::{Value, json};
use tonic::codegen::http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use tonic::codegen::http::request::Parts;
use tonic::codegen::http::{Method, StatusCode};
use tonic::codegen::{Body as HttpBody, Bytes, StdError};
use tonic::{Code, Status};

use super::answer::{Answer, JSON};
use crate::caller::Caller;
use crate::service::AdminService;
use crate::status;
use crate::tenant_actions::REQUEST_BYTES_MAX;

/// Answers a request whose sender was checked. `path` is what follows `/console/api/`.
pub(super) async fn answer<B>(
    service: &AdminService,
    role: Role,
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
        (["cluster"], &Method::GET) => cluster(service, role).await,
        (["tenants"], &Method::GET) => tenants(service, role).await,
        (["sqs", tenant, action], &Method::POST) => match read_json(head, body).await {
            Ok(input) => return sqs(service, role, tenant, action, input).await,
            Err(refused) => return refused,
        },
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
        Err(status) => failed(&status),
    }
}

fn found(json: String) -> Answer {
    Answer {
        status: StatusCode::OK,
        content_type: JSON,
        text: json,
    }
}

fn failed(status: &Status) -> Answer {
    let http = match status.code() {
        Code::InvalidArgument => StatusCode::BAD_REQUEST,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::FailedPrecondition | Code::Aborted => StatusCode::CONFLICT,
        Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    };
    Answer::error(http, &format!("{:?}", status.code()), status.message())
}

/// The cluster in short with its problems, its nodes, and its groups.
async fn cluster(service: &AdminService, role: Role) -> Result<Value, Status> {
    let survey = service
        .run(Caller::configured(role), wire::SurveyRequest {})
        .await?;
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
async fn tenants(service: &AdminService, role: Role) -> Result<Value, Status> {
    let tenants = service
        .run(Caller::configured(role), wire::ListTenantsRequest {})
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
    role: Role,
    tenant: &str,
    action: &str,
    input: Vec<u8>,
) -> Answer {
    let request = wire::SqsRequest {
        tenant: tenant.to_owned(),
        action: action.to_owned(),
        input: input.into(),
    };
    let result = match service.run(Caller::configured(role), request).await {
        Ok(response) => response.result,
        Err(status) => return failed(&status),
    };
    match result {
        Some(SqsResult::Output(output)) if output.is_empty() => found("{}".to_owned()),
        Some(SqsResult::Output(output)) => {
            found(String::from_utf8(output.into()).expect("JSON is text"))
        }
        Some(SqsResult::Error(error)) => {
            Answer::error(StatusCode::BAD_REQUEST, &error.code, &error.message)
        }
        None => failed(&Status::internal("the action has no result")),
    }
}

/// Reads the body of a request that says it is JSON. Web pages of others cannot say so without being refused before.
async fn read_json<B>(head: &Parts, body: B) -> Result<Vec<u8>, Answer>
where
    B: HttpBody<Data = Bytes>,
    B::Error: Into<StdError>,
{
    let content_type = head.headers.get(CONTENT_TYPE);
    let content_type = content_type
        .and_then(|it| it.to_str().ok())
        .unwrap_or_default();
    let content_type = content_type.split(';').next().unwrap_or_default().trim();
    if !content_type.eq_ignore_ascii_case(JSON) {
        let text = format!("the content type must be {JSON:?}, not {content_type:?}");
        return Err(Answer::error(
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            "NotJson",
            &text,
        ));
    }
    let too_large = || {
        let text = format!(
            "the request is larger than {}",
            status::names::size(REQUEST_BYTES_MAX as u64)
        );
        Answer::error(StatusCode::PAYLOAD_TOO_LARGE, "TooLarge", &text)
    };
    let length = head
        .headers
        .get(CONTENT_LENGTH)
        .and_then(|it| it.to_str().ok());
    let length = length.and_then(|it| it.parse::<usize>().ok());
    if length.is_some_and(|length| length > REQUEST_BYTES_MAX) {
        return Err(too_large());
    }
    let mut body = pin!(body);
    let mut read = Vec::new();
    while let Some(frame) = poll_fn(|context| body.as_mut().poll_frame(context)).await {
        let frame = frame.map_err(|error| {
            let text = format!("failed to read the request body: {}", error.into());
            Answer::error(StatusCode::BAD_REQUEST, "Incomplete", &text)
        })?;
        if let Ok(data) = frame.into_data() {
            if read.len() + data.len() > REQUEST_BYTES_MAX {
                return Err(too_large());
            }
            read.extend_from_slice(&data);
        }
    }
    Ok(read)
}
