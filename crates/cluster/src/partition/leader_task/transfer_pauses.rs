//! Pauses the timers and move tasks that would enlarge the state while memory or disk space is short.
//!
//! A message takes several times the room once it has been transferred, that is, moved or added to its queue when due.

use std::collections::BTreeSet;

use hikyaku_queue::QueueId;

use super::LeaderTask;
use super::admission::SHORT_QUEUE_MESSAGES;
use crate::partition::batch::EntryTime;

impl LeaderTask {
    /// The queues whose timers are due, but wait until consumers have taken the scheduled messages that were due earlier.
    pub(super) fn paused_timers(&self, time: EntryTime) -> BTreeSet<QueueId> {
        if !self.has_memory_pressure() && !self.is_disk_full() {
            return BTreeSet::new();
        }
        let mut queues = self.group.with_machine(|machine| {
            let partition = &machine.0;
            let due = partition.due_timers(time.now_ms, time.day_offset_ms, usize::MAX);
            let mut queues = due.ready;
            queues.retain(|queue| {
                partition.has_due_message(*queue, time.now_ms, time.day_offset_ms)
                    && partition.transferred_messages(*queue) >= SHORT_QUEUE_MESSAGES
            });
            queues
        });
        queues.retain(|queue| self.lacks_room_for(*queue));
        queues
    }

    /// Whether the move task of a queue waits. Moving a dead letter takes no further room, so a task waits only if many
    /// messages were sent to the queue directly. A task without a destination does not move such messages.
    pub(super) fn is_move_paused(&self, queue: QueueId) -> bool {
        self.lacks_room_for(queue)
            && self.group.with_machine(|machine| {
                let partition = &machine.0;
                let has_destination = partition
                    .descriptor(queue)
                    .and_then(|descriptor| descriptor.move_order.as_ref())
                    .is_some_and(|order| order.destination.is_some());
                let counts = partition.counts_for_polls(queue, self.now_ms());
                let visible = counts.map_or(0, |counts| counts.visible);
                has_destination
                    && visible >= partition.transferred_messages(queue) + SHORT_QUEUE_MESSAGES
            })
    }

    fn lacks_room_for(&self, queue: QueueId) -> bool {
        self.is_disk_full() || self.is_out_of_memory_for(queue)
    }
}
