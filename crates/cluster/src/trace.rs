//! Spans of traced requests.
//!
//! The gateway decides which requests are traced, and answers those in the [`Context`] of their first span. All
//! others have no such context, and cost nothing here.

use std::borrow::Cow;

use opentelemetry::trace::{
    SpanBuilder, SpanContext, SpanId, SpanKind, Status, TraceContextExt, TraceFlags, TraceId,
    TraceState, Tracer,
};
use opentelemetry::{Context, KeyValue, global};

/// Who records the spans, as collectors show it.
const SCOPE: &str = "hikyaku";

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
    name: impl Into<Cow<'static, str>>,
    kind: SpanKind,
    attributes: Vec<KeyValue>,
) -> Context {
    let span = SpanBuilder::from_name(name)
        .with_kind(kind)
        .with_attributes(attributes);
    let span = global::tracer(SCOPE).build_with_context(span, parent);
    parent.with_span(span)
}

/// Reads the header `traceparent` of W3C Trace Context: version, trace, span and flags. Later versions may have more.
pub fn read_traceparent(text: &str) -> Option<SpanContext> {
    let mut parts = text.trim().split('-');
    let (version, trace) = (parts.next()?, parts.next()?);
    let (span, flags) = (parts.next()?, parts.next()?);
    let is_whole = version != "00" || parts.next().is_none();
    if !is_whole || version == "ff" || version.len() != 2 || flags.len() != 2 {
        return None;
    }
    let flags = TraceFlags::new(u8::from_str_radix(flags, 16).ok()?);
    remote_span(trace, span, flags.is_sampled())
}

/// A span of another process, by the 32 and 16 hexadecimal digits of its trace and its own.
pub fn remote_span(trace: &str, span: &str, is_sampled: bool) -> Option<SpanContext> {
    let is_hex = |text: &str| text.bytes().all(|digit| digit.is_ascii_hexdigit());
    if trace.len() != 32 || span.len() != 16 || !is_hex(trace) || !is_hex(span) {
        return None;
    }
    let trace = TraceId::from_hex(trace).ok()?;
    let span = SpanId::from_hex(span).ok()?;
    let flags = TraceFlags::default().with_sampled(is_sampled);
    let remote = SpanContext::new(trace, span, flags, true, TraceState::NONE);
    remote.is_valid().then_some(remote)
}

/// The span of a context for another node, as [`read_traceparent`] reads it.
pub(crate) fn write_traceparent(context: &Context) -> String {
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
    let attempt = read_traceparent(traceparent).filter(SpanContext::is_sampled)?;
    let attempt = Context::new().with_remote_span_context(attempt);
    Some(begin_answer(&attempt, partition))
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
        let span = read_traceparent(HEADER).unwrap();
        assert!(span.is_sampled() && span.is_remote());
        let context = Context::new().with_remote_span_context(span);
        assert_eq!(write_traceparent(&context), HEADER);
    }

    #[test]
    fn later_versions_may_have_more_parts() {
        let later = HEADER.replacen("00", "01", 1) + "-more";
        assert!(read_traceparent(&later).is_some());
        assert!(read_traceparent(&format!("{HEADER}-more")).is_none());
    }

    #[test]
    fn what_names_no_span_is_ignored() {
        for text in [
            "",
            "00",
            "ff-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
            "00-00000000000000000000000000000000-00f067aa0ba902b7-01",
            "00-4bf92f3577b34da6a3ce929d0e0e4736-0000000000000000-01",
            "00-4bf92f3577b34da6a3ce929d0e0e473-00f067aa0ba902b7-01",
            "00-+bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
            "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-x1",
        ] {
            assert!(read_traceparent(text).is_none(), "{text}");
        }
    }
}
