//! Scans a queue for the messages of a [`Selection`].
//!
//! One request scans at most [`SCAN_MAX`] messages and [`BYTES_MAX`] bytes, however long the queue is, and reports where
//! the next one resumes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hikyaku_admin_api::{Message, ScanProgress, Selection, SkippedMessage, WaitsFor};
use hikyaku_cluster::{Page, PeekedMessage, Position, UnreadableMessage};
use hikyaku_metadata::QueueRecord;
use hikyaku_queue::{ChosenMessage, Limit, Name, PartitionId, PeekFilter, Place};
use hikyaku_sqs::actions::receive_message::CheckedReceive;
use hikyaku_sqs::error::SqsError;
use hikyaku_sqs::message::stored::{MessageId, StoredMessage};
use hikyaku_sqs::queue_attributes::table::QueueAttributeName;
use hikyaku_sqs::queue_name::QueueName;

use super::call::Call;
use super::consumption::present_consumer;
use super::error::of_operation;
use crate::services::sqs::actions::peek::delivery_of;
use crate::services::sqs::errors;

/// The maximum number of messages in one response.
const MESSAGES_MAX: usize = 1_000;

/// The maximum number of messages that one request scans.
const SCAN_MAX: usize = 10_000;

/// A request stops once it has scanned this many bytes of bodies.
const BYTES_MAX: usize = 32 << 20;

/// The most bytes of bodies that one partition sends at a time.
const PAGE_BYTES: usize = 2 << 20;

/// The most pages that one request reads. With a filter a page may be empty, so the other limits do not end the scan.
const PAGES_MAX: usize = 256;

/// The maximum number of messages in one partition command.
const BATCH_MAX: usize = 100;

/// The part of a scan that one request performs.
pub(super) struct Scan<'a> {
    pub(super) filter: PeekFilter,
    /// Lets the partitions of a FIFO queue skip other groups, if there is no filter.
    pub(super) group: Option<&'a str>,
    /// Where an earlier request stopped.
    pub(super) position: Option<&'a str>,
    /// The maximum number of results.
    pub(super) max: usize,
    /// The maximum number of messages to scan.
    pub(super) scan_max: usize,
}

/// The result of a scan.
pub(super) struct Selected {
    pub(super) queue: Arc<QueueRecord>,
    pub(super) messages: Vec<Match>,
    pub(super) progress: ScanProgress,
}

/// A selected message.
pub(super) struct Match {
    /// As its partition reported it.
    pub(super) peeked: PeekedMessage,
    /// As the API returns it.
    pub(super) message: Message,
}

impl Match {
    pub(super) fn id(&self) -> String {
        self.message.message_id.clone()
    }

    /// Identifies the message in a partition command.
    pub(super) fn chosen(&self) -> ChosenMessage {
        ChosenMessage {
            name: self.peeked.place.name,
            message_group: self.message.group().map(str::to_owned),
        }
    }

    /// Reports that an operation left the message unchanged.
    pub(super) fn skipped(&self, reason: String) -> SkippedMessage {
        SkippedMessage {
            message_id: self.id(),
            reason,
        }
    }
}

/// Finds the selected messages, and changes nothing.
pub(super) async fn select(selection: &Selection, call: &Call<'_>) -> Result<Selected, SqsError> {
    let queue = call.read_queue(&selection.queue_url).await?;
    let max = selection.max_number_of_messages;
    let scan = Scan {
        filter: match selection.in_flight {
            true => PeekFilter::InFlight,
            false => PeekFilter::All,
        },
        group: selection.message_group_id.as_deref(),
        position: selection.position.as_deref(),
        max,
        scan_max: match selection.look_at {
            None if selection.is_unconditional() => max.min(MESSAGES_MAX),
            look_at => look_at.unwrap_or(SCAN_MAX),
        },
    };
    let keep = |peeked| {
        let message = decode(&peeked, call).filter(|it| selection.includes(it))?;
        Some(Match { peeked, message })
    };
    let (messages, progress) = scan.run(&queue, call, keep).await?;
    Ok(Selected {
        queue,
        messages,
        progress,
    })
}

