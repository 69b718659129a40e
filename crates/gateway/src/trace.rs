//! The first span of a traced request, with attributes as OpenTelemetry's conventions for messaging and RPC name them.
//! Bodies, receipt handles and credentials are in no span.

use hikyaku_cluster::{Entropy, trace};
use hikyaku_metadata::TenantId;
use hikyaku_trace_context::{TRACEPARENT, TraceContext};
use http::HeaderMap;
use opentelemetry::trace::{SpanKind, Status, TraceContextExt};
use opentelemetry::{Context, KeyValue};

use crate::action_label::ActionLabel;
use crate::http::connection::Response;

/// The name of a span whose request names no action.
const UNKNOWN: &str = "unknown";

/// How the span of a request names its action.
pub(crate) struct TracedAction {
    pub(crate) label: ActionLabel,
    /// The attribute `rpc.service`, as the AWS SDKs name the service.
    pub(crate) service: &'static str,
    /// The attribute `messaging.system`, if the service has messages.
    pub(crate) system: Option<&'static str>,
}

/// Begins the span of a request that is to be traced. Its client decides that, if it says so; of all others a part is
/// traced, `ratio`.
pub(crate) fn begin(headers: &HeaderMap, ratio: f64, entropy: &dyn Entropy) -> Option<Context> {
    let header = |name| headers.get(name)?.to_str().ok();
    let parent = match TraceContext::from_either(header(TRACEPARENT), header("x-amzn-trace-id")) {
        Some(parent) if parent.is_sampled => trace::remote_parent(parent),
        Some(_) => return None,
        None if entropy.draw_u128() as f64 <= ratio * u128::MAX as f64 => Context::new(),
        None => return None,
    };
    let attributes = vec![KeyValue::new("rpc.system", "aws-api")];
    Some(trace::begin(&parent, UNKNOWN, SpanKind::Server, attributes))
}

/// Adds the caller's tenant.
pub(crate) fn name_tenant(tenant: TenantId) {
    trace::describe(|| vec![KeyValue::new(trace::TENANT, tenant.to_string())]);
}

/// Adds the name of the resource that the request is for.
pub(crate) fn name_destination(destination: Option<&str>) {
    trace::describe(|| {
        let attribute = |name: &str| KeyValue::new("messaging.destination.name", name.to_owned());
        destination.map(attribute).into_iter().collect()
    });
}

/// Adds the number of messages of a batch, or of those that were received.
pub(crate) fn count_messages(count: usize) {
    trace::describe(|| vec![KeyValue::new("messaging.batch.message_count", count as i64)]);
}

/// Names the span after its action, and adds how the request was answered.
pub(crate) fn finish(
    span: &Context,
    action: Option<TracedAction>,
    error: Option<&'static str>,
    response: &Response,
) {
    let span = span.span();
    if let Some(TracedAction {
        label: action,
        service,
        system,
    }) = action
    {
        span.update_name(action.name);
        // The label of an action can have its service as a prefix.
        let name = action
            .name
            .split_once(':')
            .map_or(action.name, |(_, name)| name);
        span.set_attribute(KeyValue::new("rpc.method", name));
        span.set_attribute(KeyValue::new("rpc.service", service));
        if let Some(system) = system {
            span.set_attribute(KeyValue::new("messaging.system", system));
            span.set_attribute(KeyValue::new("messaging.operation.name", name));
        }
        if let Some(kind) = action.operation_type {
            span.set_attribute(KeyValue::new("messaging.operation.type", kind));
        }
    }
    let status = response.status();
    let code = i64::from(status.as_u16());
    span.set_attribute(KeyValue::new("http.response.status_code", code));
    let id = response.headers().get("x-amzn-requestid");
    if let Some(id) = id.and_then(|id| id.to_str().ok()) {
        span.set_attribute(KeyValue::new("aws.request_id", id.to_owned()));
    }
    if let Some(error) = error {
        span.set_attribute(KeyValue::new("error.type", error));
    }
    if status.is_server_error() {
        span.set_status(Status::error(""));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TRACE: &str = "5759e988bd862e3fe1be46a994272793";

    fn begun(name: &'static str, value: &str, ratio: f64) -> bool {
        let mut headers = HeaderMap::new();
        headers.insert(name, value.parse().unwrap());
        begin(&headers, ratio, &seeded::fill_bytes).is_some()
    }

    #[test]
    fn a_client_decides_whether_its_request_is_traced() {
        for (sampled, ratio) in [(true, 0.0), (false, 1.0)] {
            let flag = u8::from(sampled);
            let header = format!("00-{TRACE}-53995c3f42cd8ad8-0{flag}");
            assert_eq!(begun("traceparent", &header, ratio), sampled);
            let xray = "Root=1-5759e988-bd862e3fe1be46a994272793;Parent=53995c3f42cd8ad8;Sampled=";
            let header = format!("{xray}{flag}");
            assert_eq!(begun("x-amzn-trace-id", &header, ratio), sampled);
        }
    }

    #[test]
    fn the_ratio_decides_for_clients_without_a_span() {
        let root_alone = "Root=1-5759e988-bd862e3fe1be46a994272793";
        for (name, value) in [("x-amzn-trace-id", root_alone), ("traceparent", "00-1-2")] {
            assert!(begun(name, value, 1.0));
            assert!(!begun(name, value, 0.0));
        }
    }
}
