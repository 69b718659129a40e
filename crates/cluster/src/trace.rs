//! Spans of traced requests and deliveries.
//!
//! The gateway decides which requests are traced, and answers those in the [`Context`] of their first span. All
//! others have no such context, and cost nothing here.

use std::sync::atomic::{AtomicBool, Ordering};

use hikyaku_trace_context::TraceContext;
use opentelemetry::trace::{
    SpanBuilder, SpanContext, SpanKind, Status, TraceContextExt, TraceFlags, TraceState, Tracer,
};
use opentelemetry::{Context, KeyValue, global};

/// The span attribute with the tenant that a span counts for while it waits for the collector.
pub const TENANT: &str = "hikyaku.tenant";

/// The attribute of a delivery's span with the owner of the topic, bus or schedule group.
pub const SOURCE_TENANT: &str = "hikyaku.source.tenant";

/// Who records the spans, as collectors show it.
const SCOPE: &str = "hikyaku";

/// Global, like the tracer provider whose presence it records.
static IS_ENABLED: AtomicBool = AtomicBool::new(false);

/// Records that this process exports spans.
pub fn enable() {
    IS_ENABLED.store(true, Ordering::Relaxed);
}

/// Whether this process exports spans.
pub fn is_enabled() -> bool {
    IS_ENABLED.load(Ordering::Relaxed)
}

/// The context of the request that the current task answers; `None` if it is not traced.
pub fn current() -> Option<Context> {
    Context::map_current(|context| is_traced(context).then(|| context.clone()))
}

/// Adds attributes to the span of the request that the current task answers, if it is traced.
pub fn describe(attributes: impl FnOnce() -> Vec<KeyValue>) {
    Context::map_current(|context| {
        if is_traced(context) {
            context.span().set_attributes(attributes());
        }
    });
}

fn is_traced(context: &Context) -> bool {
    context.span().span_context().is_sampled()
}

/// Begins a span, which ends when the last copy of its context is dropped.
pub fn begin(
    parent: &Context,
    name: &'static str,
    kind: SpanKind,
    attributes: Vec<KeyValue>,
) -> Context {
    let span = SpanBuilder::from_name(name).with_kind(kind);
    begin_with(parent, span.with_attributes(attributes))
}

/// Like [`begin`], for a span that needs further settings.
pub fn begin_with(parent: &Context, span: SpanBuilder) -> Context {
    parent.with_span(global::tracer(SCOPE).build_with_context(span, parent))
}

/// The parent for spans that continue the trace of another process.
pub fn remote_parent(parent: TraceContext) -> Context {
    Context::new().with_remote_span_context(SpanContext::new(
        parent.trace_id.get().into(),
        parent.span_id.get().into(),
        TraceFlags::default().with_sampled(parent.is_sampled),
        true,
        TraceState::NONE,
    ))
}

/// The header `traceparent` that names the span of a context.
pub fn write_traceparent(context: &Context) -> String {
    let span = context.span();
    let span = span.span_context();
    let flags = span.trace_flags().to_u8();
    format!("00-{}-{}-{flags:02x}", span.trace_id(), span.span_id())
}

/// Begins the span of an attempt to have a command answered by the leader of its partition.
pub(crate) fn begin_attempt(
    request: &Context,
    partition: u32,
    leader: u64,
    attempt: u32,
) -> Context {
    let attributes = vec![
        partition_attribute(partition),
        KeyValue::new("hikyaku.node", format!("{leader:016x}")),
        KeyValue::new("hikyaku.attempt", i64::from(attempt)),
    ];
    begin(request, "call leader", SpanKind::Client, attributes)
}

/// Marks an attempt after which the command is tried again.
pub(crate) fn fail_attempt(attempt: &Context) {
    attempt.span().set_status(Status::error("no response"));
}

/// Begins the span of a partition's leader that answers a command: it waits for messages and for the log.
pub(crate) fn begin_answer(attempt: &Context, partition: u32) -> Context {
    let attributes = vec![partition_attribute(partition)];
    begin(attempt, "answer as leader", SpanKind::Server, attributes)
}

/// The same for the attempt of another node; `None` if that is not traced.
pub(crate) fn begin_remote_answer(traceparent: &str, partition: u32) -> Option<Context> {
    let attempt = TraceContext::from_traceparent(traceparent).filter(|span| span.is_sampled)?;
    Some(begin_answer(&remote_parent(attempt), partition))
}

fn partition_attribute(partition: u32) -> KeyValue {
    KeyValue::new("hikyaku.partition", i64::from(partition))
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEADER: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";

    #[test]
    fn a_span_reads_back_as_written() {
        let context = remote_parent(TraceContext::from_traceparent(HEADER).unwrap());
        assert!(is_traced(&context) && context.span().span_context().is_remote());
        assert_eq!(write_traceparent(&context), HEADER);
    }
}