/// Finds the unreadable messages that were selected by id, and block an outbox for the queue. Such an id names the
/// partition of the outbox, which need not be one of the queue's.
pub(super) async fn select_in_outboxes(
    selection: &Selection,
    selected: &Selected,
    call: &Call<'_>,
) -> Result<Vec<Match>, SqsError> {
    let is_found = |id: &str| {
        selected
            .messages
            .iter()
            .any(|found| found.message.message_id == id)
    };
    let partitions: BTreeSet<PartitionId> = selection
        .message_ids
        .iter()
        .filter_map(|id| UnreadableMessage::partition_in(id).filter(|_| !is_found(id)))
        .filter(|partition| call.node.router().route(*partition).is_some())
        .collect();
    if partitions.is_empty() || selection.in_flight {
        return Ok(Vec::new());
    }
    let start = partitions.into_iter().map(|partition| (partition, None));
    let start = written_position(&start.collect());
    let scan = Scan {
        filter: PeekFilter::OutboxHeads,
        group: None,
        position: Some(&start),
        max: selection
            .max_number_of_messages
            .saturating_sub(selected.messages.len()),
        scan_max: SCAN_MAX,
    };
    let keep = |peeked: PeekedMessage| {
        peeked.unreadable.as_ref()?;
        let message = decode(&peeked, call).filter(|message| selection.includes(message))?;
        Some(Match { peeked, message })
    };
    let (messages, _) = scan.run(&selected.queue, call, keep).await?;
    Ok(messages)
}

impl Scan<'_> {
    /// Passes each scanned message to `keep`, and collects its results.
    pub(super) async fn run<T>(
        &self,
        queue: &QueueRecord,
        call: &Call<'_>,
        keep: impl Fn(PeekedMessage) -> Option<T>,
    ) -> Result<(Vec<T>, ScanProgress), SqsError> {
        let (max, scan_max) = (self.max.min(MESSAGES_MAX), self.scan_max.min(SCAN_MAX));
        let mut next = match self.position {
            Some(position) => read_position(position).ok_or_else(|| {
                SqsError::invalid_value_for("Position", "It is not from an earlier response")
            })?,
            None => call.node.first_position(queue),
        };
        let (mut kept, mut scanned, mut bytes) = (Vec::new(), 0, 0);
        for _ in 0..PAGES_MAX {
            if kept.len() == max || scanned >= scan_max || bytes >= BYTES_MAX || next.is_empty() {
                break;
            }
            let most = (scan_max - scanned).min(MESSAGES_MAX);
            let page = self.page(queue, &next, most, call).await?;
            let mut unseen = page.messages.into_iter();
            for peeked in unseen.by_ref() {
                scanned += 1;
                bytes += peeked.body.len();
                next.insert(peeked.partition, Some(peeked.place));
                kept.extend(keep(peeked));
                if kept.len() == max {
                    break;
                }
            }
            if unseen.len() == 0 {
                next = page.next;
            }
        }
        let progress = ScanProgress {
            looked_at: scanned,
            position: (!next.is_empty()).then(|| written_position(&next)),
        };
        Ok((kept, progress))
    }

    async fn page(
        &self,
        queue: &QueueRecord,
        from: &Position,
        max: usize,
        call: &Call<'_>,
    ) -> Result<Page, SqsError> {
        if self.filter == PeekFilter::All {
            let page = call.node.peek(queue, from, self.group, max, PAGE_BYTES);
            return page.await.map_err(errors::of_call);
        }
        let page = call
            .node
            .peek_filtered(queue, from, self.filter, max, PAGE_BYTES);
        page.await.map_err(of_operation)
    }
}

/// Groups messages into batches of one partition command each.
pub(super) fn batches(messages: &[Match]) -> Vec<(PartitionId, Vec<&Match>)> {
    let mut partitions: BTreeMap<PartitionId, Vec<&Match>> = BTreeMap::new();
    for message in messages {
        let of_partition = partitions.entry(message.peeked.partition).or_default();
        of_partition.push(message);
    }
    let batches = partitions.iter().flat_map(|(partition, messages)| {
        messages
            .chunks(BATCH_MAX)
            .map(|it| (*partition, it.to_vec()))
    });
    batches.collect()
}

