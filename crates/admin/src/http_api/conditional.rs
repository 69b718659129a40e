//! Runs an operation under the conditions of its HTTP request.

use axum::http::StatusCode;
use axum::http::header::ETAG;
use axum::response::{AppendHeaders, IntoResponse, Response};
use futures_util::future::BoxFuture;
use hikyaku_admin_api::Declaration;
use hikyaku_metadata::{IdempotencyKey, TenantId};
use serde::Serialize;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tonic::{Code, Status};

use super::conditions::{Conditions, entity_tag};
use super::output::{Output, json_response};
use crate::audit::AuditTarget;
use crate::operation::{Handler, Operation};
use crate::operations::change::precondition_failed;
use crate::operations::repeat::{FirstRequest, Repeat};
use crate::service::Call;

/// The header of a response to a request that had already taken effect.
pub(super) const REPLAYED: &str = "Idempotent-Replayed";

pub(super) struct ConditionalRequest<O> {
    pub(super) operation: O,
    pub(super) conditions: Conditions,
}

impl<O: Operation> Operation for ConditionalRequest<O> {
    type Response = Response;

    fn declaration(&self) -> Declaration<'_> {
        self.operation.declaration()
    }
}

impl<O: Repeat<Response: Output + Send> + Serialize> Handler for ConditionalRequest<O> {
    fn handle<'a>(self, call: &'a mut Call<'_>) -> BoxFuture<'a, Result<Response, Status>> {
        let Self {
            operation,
            conditions,
        } = self;
        let key = conditions.idempotency_key.map(|text| {
            let request = json!([operation.declaration().name, operation]);
            idempotency_key(call.caller.scope, &text, &request)
        });
        (call.preconditions, call.idempotency_key) = (conditions.preconditions, key);
        Box::pin(async move {
            let handled = operation.clone().handle(call).await;
            let error = match handled {
                Ok(output) => return check_read(call).map(|()| respond(output, call.version)),
                Err(error) => error,
            };
            let first = first_request(call, key, error).await?;
            let output = operation.repeat(call, first).await?;
            Ok(([(REPLAYED, "true")], respond(output, call.version)).into_response())
        })
    }

    fn audit_target(&self) -> AuditTarget {
        self.operation.audit_target()
    }
}

/// Checks the preconditions of a read. A change has passed its conditions on to the metadata.
fn check_read(call: &Call<'_>) -> Result<(), Status> {
    assert!(
        call.idempotency_key.is_none(),
        "a change uses `Call::change`"
    );
    let mut preconditions = call.preconditions.iter();
    let holds = preconditions.all(|condition| condition.holds(call.version));
    holds.then_some(()).ok_or_else(precondition_failed)
}

/// The request that a failed one repeats, or else its error. A repeated request always fails: when it proposes its
/// change, or earlier, such as when it no longer finds what it has deleted.
async fn first_request(
    call: &mut Call<'_>,
    key: Option<IdempotencyKey>,
    error: Status,
) -> Result<FirstRequest, Status> {
    let may_be_unrecorded = matches!(error.code(), Code::Unavailable | Code::ResourceExhausted);
    let Some(key) = key.filter(|_| !may_be_unrecorded) else {
        return Err(error);
    };
    let first = FirstRequest::find(call, key).await?.ok_or(error)?;
    (call.preconditions, call.idempotency_key) = (Vec::new(), None);
    call.audit.record("repeated", true);
    Ok(first)
}

fn idempotency_key(scope: Option<TenantId>, text: &str, request: &Value) -> IdempotencyKey {
    IdempotencyKey {
        scope,
        // The scope is part of the digest, because the id of a new access key follows from that.
        key: digest(&json!([scope.map(|tenant| tenant.to_string()), text])),
        request: digest(request),
    }
}

fn digest(value: &Value) -> u128 {
    let digest = Sha256::digest(value.to_string());
    u128::from_be_bytes(digest[..16].try_into().expect("sixteen bytes"))
}

fn respond(output: impl Output, version: Option<u64>) -> Response {
    let headers = AppendHeaders(version.map(|version| (ETAG, entity_tag(version))));
    match output.status() {
        StatusCode::NO_CONTENT => StatusCode::NO_CONTENT.into_response(),
        status => (status, headers, json_response(&output)).into_response(),
    }
}
