//! Spans of deliveries to queues and HTTP endpoints.
//!
//! A delivery continues the trace that its message names, if that trace is sampled. It never begins a trace. Spans have no
//! bodies, no subscription ids, and nothing of a URL but its host and port.

use std::time::SystemTime;

use hikyaku_cluster::{Node, trace};
use hikyaku_metadata::{QueueRecord, QueueRole, TenantId};
use hikyaku_queue::{self as queue, Item, Purpose};
use hikyaku_sns::webhook::{WebhookRequest, text_attribute};
use hikyaku_sqs::message::stored::{MessageId, StoredMessage};
use hikyaku_trace_context::{TRACEPARENT, TraceContext};
use http::StatusCode;
use opentelemetry::trace::{SpanBuilder, SpanKind, Status, TraceContextExt};
use opentelemetry::{Context, KeyValue};

use crate::webhooks::client::PostError;

/// The `messaging.system` of topics, from OpenTelemetry's conventions.
pub const SNS: &str = "aws.sns";

/// The `messaging.system` of buses and schedules, for which the conventions have no value.
pub const EVENTBRIDGE: &str = "aws.eventbridge";

/// The longest name in DNS. A subscription's URL can have a longer host, which no span needs to hold.
const HOST_BYTES_MAX: usize = 253;

/// The sampled messages of a command that delivers to a queue.
///
/// They get their spans once the queue has taken them, because a stalled outbox repeats its command every second.
#[derive(Default)]
pub(crate) struct QueueSpans(Vec<Pending>);

struct Pending {
    parent: TraceContext,
    item: Item,
    id: MessageId,
    started_at: SystemTime,
}

/// The span of one attempt to post a message to an endpoint. It ends when it is dropped.
pub(crate) struct PostSpan(Context);

/// What the span of a post describes.
pub(crate) struct Post<'a> {
    pub topic: &'a QueueRecord,
    pub subscriber: TenantId,
    pub host: &'a str,
    pub port: u16,
    /// Counted from 1.
    pub attempt: u32,
}

/// The span that produced a published or routed message, if its deliveries are traced.
pub(crate) fn producer_of(message: &StoredMessage<'_>) -> Option<TraceContext> {
    if !trace::is_enabled() {
        return None;
    }
    let attribute = text_attribute(message, TRACEPARENT);
    TraceContext::from_either(attribute, message.trace_header.as_deref())
        .filter(|producer| producer.is_sampled)
}

impl QueueSpans {
    /// Notes that an item is being sent as the message with this id.
    pub(crate) fn begin(&mut self, parent: TraceContext, item: Item, id: queue::MessageId) {
        self.0.push(Pending {
            parent,
            item,
            id: MessageId(id.0),
            started_at: SystemTime::now(),
        });
    }

    /// Discards the spans of the items from this number on, which the queue has not taken.
    pub(crate) fn discard_from(&mut self, number: u64) {
        self.0.retain(|pending| pending.item.number < number);
    }

    /// Records the spans.
    pub(crate) fn finish(self, node: &Node, queue: &QueueRecord) {
        for pending in self.0 {
            let source = node.catalogue().get(pending.item.topic);
            let mut attributes = delivery_attributes(source.as_deref(), queue.tenant, pending.id);
            attributes.push(KeyValue::new("hikyaku.queue", queue.name.to_string()));
            if pending.item.purpose == Purpose::DeadLetter {
                attributes.push(KeyValue::new("hikyaku.dead_letter", true));
            }
            let span = SpanBuilder::from_name("deliver to queue")
                .with_kind(SpanKind::Producer)
                .with_start_time(pending.started_at)
                .with_attributes(attributes);
            trace::begin_with(&trace::remote_parent(pending.parent), span);
        }
    }
}

impl PostSpan {
    /// `None` if the request is not traced.
    pub(crate) fn begin(request: &WebhookRequest<'_>, post: &Post<'_>) -> Option<Self> {
        if !trace::is_enabled() {
            return None;
        }
        let producer = request
            .read_attribute(TRACEPARENT, TraceContext::from_traceparent)
            .or_else(|| TraceContext::from_xray(request.trace_header.as_deref()?))
            .filter(|producer| producer.is_sampled)?;
        let host = &post.host[..post.host.floor_char_boundary(HOST_BYTES_MAX)];
        let mut attributes = delivery_attributes(Some(post.topic), post.subscriber, request.id);
        attributes.extend([
            KeyValue::new("http.request.method", "POST"),
            KeyValue::new("server.address", host.to_owned()),
            KeyValue::new("server.port", i64::from(post.port)),
            KeyValue::new("hikyaku.attempt", i64::from(post.attempt)),
        ]);
        let parent = trace::remote_parent(producer);
        Some(Self(trace::begin(
            &parent,
            "deliver to endpoint",
            SpanKind::Client,
            attributes,
        )))
    }

    /// The header that makes the endpoint's spans children of this one.
    pub(crate) fn header(&self) -> (&'static str, String) {
        (TRACEPARENT, trace::write_traceparent(&self.0))
    }

    /// Adds the outcome.
    pub(crate) fn finish(self, outcome: &Result<StatusCode, PostError>) {
        let span = self.0.span();
        let status = outcome
            .as_ref()
            .map_or_else(|error| error.status, |status| Some(*status));
        if let Some(status) = status {
            let code = i64::from(status.as_u16());
            span.set_attribute(KeyValue::new("http.response.status_code", code));
        }
        if let Err(error) = outcome {
            let kind = status.as_ref().map_or("no_response", StatusCode::as_str);
            span.set_attribute(KeyValue::new("error.type", kind.to_owned()));
            span.set_status(Status::error(error.reason.clone()));
        }
    }
}

/// `source` is `None` once it is deleted.
fn delivery_attributes(
    source: Option<&QueueRecord>,
    receiver: TenantId,
    id: MessageId,
) -> Vec<KeyValue> {
    let mut attributes = vec![
        KeyValue::new(trace::TENANT, receiver.to_string()),
        KeyValue::new("messaging.operation.name", "deliver"),
        KeyValue::new("messaging.operation.type", "send"),
        KeyValue::new("messaging.message.id", id.to_string()),
    ];
    if let Some(source) = source {
        let (role, name) = QueueRole::split(&source.name);
        let system = if role == QueueRole::Topic {
            SNS
        } else {
            EVENTBRIDGE
        };
        attributes.extend([
            KeyValue::new("messaging.system", system),
            KeyValue::new("messaging.destination.name", name.to_owned()),
            KeyValue::new(trace::SOURCE_TENANT, source.tenant.to_string()),
        ]);
    }
    attributes
}
