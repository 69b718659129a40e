//! Takes chosen items out of an outbox whose queue still exists.

use super::commands::Destination;
use super::{Item, Outboxes};
use crate::ids::{PartitionId, QueueId};

/// No queue has this id, so the leader turns the items of its outbox into dead letters, or drops them.
const NO_QUEUE: QueueId = QueueId(u64::MAX);

impl Outboxes {
    /// Moves the items with these ascending numbers to the outbox of [`NO_QUEUE`]. They get new numbers there, so a retry
    /// finds nothing.
    pub(crate) fn discard(&mut self, from: Destination, numbers: &[u64], partition: PartitionId) {
        let (Some(items), Some(last)) = (self.items.get_mut(&from), numbers.last()) else {
            return;
        };
        let end = items.partition_point(|item| item.number <= *last);
        let mut numbers = numbers.iter().peekable();
        let drained = std::iter::from_fn(|| items.pop_front()).take(end);
        let (chosen, kept): (Vec<Item>, Vec<Item>) = drained.partition(|item| {
            while numbers.next_if(|number| **number < item.number).is_some() {}
            numbers.peek() == Some(&&item.number)
        });
        kept.into_iter()
            .rev()
            .for_each(|item| items.push_front(item));
        if items.is_empty() {
            self.items.remove(&from);
        }
        let to = Destination {
            queue: NO_QUEUE,
            partition,
        };
        for item in chosen {
            self.count_removed(from, &item);
            self.last_number += 1;
            let number = self.last_number;
            self.insert(to, Item { number, ..item });
        }
    }
}
