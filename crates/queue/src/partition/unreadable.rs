//! What the leader needs to know about a message whose body it cannot read. None of this changes the state.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Partition;
use crate::command::Operation;
use crate::ids::{Name, PackedName, PartitionId, QueueId};
use crate::outbox::commands::Destination;
use crate::slice::Messages;
use crate::slice::peek::{Look, PeekPage, Peeked, Place, WaitsFor};

/// A message that still needs a body.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct BodyUse {
    /// The name under which the log has the body.
    pub body: Name,
    /// The queue that holds the message, or will get it.
    pub queue: QueueId,
    /// Whether the message waits in an outbox.
    pub is_in_outbox: bool,
}

impl Partition {
    /// Finds the messages with these bodies. It visits all messages, so run it on a clone.
    pub fn uses_of(&self, bodies: &BTreeSet<Name>) -> BTreeSet<BodyUse> {
        let mut uses = BTreeSet::new();
        for (queue, hosted) in &self.slices {
            let mut runs = Vec::new();
            hosted.slice.collect_live_runs(&mut runs);
            for run in runs {
                let first = Name {
                    index: run.first_index,
                    ordinal: run.ordinal,
                };
                let ordinals = run.ordinal..run.ordinal + run.count;
                let found = bodies
                    .range(first..)
                    .take_while(|body| body.index <= run.last_index())
                    .filter(|body| ordinals.contains(&body.ordinal));
                uses.extend(found.map(|body| BodyUse {
                    body: *body,
                    queue: *queue,
                    is_in_outbox: false,
                }));
            }
        }
        for (destination, ..) in self.outboxes.ends() {
            let items = self.outboxes.items_after(destination, 0);
            let found = items.filter(|item| bodies.contains(&item.body()));
            uses.extend(found.map(|item| BodyUse {
                body: item.body(),
                queue: destination.queue,
                is_in_outbox: true,
            }));
        }
        uses
    }

    /// The message group of a message, if the state knows it. The head of the place matters only for a FIFO message that
    /// was never received.
    pub fn message_group_at(&self, queue: QueueId, place: Place) -> Option<Arc<str>> {
        let name = PackedName::from_name(place.name)?;
        let slice = self.slice(queue)?;
        if let Some(lease) = slice.lease(name) {
            return lease.group.clone();
        }
        let tracked = slice.tracked(name);
        match slice.with(name) {
            Messages::Fifo(fifo) => {
                let slot = tracked.map(|tracked| tracked.group).or_else(|| {
                    let head = PackedName::from_name(place.head)?;
                    let (found, slot) = fifo.heads_from(head).next()?;
                    (found == head).then_some(slot)
                })?;
                let (key, _) = fifo.group_after(slot, name, 0);
                Some(Arc::clone(key))
            }
            Messages::Standard(standard) => {
                let fair = standard.fair()?;
                let slot = match tracked {
                    Some(tracked) => tracked.fair_group()?,
                    None => {
                        let earlier = PackedName::new(name.index().checked_sub(1)?, 0);
                        fair.untouched_after(earlier)
                            .find_map(|(slot, mut names)| {
                                (names.find(|other| *other >= name)? == name).then_some(slot)
                            })?
                    }
                };
                Some(fair.key(slot))
            }
        }
    }

    /// The first item of each outbox for a queue. The head of its place holds its number and its destination's partition.
    pub(super) fn peek_outbox_heads(&self, queue: QueueId, look: &Look) -> PeekPage {
        let after = look.after.map(|place| place.head.ordinal);
        let outboxes = self.outboxes.ends().filter(|(destination, ..)| {
            destination.queue == queue && Some(destination.partition.0) > after
        });
        let mut heads = outboxes.map(|(destination, item, _)| Peeked {
            place: Place {
                head: Name {
                    index: item.number,
                    ordinal: destination.partition.0,
                },
                name: item.body(),
            },
            waits_for: WaitsFor::Delay,
            visible_at: None,
            receive_count: 0,
            receive_number: 0,
            first_received_at: None,
            expires_at: None,
            dead_lettered_at: None,
            origin: None,
            group: None,
            is_removed: false,
        });
        let messages: Vec<Peeked> = heads.by_ref().take(look.max).collect();
        let next = heads.next().and(messages.last().map(|last| last.place));
        PeekPage { messages, next }
    }
}

impl Operation {
    /// Removes the item that [`crate::PeekFilter::OutboxHeads`] found at a place. Repeating it removes no other item.
    pub fn remove_outbox_head(queue: QueueId, place: Place) -> Self {
        let partition = PartitionId(place.head.ordinal);
        Self::Trim {
            taken: vec![(Destination { queue, partition }, place.head.index)],
        }
    }
}
