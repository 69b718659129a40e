//! Reads from the body of a restored message what its partition needs to know.

use hikyaku_metadata::{QueueRecord, QueueRole};
use hikyaku_queue::{MessageId, MessageOptions, Name, PartitionId, SendMessage};
use hikyaku_sns::publication::Publication;
use hikyaku_sqs::message::stored::StoredMessage;

use super::render::size_bytes;

/// Returns the size and the group of a restored message or publication, and its body; `None` if that cannot be decoded.
/// `redriven` has the partition and name of its latest redrive. It then gets the id and the deduplication id that its consumers see.
pub fn describe(
    body: Vec<u8>,
    queue: &QueueRecord,
    redriven: Option<(PartitionId, Name)>,
) -> Option<(SendMessage, Vec<u8>)> {
    let has_groups = match queue.role() {
        QueueRole::Queue => true,
        QueueRole::Buffer => false,
        QueueRole::Bus | QueueRole::ScheduleGroup => return None,
        QueueRole::Topic => {
            let publication = Publication::decode(&body)?;
            let published = publication.message();
            let size = u32::try_from(published.size_bytes).unwrap_or(u32::MAX);
            let message = message(publication.id().0, size, published.message_group);
            return Some((message, body));
        }
    };
    let mut stored = StoredMessage::decode(&body).ok()?;
    let group = stored.message_group.as_deref().filter(|_| has_groups);
    let message = message(stored.id.0, size_bytes(&stored), group);
    let Some((partition, name)) = redriven else {
        return Some((message, body));
    };
    let id = message.id.redriven(partition, name);
    stored.id.0 = id.0;
    if stored.deduplication_id.is_some() {
        stored.deduplication_id = Some(stored.id.to_string().into());
    }
    Some((SendMessage { id, ..message }, stored.encode()))
}

fn message(id: [u8; 16], size_bytes: u32, group: Option<&str>) -> SendMessage {
    SendMessage {
        id: MessageId(id),
        size_bytes,
        delay_ms: None,
        message_group: group.map(str::to_owned),
        deduplication_id: None,
        options: MessageOptions::default(),
    }
}
