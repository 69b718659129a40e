//! Messages as they wait in a partition, for operators.

use bytes::Bytes;
use hikyaku_queue::{
    BlockedGroup, Limit, Look, Name, PartitionId, PeekFilter, Place, QueueId, WaitsFor,
};

use super::batch::unstamp;
use super::handle::{PartitionHandle, up_to};
use super::unreadable::{UnreadableMessage, parse_body};
use crate::consumer::Consumer;

/// Begins the id of a removed message that still occupies a slot. Its real id was part of its body.
const REMOVED_ID_PREFIX: &str = "removed-";

/// Some messages that an operator looks at.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeekedMessages {
    /// In the order of looks.
    pub messages: Vec<PeekedMessage>,
    /// Where the next look goes on. `None`: there is nothing more.
    pub next: Option<Place>,
    /// The filter that the leader applied. A leader before 0.4.0 applies none.
    pub filter: PeekFilter,
}

/// A message that an operator looks at. Times are those of day, in ms since the epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeekedMessage {
    /// Its partition.
    pub partition: PartitionId,
    /// Its place in the order of looks.
    pub place: Place,
    /// What it waits for.
    pub waits_for: WaitsFor,
    /// How long it is still hidden.
    pub visible_in_ms: u64,
    /// How often it was received.
    pub receive_count: u32,
    /// The number of its latest receive; 0 if there was none, and from a leader before 0.4.0.
    pub receive_number: u32,
    /// When it was received first.
    pub first_received_at_ms: Option<u64>,
    /// When it was sent.
    pub sent_at_ms: u64,
    /// The name of its source queue, if it is a dead letter.
    pub dead_letter_source: Option<String>,
    /// When it moved here from that queue.
    pub dead_lettered_at_ms: Option<u64>,
    /// The client that last held it in that queue, if it is known.
    pub last_consumer: Option<Consumer>,
    /// Whether it is a dead letter because its time to live had ended.
    pub is_expired: bool,
    /// The rest of its time to live, if it has one.
    pub expires_in_ms: Option<u64>,
    /// The name that its latest redrive gave it. A redriven message has a new id.
    pub redriven: Option<Name>,
    /// The client that has it, if it is in flight and the client is known.
    pub consumer: Option<Consumer>,
    /// Its message group, with [`PeekFilter::BlockedGroups`].
    pub group: Option<BlockedGroup>,
    /// The bytes that the sender gave.
    pub body: Bytes,
    /// Set if the body cannot be read, or was removed. Then the body is empty, and the time of the send may be 0.
    pub unreadable: Option<UnreadableMessage>,
}

impl PeekedMessage {
    /// Whether a purge or retention has removed it, so that only its slot under a cap remains.
    pub fn is_removed(&self) -> bool {
        self.unreadable
            .as_ref()
            .is_some_and(|unreadable| unreadable.id.starts_with(REMOVED_ID_PREFIX))
    }

    /// The cap or rate that it waits for, if any.
    pub fn held_by(&self) -> Option<Limit> {
        let WaitsFor::Limit(limit) = self.waits_for else {
            return None;
        };
        Some(limit)
    }
}

impl PartitionHandle {
    /// Whether this replica may respond to a look. A leader that has lost its quorum may have been replaced, and its
    /// filtered list would miss what the new leader has delivered since.
    pub fn serves_peek(&self, filter: PeekFilter) -> bool {
        self.leadership().serving && (filter == PeekFilter::All || !self.is_cut_off())
    }

    /// The messages of a look at a queue here, as far as their bodies have at most `most_bytes`; one has any
    /// size. Nothing is delivered.
    pub async fn peek(&self, queue: QueueId, look: &Look, most_bytes: usize) -> PeekedMessages {
        let now = self.now_ms().unwrap_or(0);
        let group = self.group();
        let (mut peeked, mut next, dates) = group.with_machine(|machine| {
            let page = machine.0.peek(queue, look, now);
            let day = |at: u64| at.saturating_add_signed(machine.0.day_offset_ms(at));
            let dates = page.messages.iter().map(|message| {
                let origin = message.origin.as_ref();
                let redriven_at = origin.and_then(|origin| origin.sent_at);
                [
                    redriven_at,
                    message.first_received_at,
                    message.dead_lettered_at,
                ]
                .map(|at| at.map(day))
            });
            let dates: Vec<[Option<u64>; 3]> = dates.collect();
            (page.messages, page.next, dates)
        });
        let mut holders = self.holders().of(queue);
        let mut last_consumers = self.holders().of_dead_letters(queue);
        let stored = || {
            peeked
                .iter()
                .enumerate()
                .filter(|(_, message)| !message.is_removed)
        };
        let bodies: Vec<(u64, u32)> = stored()
            .map(|(_, message)| (message.body().index, message.body().ordinal))
            .collect();
        let read = group.read_bodies_while(&bodies, up_to(most_bytes)).await;
        let first_unread = stored()
            .nth(read.bodies.len())
            .map(|(position, _)| position);
        if let Some(position) = first_unread {
            peeked.truncate(position);
            next = peeked.last().map(|message| message.place);
        }
        let mut bodies = read.bodies.into_iter();
        let messages = peeked.into_iter().zip(dates).map(|(message, dates)| {
            let body = match message.is_removed {
                true => None,
                false => bodies.next().and_then(|body| {
                    parse_body(group, message.body(), body, |(body, ())| unstamp(body))
                }),
            };
            let unreadable = body.is_none().then(|| UnreadableMessage {
                id: match message.is_removed {
                    true => format!(
                        "{REMOVED_ID_PREFIX}{}.{}",
                        self.partition(),
                        message.place.name
                    ),
                    false => UnreadableMessage::id_of(self.partition(), message.body()),
                },
                message_group: group
                    .with_machine(|machine| machine.0.message_group_at(queue, message.place))
                    .map(|key| key.to_string()),
            });
            let (sent_at_ms, body) = body.unwrap_or_default();
            let [redriven_at_ms, first_received_at_ms, dead_lettered_at_ms] = dates;
            let source = message.origin.as_ref().and_then(|it| it.source.as_deref());
            PeekedMessage {
                partition: self.partition(),
                place: message.place,
                waits_for: message.waits_for,
                visible_in_ms: message.visible_at.map_or(0, |at| at.saturating_sub(now)),
                receive_count: message.receive_count,
                receive_number: message.receive_number,
                first_received_at_ms,
                sent_at_ms: redriven_at_ms.unwrap_or(sent_at_ms),
                dead_letter_source: source.map(str::to_owned),
                dead_lettered_at_ms,
                last_consumer: last_consumers.remove(&message.place.name),
                is_expired: message.origin.as_ref().is_some_and(|it| it.is_expired),
                expires_in_ms: message.expires_at.map(|at| at.saturating_sub(now)),
                redriven: message.origin.as_ref().and_then(|it| it.redriven),
                consumer: match message.waits_for {
                    WaitsFor::Deletion => {
                        holders.remove(&(message.place.name, message.receive_number))
                    }
                    WaitsFor::Receive
                    | WaitsFor::Delay
                    | WaitsFor::Group
                    | WaitsFor::Resume
                    | WaitsFor::Backoff
                    | WaitsFor::Limit(_) => None,
                },
                group: message.group,
                body,
                unreadable,
            }
        });
        PeekedMessages {
            messages: messages.collect(),
            next,
            filter: look.filter,
        }
    }
}
