//! Pauses the timers, moves and replays that would enlarge the state while memory or disk space is short.
//!
//! A message takes several times the room once it has been transferred, that is, moved or added to its queue when due.

use std::collections::{BTreeMap, BTreeSet};

use hikyaku_metadata::TenantId;
use hikyaku_queue::{DueTransfer, Operation, QueueId, ReplayStep};

use super::LeaderTask;
use super::admission::SHORT_QUEUE_MESSAGES;
use crate::limits::refusals::Shortage;
use crate::partition::batch::EntryTime;
use crate::partition::call::Call;

/// For how many queues of a tenant that lacks room one round transfers messages. A round can overshoot the limit on the
/// tenant's growth by that many commands.
const ROUND_QUEUES_WITHOUT_ROOM: usize = 16;

/// More than a relay delivers between two trims, so that only a stall reaches it.
const FORWARDED_BACKLOG_MAX: u64 = 4_000;

impl LeaderTask {
    /// The queues whose timers are due, but wait until consumers have taken the messages that were transferred earlier.
    pub(super) fn paused_timers(&mut self, time: EntryTime) -> BTreeSet<QueueId> {
        let mut paused = BTreeSet::new();
        if self.current_shortage().is_none() {
            return paused;
        }
        let transfers = self
            .group
            .with_machine(|machine| machine.0.due_transfers(time.now_ms, time.day_offset_ms));
        let mut queues_in_round: BTreeMap<TenantId, usize> = BTreeMap::new();
        for transfer in transfers {
            let source = transfer.source;
            if !self.lacks_room_for(source) {
                continue;
            }
            let queues = queues_in_round.entry(self.owner_of(source)).or_default();
            if *queues < ROUND_QUEUES_WITHOUT_ROOM && self.admit_transfer(transfer) {
                *queues += 1;
            } else {
                paused.insert(source);
            }
        }
        paused
    }

    /// One command both adds the due messages and moves the expired messages, so both queues need room.
    fn admit_transfer(&mut self, transfer: DueTransfer) -> bool {
        let source = transfer.source;
        if !transfer.has_due_message {
            return transfer
                .dead_letter_queue
                .is_none_or(|queue| self.admit_growth(queue));
        }
        let unconsumed = self
            .group
            .with_machine(|machine| machine.0.transferred_messages(source));
        unconsumed < SHORT_QUEUE_MESSAGES
            && match transfer.dead_letter_queue {
                Some(queue) => self.admit_growth(queue) && self.admit_exchange(source),
                None => self.admit_growth(source),
            }
    }

    /// Whether the move task of a queue waits until its earlier messages have left the outboxes, where they take the most room.
    pub(super) fn is_move_backlogged(&self, queue: QueueId) -> bool {
        let backlog = self
            .group
            .with_machine(|machine| machine.0.redrive_backlog(queue));
        backlog >= FORWARDED_BACKLOG_MAX
            || (backlog > 0 && self.growth.is_beyond_share(self.owner_of(queue)))
    }

    /// Whether the move task of a queue waits. A task without a destination moves only dead letters.
    pub(super) fn is_move_paused(&mut self, queue: QueueId) -> bool {
        if !self.lacks_room_for(queue) {
            return false;
        }
        let destination = self.group.with_machine(|machine| {
            machine
                .0
                .descriptor(queue)?
                .move_order
                .as_ref()?
                .destination
        });
        destination.is_some_and(|destination| match self.direct_messages(queue) {
            0 => false,
            SHORT_QUEUE_MESSAGES.. => true,
            _ => !self.admit_growth(destination),
        })
    }

    /// The shortage for which a move of chosen messages is rejected, if any.
    pub(super) fn shortage_for_move(&mut self, call: &Call) -> Option<Shortage> {
        let Operation::Move { target, .. } = call.command.operation else {
            return None;
        };
        let shortage = self.current_shortage()?;
        let source = call.command.queue;
        let counts = self
            .group
            .with_machine(|machine| machine.0.counts_for_polls(source, self.now_ms()));
        let may_have_scheduled = counts.is_some_and(|counts| counts.delayed > 0);
        let takes_room =
            self.direct_messages(source) > 0 || may_have_scheduled || self.moves_by_outbox(target);
        let is_admitted = self.has_answer(call) || !takes_room || self.admit_growth(target);
        (!is_admitted).then_some(shortage)
    }

    /// Whether chosen messages reach a queue through an outbox. They do once a FIFO queue has changed its partitions.
    fn moves_by_outbox(&self, target: QueueId) -> bool {
        let record = self.view.catalogue.get(target);
        record.is_some_and(|record| record.descriptor.generation_number() > 0)
    }

    /// How many messages of a queue take more room once they are moved. Dead letters take no further room.
    fn direct_messages(&self, queue: QueueId) -> u64 {
        self.group.with_machine(|machine| {
            let partition = &machine.0;
            let transferred = partition.transferred_messages(queue);
            partition.queued_messages(queue).saturating_sub(transferred)
        })
    }

    /// Whether a step of a replay waits until earlier copies for its receivers have left the outboxes.
    pub(super) fn is_replay_paused(&self, step: &ReplayStep) -> bool {
        if self.growth.is_empty() {
            return false;
        }
        let owners: BTreeSet<TenantId> = step
            .items
            .iter()
            .filter_map(|item| item.target.as_ref().ok().copied().or(item.dead_letter))
            .map(|receiver| self.owner_of(receiver.destination.queue))
            .collect();
        owners
            .into_iter()
            .any(|owner| self.growth.pauses_replays(owner))
    }

    fn lacks_room_for(&self, queue: QueueId) -> bool {
        self.is_disk_full() || self.is_out_of_memory_for(queue)
    }
}
