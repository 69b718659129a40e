//! Messages as they wait, asked of partition leaders for an operator.

use futures_util::future::BoxFuture;
use hikyaku_proto::node as wire;
use hikyaku_queue::{
    BlockedGroup, Limit, Look, Name, PartitionId, PeekFilter, Place, QueueId, WaitsFor,
};

use super::{ATTEMPT_LIMIT, CallError, Router};
use crate::consumer::Consumer;
use crate::partition::{PeekedMessage, PeekedMessages, UnreadableMessage};

impl Router {
    /// The messages of a look at a queue in a partition, with bodies of at most `most_bytes`. Retries until the
    /// router's time is over.
    pub fn peek<'a>(
        &'a self,
        partition: PartitionId,
        queue: QueueId,
        look: &'a Look,
        most_bytes: usize,
    ) -> BoxFuture<'a, Result<PeekedMessages, CallError>> {
        Box::pin(async move {
            let attempt = || self.peek_attempt(partition, queue, look, most_bytes);
            self.retry_read(partition, attempt).await
        })
    }

    async fn peek_attempt(
        &self,
        partition: PartitionId,
        queue: QueueId,
        look: &Look,
        most_bytes: usize,
    ) -> Option<PeekedMessages> {
        use wire::peek_response::Result as Answer;
        let route = self.route(partition)?;
        let leader = route.leader().node?;
        if leader == self.node {
            let handle = route.replica()?;
            return match handle.serves_peek(look.filter) {
                true => Some(handle.peek(queue, look, most_bytes).await),
                false => None,
            };
        }
        let request = wire::PeekRequest {
            partition: partition.0,
            queue: queue.0,
            max: u32::try_from(look.max).unwrap_or(u32::MAX),
            most_bytes: most_bytes as u64,
            after: look.after.map(place_to_wire),
            message_group: look.message_group.clone().unwrap_or_default(),
            filter: filter_to_wire(look.filter).into(),
            known_formats: hikyaku_queue::FormatLevel::LATEST.0,
        };
        let answer = self.peers.peek(leader, request, ATTEMPT_LIMIT).await;
        match answer.ok()?.result? {
            Answer::Peeked(peeked) => {
                let filter = filter_from_wire(peeked.filter());
                let messages = peeked.messages.into_iter();
                Some(PeekedMessages {
                    messages: messages
                        .filter_map(|message| peeked_from_wire(partition, message))
                        .collect(),
                    next: peeked.next.map(place_from_wire),
                    filter,
                })
            }
            Answer::Retry(_) => None,
        }
    }
}

/// What another node asks for.
pub fn look_from_wire(request: wire::PeekRequest) -> Look {
    Look {
        filter: filter_from_wire(request.filter()),
        after: request.after.map(place_from_wire),
        max: usize::try_from(request.max).unwrap_or(usize::MAX),
        message_group: Some(request.message_group).filter(|group| !group.is_empty()),
    }
}

/// A leader's answer.
pub fn messages_to_wire(peeked: PeekedMessages) -> wire::PeekedMessages {
    wire::PeekedMessages {
        messages: peeked.messages.into_iter().map(peeked_to_wire).collect(),
        next: peeked.next.map(place_to_wire),
        filter: filter_to_wire(peeked.filter).into(),
    }
}

fn filter_to_wire(filter: PeekFilter) -> wire::PeekFilter {
    match filter {
        PeekFilter::All => wire::PeekFilter::Unspecified,
        PeekFilter::InFlight => wire::PeekFilter::InFlight,
        PeekFilter::BlockedGroups => wire::PeekFilter::BlockedGroups,
        PeekFilter::OutboxHeads => wire::PeekFilter::OutboxHeads,
    }
}

fn filter_from_wire(filter: wire::PeekFilter) -> PeekFilter {
    match filter {
        wire::PeekFilter::Unspecified => PeekFilter::All,
        wire::PeekFilter::InFlight => PeekFilter::InFlight,
        wire::PeekFilter::BlockedGroups => PeekFilter::BlockedGroups,
        wire::PeekFilter::OutboxHeads => PeekFilter::OutboxHeads,
    }
}

