//! Lets a client send the response of a `GET` back as a `PATCH`.
//!
//! Read-only fields are accepted only in such a body, so `{"queues": 5}` in place of a limit is still an error.

use std::sync::Arc;

use axum::response::Response;
use futures_util::future::BoxFuture;
use serde_json::{Map, Value, json};
use tonic::Status;

use super::output::Output;
use super::route::{Route, RouteRequest};
use crate::operation::Operation;
use crate::operations::repeat::Repeat;
use crate::operations::request::{invalid, parse_json};

type Object = Map<String, Value>;

/// How a response becomes a patch.
#[derive(Clone, Copy)]
pub(super) struct RoundTrip {
    /// Fields that the patch cannot change. A body with all of them is a response, and must have their current values.
    fixed: &'static [&'static str],
    /// Fields that the cluster maintains, and that may have changed since the response.
    ignored: &'static [&'static str],
    /// Converts the remaining fields.
    to_patch: fn(Object) -> Value,
}

impl RoundTrip {
    pub(super) const TENANT: Self = Self {
        fixed: &["id", "name"],
        ignored: &["created_at", "effective_limits", "queues", "keys"],
        to_patch: Value::Object,
    };

    pub(super) const LIMITS: Self = Self {
        fixed: &["tenant", "plan"],
        ignored: &["effective_limits", "usage", "storage"],
        to_patch: |mut rest| {
            if let Some(Value::Object(limits)) = rest.get("limits").cloned() {
                rest.remove("limits");
                rest.extend(limits);
            }
            rest.into()
        },
    };

    pub(super) const KEY: Self = Self {
        fixed: &["id", "tenant", "description"],
        ignored: &["created_at", "last_used_at", "sealed_by"],
        to_patch: |mut rest| {
            // That state follows from the expiry.
            rest.retain(|field, value| field != "state" || *value != "expired");
            rest.into()
        },
    };

    pub(super) const ISSUER: Self = Self {
        fixed: &["name", "tenant", "managed_by"],
        ignored: &["id", "key_ids", "fetched_at", "fetch_error", "created_at"],
        to_patch: Value::Object,
    };

    pub(super) const IAM_ROLE: Self = Self {
        fixed: &["name", "tenant", "managed_by"],
        ignored: &["id", "arn", "generation", "created_at"],
        to_patch: Value::Object,
    };

    /// The body, if it is a response. The route reports one that is malformed.
    fn response_in(self, body: &[u8]) -> Option<Object> {
        let given: Object = parse_json(body).ok()?;
        let is_response = self.fixed.iter().all(|field| given.contains_key(*field));
        is_response.then_some(given)
    }

    fn patch(self, mut given: Object, current: &Value) -> Result<Value, Status> {
        for &field in self.fixed {
            if given.remove(field).as_ref() != current.get(field) {
                let reason = format!("is {}, and this request cannot change it", current[field]);
                return Err(invalid(field, reason));
            }
        }
        given.retain(|field, _| !self.ignored.contains(&field.as_str()));
        Ok((self.to_patch)(given))
    }
}

impl Route {
    /// Also accepts the response of the operation that `read` returns for the parameters of the path.
    pub(super) fn with_round_trip<O>(mut self, shape: RoundTrip, read: fn([String; 2]) -> O) -> Self
    where
        O: Repeat,
        <O as Operation>::Response: Output + Send,
    {
        let patch = Arc::new(self.handler);
        let handler =
            move |mut request: RouteRequest| -> BoxFuture<'static, Result<Response, Status>> {
                let patch = Arc::clone(&patch);
                Box::pin(async move {
                    if let Some(given) = shape.response_in(&request.body) {
                        let operation = read(request.ids.clone());
                        let current = request
                            .service
                            .run(request.caller.clone(), operation)
                            .await?;
                        request.body = shape
                            .patch(given, &json!(current))?
                            .to_string()
                            .into_bytes();
                    }
                    patch(request).await
                })
            };
        self.handler = Box::new(handler);
        self
    }
}
