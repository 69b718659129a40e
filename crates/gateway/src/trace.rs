//! The first span of a traced request, with attributes as OpenTelemetry's conventions for messaging and RPC name them.
//! Bodies, receipt handles and credentials are in no span.

use hikyaku_cluster::{Entropy, trace};
use http::HeaderMap;
use opentelemetry::trace::{SpanContext, SpanKind, Status, TraceContextExt};
use opentelemetry::{Context, KeyValue};

use crate::action_label::ActionLabel;
use crate::auth::tenant::Tenant;
use crate::http::connection::Response;

/// The name of a span whose request names no action.
const UNKNOWN: &str = "unknown";

/// Begins the span of a request that is to be traced. Its client decides that, if it says so; of all others a part is
/// traced, `ratio`.
pub(crate) fn begin(headers: &HeaderMap, ratio: f64, entropy: &dyn Entropy) -> Option<Context> {
    let parent = match client_span(headers) {
        Some(parent) if parent.is_sampled() => Context::new().with_remote_span_context(parent),
        Some(_) => return None,
        None if entropy.draw_u128() as f64 <= ratio * u128::MAX as f64 => Context::new(),
        None => return None,
    };
    let attributes = vec![
        KeyValue::new("messaging.system", "aws_sqs"),
        KeyValue::new("rpc.system", "aws-api"),
    ];
    Some(trace::begin(&parent, UNKNOWN, SpanKind::Server, attributes))
}

/// The span of the client, by W3C Trace Context or else by the header of AWS X-Ray.
fn client_span(headers: &HeaderMap) -> Option<SpanContext> {
    let header = |name| headers.get(name)?.to_str().ok();
    let standard = header("traceparent").and_then(trace::read_traceparent);
    standard.or_else(|| read_xray(header("x-amzn-trace-id")?))
}

/// Reads `Root=1-5759e988-bd862e3fe1be46a994272793;Parent=53995c3f42cd8ad8;Sampled=1`. Load balancers send the root
/// alone, which names no span.
fn read_xray(text: &str) -> Option<SpanContext> {
    let part = |name| {
        let mut parts = text.split(';').map(str::trim);
        parts.find_map(|part| part.strip_prefix(name))
    };
    let trace = part("Root=1-")?.replace('-', "");
    let is_sampled = match part("Sampled=")? {
        "1" => true,
        "0" => false,
        _ => return None,
    };
    trace::remote_span(&trace, part("Parent=")?, is_sampled)
}

/// Adds the caller's tenant, and the name of the resource that the request is for.
pub(crate) fn describe(tenant: &Tenant, destination: Option<&str>) {
    trace::describe(|| {
        let destination =
            destination.map(|it| KeyValue::new("messaging.destination.name", it.to_owned()));
        let mut attributes = vec![KeyValue::new("hikyaku.tenant", tenant.id.to_string())];
        attributes.extend(destination);
        attributes
    });
}

/// Adds the number of messages of a batch, or of those that were received.
pub(crate) fn count_messages(count: usize) {
    trace::describe(|| vec![KeyValue::new("messaging.batch.message_count", count as i64)]);
}

/// Names the span after its action, and adds how the request was answered.
pub(crate) fn finish(
    span: &Context,
    action: Option<ActionLabel>,
    error: Option<&'static str>,
    response: &Response,
) {
    let span = span.span();
    if let Some(action) = action {
        let name = action.name;
        span.update_name(name);
        span.set_attribute(KeyValue::new("rpc.method", name));
        span.set_attribute(KeyValue::new("messaging.operation.name", name));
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

    #[test]
    fn the_header_of_xray_names_trace_and_span() {
        let header = "Root=1-5759e988-bd862e3fe1be46a994272793;Parent=53995c3f42cd8ad8;Sampled=1";
        let span = read_xray(header).unwrap();
        assert_eq!(span.trace_id().to_string(), TRACE);
        assert_eq!(span.span_id().to_string(), "53995c3f42cd8ad8");
    }
}