/// A message as `ReceiveMessage` returns it, with its state. `None` if it cannot be decoded.
pub(super) fn decode(peeked: &PeekedMessage, call: &Call<'_>) -> Option<Message> {
    let source = peeked.dead_letter_source.as_deref();
    let source = source
        .and_then(QueueName::try_new)
        .map(|name| call.arn(name));
    let stored = match &peeked.unreadable {
        Some(unreadable) => placeholder(unreadable),
        None => StoredMessage::decode(&peeked.body).ok()?,
    };
    let delivery = delivery_of(peeked, stored, source.as_ref());
    let received = CheckedReceive::with_all_attributes().present(delivery);
    let mut message: Message = serde_json::to_value(received)
        .and_then(serde_json::from_value)
        .expect("a message has the fields of a received one");
    if let Some(unreadable) = &peeked.unreadable {
        message.message_id.clone_from(&unreadable.id);
    }
    if peeked.first_received_at_ms.is_none() {
        message
            .attributes
            .remove("ApproximateFirstReceiveTimestamp");
    }
    message.waits_for = Some(match peeked.waits_for {
        hikyaku_queue::WaitsFor::Receive | hikyaku_queue::WaitsFor::Limit(_) => WaitsFor::Receive,
        hikyaku_queue::WaitsFor::Deletion => WaitsFor::Deletion,
        hikyaku_queue::WaitsFor::Delay => WaitsFor::Delay,
        hikyaku_queue::WaitsFor::Group => WaitsFor::Group,
        hikyaku_queue::WaitsFor::Resume => WaitsFor::Resume,
        hikyaku_queue::WaitsFor::Backoff => WaitsFor::Backoff,
    });
    message.held_by = peeked.held_by().map(attribute_of);
    message.visible_in_seconds = peeked.visible_in_ms.div_ceil(1_000);
    message.expires_in_seconds = peeked.expires_in_ms.map(|it| it.div_ceil(1_000));
    let is_delivery = message.is_in_flight() && peeked.receive_number > 0;
    message.receive_number = is_delivery.then_some(peeked.receive_number);
    message.consumer = peeked.consumer.as_ref().map(present_consumer);
    message.dead_lettered_timestamp = peeked.dead_lettered_at_ms;
    message.last_consumer = peeked.last_consumer.as_ref().map(present_consumer);
    Some(message)
}

/// An empty message in the group of an unreadable one.
fn placeholder(unreadable: &UnreadableMessage) -> StoredMessage<'_> {
    StoredMessage {
        id: MessageId([0; 16]),
        replay_of: None,
        sender_id: "".into(),
        message_group: unreadable.message_group.as_deref().map(Into::into),
        deduplication_id: None,
        trace_header: None,
        body: "".into(),
        attributes: Default::default(),
    }
}

/// The name of the queue attribute that sets a limit.
pub(super) fn attribute_of(limit: Limit) -> String {
    let attribute = match limit {
        Limit::MaxInFlight => QueueAttributeName::MaxInFlight,
        Limit::MaxInFlightPerGroup => QueueAttributeName::MaxInFlightPerGroup,
        Limit::Rate => QueueAttributeName::Rate,
        Limit::RatePerGroup => QueueAttributeName::RatePerGroup,
    };
    attribute.as_str().to_owned()
}

/// The text that clients give back: for each partition its number and the four numbers of a place.
fn written_position(position: &Position) -> String {
    let parts = position.iter().map(|(partition, place)| match place {
        None => partition.to_string(),
        Some(Place { head, name }) => format!("{partition}.{head}.{name}"),
    });
    parts.collect::<Vec<String>>().join("-")
}

fn read_position(text: &str) -> Option<Position> {
    let part = |part: &str| {
        let numbers: Result<Vec<u64>, _> = part.split('.').map(str::parse).collect();
        let name = |index: u64, ordinal: u64| {
            let ordinal = u32::try_from(ordinal).ok()?;
            Some(Name { index, ordinal })
        };
        let (partition, place) = match numbers.ok()?[..] {
            [partition] => (partition, None),
            [partition, head, head_ordinal, index, ordinal] => {
                let (head, name) = (name(head, head_ordinal)?, name(index, ordinal)?);
                (partition, Some(Place { head, name }))
            }
            _ => return None,
        };
        Some((PartitionId(u32::try_from(partition).ok()?), place))
    };
    text.split('-').map(part).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_are_read_as_they_were_written() {
        let name = |index| Name { index, ordinal: 5 };
        let place = Place {
            head: name(1),
            name: name(1 << 39),
        };
        let position = Position::from([(PartitionId(0), None), (PartitionId(17), Some(place))]);
        let written = written_position(&position);
        assert_eq!(written, "0-17.1.5.549755813888.5");
        assert_eq!(read_position(&written), Some(position));
        for wrong in ["", "1.2", "x", "1-", "1.2.3.4.4294967296"] {
            assert_eq!(read_position(wrong), None, "{wrong}");
        }
    }
}
