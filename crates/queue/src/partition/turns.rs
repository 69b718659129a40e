//! Applies the commands that pass the delivery turn, and tells the leader who needs it.

use super::{Partition, effects, without_effect};
use crate::command::Command;
use crate::ids::QueueId;
use crate::reply::{Outcome, Reply};
use crate::turn::TurnCommand;

impl Partition {
    /// Whether the queue has a slice here, and its partitions take turns to deliver.
    pub fn takes_turns(&self, queue: QueueId) -> bool {
        self.slice(queue).is_some_and(|slice| slice.takes_turns())
    }

    /// The queues with messages that may need a handover.
    pub fn awaiting_turn(&self) -> impl Iterator<Item = QueueId> {
        self.agenda.awaiting_turn.iter().copied()
    }

    /// Whether a queue is among those.
    pub fn awaits_turn(&self, queue: QueueId) -> bool {
        self.agenda.awaiting_turn.contains(&queue)
    }

    /// The reply to [`TurnCommand::Read`] at `now`; `None` if the slice is missing or older than `version`.
    pub fn read_turn(&self, queue: QueueId, version: u64, now: u64) -> Option<Reply> {
        let slice = self
            .slice(queue)
            .filter(|slice| slice.descriptor.version >= version)?;
        let status = slice
            .turn_status(now)
            .filter(|_| slice.descriptor.version == version);
        Some(status.map_or(Reply::Outdated, Reply::Turn))
    }

    /// A repeated revocation is harmless and a repeated grant is rejected, so replies are not kept.
    pub(super) fn apply_turn(&mut self, command: &Command, turn: &TurnCommand) -> Outcome {
        let (queue, version) = (command.queue, command.descriptor_version);
        let (index, now) = (self.applied.index, self.applied.now);
        if self
            .descriptor(queue)
            .is_none_or(|held| held.version != version)
        {
            return without_effect(Reply::Outdated);
        }
        let deadline_before = self.next_deadline(queue, now);
        let slice = self.use_slice(queue);
        let reply = match turn {
            TurnCommand::Ask | TurnCommand::Read => slice.turn_status(now).map(Reply::Turn),
            TurnCommand::Revoke {
                buckets_from,
                after,
            } => slice.revoke_turn(*buckets_from, after.as_ref(), index, now),
            TurnCommand::Grant {
                fence,
                is_first,
                number,
                usage,
            } => slice.grant_turn(*fence, *number, index, now).inspect(|_| {
                if *is_first {
                    slice.clear_usage();
                }
                slice.add_usage(usage, now);
            }),
        };
        let mut effects = effects(queue, slice, deadline_before, now);
        // Their sender is looking at the turn already.
        effects.stalled_turns.clear();
        self.reindex(queue);
        Outcome {
            reply: reply.unwrap_or(Reply::Outdated),
            effects,
        }
    }
}
