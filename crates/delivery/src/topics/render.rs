//! Turns published, routed and replayed messages into the messages of queues, for the relay and for direct sends.

use hikyaku_cluster::Outgoing;
use hikyaku_metadata::QueueRecord;
use hikyaku_queue::{self as queue, Item, MessageOptions, Purpose, SendMessage};
use hikyaku_sns::publication::{Format, Publication, Recipient};
use hikyaku_sqs::message::options::of_delivered;
use hikyaku_sqs::message::stored::{MessageId, StoredMessage};
use hikyaku_sqs::message::trace::counted_trace_bytes;

use crate::routing::message::{self as routed, OVERFLOW, ROUTED};

/// The format of an item whose body is a message of a queue. No [`Format`] has this byte.
pub(crate) const QUEUE_MESSAGE: u8 = queue::QUEUE_MESSAGE;

/// Turns a published body into a message of a queue; `None` if it cannot be decoded. `sequence` is the `SequenceNumber` of
/// its publish.
pub fn render(
    item: &Item,
    sequence: u64,
    body: &[u8],
    queue: &QueueRecord,
) -> Option<(SendMessage, Vec<u8>)> {
    render_inspecting(item, sequence, body, queue, |_| ())
}

/// Like [`render`]. `inspect` gets a published or routed message before an envelope hides its attributes.
pub(crate) fn render_inspecting(
    item: &Item,
    sequence: u64,
    body: &[u8],
    queue: &QueueRecord,
    inspect: impl FnOnce(&StoredMessage<'_>),
) -> Option<(SendMessage, Vec<u8>)> {
    if item.format == QUEUE_MESSAGE {
        return Some(encode(item, &copy(item, body, queue)?, queue));
    }
    if matches!(item.format, ROUTED | OVERFLOW) {
        let (stored, delay_ms) = routed::for_queue(item, body, queue.is_fifo())?;
        inspect(&stored);
        let (message, body) = encode(item, &stored, queue);
        return Some((
            SendMessage {
                delay_ms,
                ..message
            },
            body,
        ));
    }
    let publication = Publication::decode(body)?;
    inspect(publication.stored_message());
    let recipient = Recipient {
        subscription: item.subscription.0,
        format: Format::from_byte(item.format)?,
        sequence,
        is_replayed: item.purpose == Purpose::Replay,
    };
    let id = queue::MessageId(publication.id().0).delivered(item.number);
    let stored = match item.purpose {
        Purpose::Buffer => publication.for_webhook(recipient).into_stored(),
        Purpose::DeadLetter => {
            publication.for_dead_letter_queue(recipient, MessageId(id.0), queue.is_fifo())
        }
        Purpose::Queue | Purpose::Replay | Purpose::Forward => {
            publication.for_queue(recipient, MessageId(id.0), queue.is_fifo())
        }
    };
    let (message, body) = encode(item, &stored, queue);
    Some((SendMessage { id, ..message }, body))
}

/// The copy that a replay makes of a queue's message.
fn copy<'a>(item: &Item, body: &'a [u8], queue: &QueueRecord) -> Option<StoredMessage<'a>> {
    let first = StoredMessage::decode(body).ok()?;
    let id = MessageId(queue::MessageId(first.id.0).delivered(item.number).0);
    Some(StoredMessage {
        id,
        replay_of: Some(first.id),
        // A consumer that passes the deduplication id on must not make the copy a duplicate.
        deduplication_id: queue.is_fifo().then(|| id.to_string().into()),
        ..first
    })
}

fn encode(item: &Item, stored: &StoredMessage<'_>, queue: &QueueRecord) -> (SendMessage, Vec<u8>) {
    let group = stored
        .message_group
        .as_deref()
        .filter(|_| item.purpose != Purpose::Buffer);
    let options = queue.options();
    // Replays and dead letters are meant to repeat a message.
    let honours_id =
        item.purpose == Purpose::Queue && !queue.is_fifo() && options.uses_deduplication_ids();
    let message = SendMessage {
        id: queue::MessageId(stored.id.0),
        size_bytes: size_bytes(stored),
        delay_ms: None,
        message_group: group.map(str::to_owned),
        deduplication_id: stored
            .deduplication_id
            .as_deref()
            .filter(|_| honours_id)
            .map(str::to_owned),
        options: MessageOptions {
            is_replayed: item.purpose == Purpose::Replay,
            ..of_delivered(&stored.attributes, options)
        },
    };
    (message, stored.encode())
}

/// A message that is sent without an outbox: a confirmation, or the dead letter of an HTTP subscription.
pub fn outgoing(stored: &StoredMessage<'_>) -> Outgoing {
    Outgoing {
        id: queue::MessageId(stored.id.0),
        body: stored.encode().into(),
        size_bytes: size_bytes(stored),
        delay_ms: None,
        message_group: stored.message_group.as_deref().map(str::to_owned),
        deduplication_id: stored.deduplication_id.as_deref().map(str::to_owned),
        options: MessageOptions::default(),
    }
}

/// The size that counts towards stored bytes.
pub(crate) fn size_bytes(stored: &StoredMessage<'_>) -> u32 {
    let trace_header = stored.trace_header.as_deref();
    let trace_bytes = trace_header.map_or(0, counted_trace_bytes);
    let bytes = stored.body.len() + stored.attributes.size_bytes() + trace_bytes;
    u32::try_from(bytes).unwrap_or(u32::MAX)
}
