//! Turns published messages into the messages of queues, for the relay and for direct sends.

use hikyaku_cluster::Outgoing;
use hikyaku_metadata::QueueRecord;
use hikyaku_queue::{self as queue, Item, Purpose, SendMessage};
use hikyaku_sns::publication::{Format, Publication, Recipient};
use hikyaku_sqs::message::stored::{MessageId, StoredMessage};

/// See [`hikyaku_cluster::Render`].
pub(crate) fn render(
    item: &Item,
    sequence: u64,
    body: &[u8],
    queue: &QueueRecord,
) -> Option<(SendMessage, Vec<u8>)> {
    let publication = Publication::decode(body)?;
    let recipient = Recipient {
        subscription: item.subscription.0,
        format: Format::from_byte(item.format)?,
        sequence,
    };
    let id = queue::MessageId(publication.id().0).delivered(item.number);
    let is_for_buffer = item.purpose == Purpose::Buffer;
    let stored = match is_for_buffer {
        true => publication.for_webhook(recipient).into_stored(),
        false => publication.for_queue(recipient, MessageId(id.0), queue.is_fifo()),
    };
    let group = stored.message_group.as_deref().filter(|_| !is_for_buffer);
    let message = SendMessage {
        id,
        size_bytes: size_bytes(&stored),
        delay_ms: None,
        message_group: group.map(str::to_owned),
        deduplication_id: None,
    };
    Some((message, stored.encode()))
}

/// A message that is sent without an outbox: a confirmation, or the dead letter of an HTTP subscription.
pub(crate) fn outgoing(stored: &StoredMessage<'_>) -> Outgoing {
    Outgoing {
        id: queue::MessageId(stored.id.0),
        body: stored.encode().into(),
        size_bytes: size_bytes(stored),
        delay_ms: None,
        message_group: stored.message_group.as_deref().map(str::to_owned),
        deduplication_id: stored.deduplication_id.as_deref().map(str::to_owned),
    }
}

fn size_bytes(stored: &StoredMessage<'_>) -> u32 {
    u32::try_from(stored.body.len() + stored.attributes.size_bytes()).unwrap_or(u32::MAX)
}