pub(super) fn limit_to_wire(limit: Option<Limit>) -> wire::DeliveryLimit {
    match limit {
        None => wire::DeliveryLimit::Unspecified,
        Some(Limit::MaxInFlight) => wire::DeliveryLimit::MaxInFlight,
        Some(Limit::MaxInFlightPerGroup) => wire::DeliveryLimit::MaxInFlightPerGroup,
        Some(Limit::Rate) => wire::DeliveryLimit::Rate,
        Some(Limit::RatePerGroup) => wire::DeliveryLimit::RatePerGroup,
    }
}

pub(super) fn limit_from_wire(limit: wire::DeliveryLimit) -> Option<Limit> {
    match limit {
        wire::DeliveryLimit::Unspecified => None,
        wire::DeliveryLimit::MaxInFlight => Some(Limit::MaxInFlight),
        wire::DeliveryLimit::MaxInFlightPerGroup => Some(Limit::MaxInFlightPerGroup),
        wire::DeliveryLimit::Rate => Some(Limit::Rate),
        wire::DeliveryLimit::RatePerGroup => Some(Limit::RatePerGroup),
    }
}

fn place_to_wire(place: Place) -> wire::MessagePlace {
    wire::MessagePlace {
        head_index: place.head.index,
        head_ordinal: place.head.ordinal,
        index: place.name.index,
        ordinal: place.name.ordinal,
    }
}

fn place_from_wire(place: wire::MessagePlace) -> Place {
    let (index, ordinal) = (place.index, place.ordinal);
    Place {
        head: Name {
            index: place.head_index,
            ordinal: place.head_ordinal,
        },
        name: Name { index, ordinal },
    }
}

/// A message in a leader's answer.
fn peeked_to_wire(message: PeekedMessage) -> wire::PeekedMessage {
    let waits_for = match message.waits_for {
        WaitsFor::Receive | WaitsFor::Limit(_) => wire::WaitsFor::Receive,
        WaitsFor::Deletion => wire::WaitsFor::Deletion,
        WaitsFor::Delay => wire::WaitsFor::Delay,
        WaitsFor::Group => wire::WaitsFor::Group,
        WaitsFor::Resume => wire::WaitsFor::Resume,
        WaitsFor::Backoff => wire::WaitsFor::Backoff,
    };
    wire::PeekedMessage {
        waits_for: waits_for.into(),
        held_by: limit_to_wire(message.held_by()).into(),
        visible_in_ms: message.visible_in_ms,
        receive_count: message.receive_count,
        first_received_at_ms: message.first_received_at_ms.unwrap_or(0),
        sent_at_ms: message.sent_at_ms,
        dead_letter_source: message.dead_letter_source.unwrap_or_default(),
        dead_lettered_at_ms: message.dead_lettered_at_ms.unwrap_or(0),
        last_consumer: message
            .last_consumer
            .as_ref()
            .map_or_else(String::new, Consumer::to_wire),
        body: message.body,
        is_expired: message.is_expired,
        expires_in_ms: message.expires_in_ms,
        redriven_index: message.redriven.map_or(0, |name| name.index),
        redriven_ordinal: message.redriven.map_or(0, |name| name.ordinal),
        consumer: message.consumer.map_or_else(String::new, |it| it.to_wire()),
        place: Some(place_to_wire(message.place)),
        unreadable_id: message
            .unreadable
            .as_ref()
            .map(|unreadable| unreadable.id.clone()),
        unreadable_group: message
            .unreadable
            .and_then(|unreadable| unreadable.message_group),
        receive_number: message.receive_number,
        group: message.group.map(|group| wire::BlockedGroup {
            id: group.id,
            paused: group.paused,
            in_flight: group.in_flight,
            waiting: group.waiting,
        }),
    }
}

