//! Messages whose body can be read from no replica.
//!
//! A receive withholds such a message, and the later messages of its FIFO group. Their receives are taken back, so they
//! do not become dead letters. The unreadable message stays hidden for a while, which blocks only its own group. All of
//! this uses ordinary commands, so replicas of every release apply it alike.

use std::collections::BTreeSet;
use std::sync::Arc;

use hikyaku_queue::{Delivery, Name, PartitionId, Place, QueueKind, VisibilityChange};
use hikyaku_raft::{Group, ReadError};

use crate::state_machines::PartitionMachine;

/// How long an unreadable message is hidden before a receive tries it again, in ms. It is no whole number of seconds,
/// because a returned message stays hidden only if its deadline differs from that of its receive.
const HIDDEN_MS: u64 = 9_750;

/// The same in a FIFO queue with a cap, where the hidden message takes a slot from other groups.
const HIDDEN_UNDER_CAP_MS: u64 = 250;

const ID_PREFIX: &str = "unreadable-";

/// What operators see instead of a body that cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnreadableMessage {
    /// Replaces the message id, which is part of the body. It stays the same when the message moves.
    pub id: String,
    /// Its message group, if the partition knows it.
    pub message_group: Option<String>,
}

/// The deliveries of one receive that its client must not get.
#[derive(Default)]
pub(super) struct Withheld {
    /// The messages that return to their queue, uncounted.
    pub returned: BTreeSet<Name>,
    /// Hides those of them that are unreadable.
    pub hidden: Vec<VisibilityChange>,
    /// Whether another receive would get past an unreadable message.
    pub is_worth_retrying: bool,
    blocked_groups: BTreeSet<Arc<str>>,
}

impl UnreadableMessage {
    pub(crate) fn id_of(partition: PartitionId, body: Name) -> String {
        format!("{ID_PREFIX}{partition}.{body}")
    }

    /// The partition in an id; `None` for an ordinary message id.
    pub fn partition_in(id: &str) -> Option<PartitionId> {
        let (partition, _) = id.strip_prefix(ID_PREFIX)?.split_once('.')?;
        partition.parse().ok().map(PartitionId)
    }
}

impl Withheld {
    /// Withholds a delivery if it follows an unreadable one of its FIFO group. Returns whether it does.
    pub fn add_if_blocked(
        &mut self,
        delivery: &Delivery,
        partition: &Group<PartitionMachine>,
    ) -> bool {
        let is_blocked = !self.blocked_groups.is_empty()
            && message_group_of(partition, delivery)
                .is_some_and(|group| self.blocked_groups.contains(&group));
        if is_blocked {
            self.returned.insert(delivery.name);
        }
        is_blocked
    }

    /// Withholds a delivery whose body cannot be read.
    pub fn add_unreadable(&mut self, delivery: &Delivery, partition: &Group<PartitionMachine>) {
        let queue = delivery.receipt.queue;
        let (kind, limits) = partition.with_machine(|machine| {
            let kind = machine
                .0
                .descriptor(queue)
                .map(|descriptor| descriptor.kind);
            (kind, machine.0.limits(queue))
        });
        let has_cap = limits.max_in_flight.is_some();
        if matches!(kind, Some(QueueKind::Fifo { .. })) {
            self.blocked_groups
                .extend(message_group_of(partition, delivery));
        } else if has_cap || limits.max_in_flight_per_group.is_some() {
            // The message would keep its slot for ever. If its receives count, a backoff or a redrive policy frees the slot.
            return;
        }
        self.returned.insert(delivery.name);
        self.hidden.push(VisibilityChange {
            handle: delivery.receipt,
            timeout_ms: if has_cap {
                HIDDEN_UNDER_CAP_MS
            } else {
                HIDDEN_MS
            },
        });
        // A FIFO message cannot be hidden after a visibility timeout of zero.
        self.is_worth_retrying |= !has_cap && delivery.deadline > delivery.receipt.received_at;
    }
}

/// Parses a body that was read. If the read or the parser has failed, it lists the body as unreadable.
pub(super) fn parse_body<B, T>(
    partition: &Group<PartitionMachine>,
    name: Name,
    read: Result<B, ReadError>,
    parse: impl FnOnce(B) -> Option<T>,
) -> Option<T> {
    let key = (name.index, name.ordinal);
    let body = match read {
        Ok(body) => body,
        Err(error) => {
            tracing::debug!(group = partition.id(), %name, %error, "failed to read a message body");
            partition.unreadable().note(key);
            return None;
        }
    };
    let parsed = parse(body);
    if parsed.is_none() {
        // This replica got the body empty, because it was beyond repair.
        partition.unreadable().note(key);
    }
    parsed
}

fn message_group_of(partition: &Group<PartitionMachine>, delivery: &Delivery) -> Option<Arc<str>> {
    let place = Place {
        head: delivery.name,
        name: delivery.name,
    };
    partition.with_machine(|machine| machine.0.message_group_at(delivery.receipt.queue, place))
}