/// `None` for a message that waits for something that only later releases know.
fn peeked_from_wire(partition: PartitionId, message: wire::PeekedMessage) -> Option<PeekedMessage> {
    let waits_for = match message.waits_for() {
        wire::WaitsFor::Receive => {
            limit_from_wire(message.held_by()).map_or(WaitsFor::Receive, WaitsFor::Limit)
        }
        wire::WaitsFor::Deletion => WaitsFor::Deletion,
        wire::WaitsFor::Delay => WaitsFor::Delay,
        wire::WaitsFor::Group => WaitsFor::Group,
        wire::WaitsFor::Resume => WaitsFor::Resume,
        wire::WaitsFor::Backoff => WaitsFor::Backoff,
        wire::WaitsFor::Unspecified => return None,
    };
    let first_received_at_ms = message.first_received_at_ms;
    let redriven = Name {
        index: message.redriven_index,
        ordinal: message.redriven_ordinal,
    };
    Some(PeekedMessage {
        partition,
        place: place_from_wire(message.place.unwrap_or_default()),
        waits_for,
        visible_in_ms: message.visible_in_ms,
        receive_count: message.receive_count,
        first_received_at_ms: (first_received_at_ms > 0).then_some(first_received_at_ms),
        sent_at_ms: message.sent_at_ms,
        dead_letter_source: Some(message.dead_letter_source).filter(|it| !it.is_empty()),
        is_expired: message.is_expired,
        expires_in_ms: message.expires_in_ms,
        redriven: (redriven.index > 0).then_some(redriven),
        dead_lettered_at_ms: Some(message.dead_lettered_at_ms).filter(|at| *at > 0),
        last_consumer: Consumer::from_wire(&message.last_consumer),
        consumer: Consumer::from_wire(&message.consumer),
        receive_number: message.receive_number,
        group: message.group.map(|group| BlockedGroup {
            id: group.id,
            paused: group.paused,
            in_flight: group.in_flight,
            waiting: group.waiting,
        }),
        unreadable: message.unreadable_id.map(|id| UnreadableMessage {
            id,
            message_group: message.unreadable_group,
        }),
        body: message.body,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    #[test]
    fn a_message_arrives_as_it_was_sent() {
        let name = |index| Name { index, ordinal: 1 };
        let dead_letter = PeekedMessage {
            partition: PartitionId(3),
            place: Place {
                head: name(7),
                name: name(8),
            },
            waits_for: WaitsFor::Deletion,
            visible_in_ms: 1,
            receive_count: 2,
            receive_number: 9,
            group: Some(BlockedGroup {
                id: "a".to_owned(),
                paused: true,
                in_flight: 10,
                waiting: 11,
            }),
            first_received_at_ms: Some(3),
            sent_at_ms: 4,
            dead_letter_source: Some("orders".to_owned()),
            dead_lettered_at_ms: Some(12),
            last_consumer: Some(Consumer::new([10, 0, 0, 8].into(), None, None)),
            redriven: Some(Name {
                index: 5,
                ordinal: 0,
            }),
            consumer: Some(Consumer::new([10, 0, 0, 7].into(), Some("key"), None)),
            body: Bytes::from_static(b"six"),
            expires_in_ms: None,
            is_expired: false,
            unreadable: Some(UnreadableMessage {
                id: "unreadable-3.8.1".to_owned(),
                message_group: Some("a".to_owned()),
            }),
        };
        let plain = PeekedMessage {
            waits_for: WaitsFor::Group,
            first_received_at_ms: None,
            dead_letter_source: None,
            dead_lettered_at_ms: None,
            last_consumer: None,
            redriven: None,
            consumer: None,
            group: None,
            unreadable: None,
            ..dead_letter.clone()
        };
        let limits = [
            Limit::MaxInFlight,
            Limit::MaxInFlightPerGroup,
            Limit::Rate,
            Limit::RatePerGroup,
        ];
        let held = limits.map(|limit| PeekedMessage {
            waits_for: WaitsFor::Limit(limit),
            ..plain.clone()
        });
        let for_older_routers = peeked_to_wire(held[0].clone()).waits_for();
        assert_eq!(for_older_routers, wire::WaitsFor::Receive);
        for message in [dead_letter, plain].into_iter().chain(held) {
            let read = peeked_from_wire(message.partition, peeked_to_wire(message.clone()));
            assert_eq!(read, Some(message));
        }
    }
}
