//! Applies the steps of replays, and gives the leader what it needs to make them.

use super::{Partition, without_effect};
use crate::format::Feature;
use crate::ids::{PackedName, QueueId, SubscriptionId};
use crate::outbox::Item;
use crate::outbox::commands::{Failure, Purpose};
use crate::replay::{ReplayPage, ReplayProgress, ReplayState, ReplayStep};
use crate::reply::{Outcome, Reply};
use crate::slice::option_state::OptionState;

/// A replay pauses while this many of its messages, or bytes, have not reached their queue.
/// A replay would otherwise copy a whole history into outboxes, which are in every replica's memory.
const WAITING_MAX: u64 = 4_000;
const WAITING_BYTES_MAX: u64 = 64 << 20;

/// Replaces [`WAITING_MAX`], so that copies remain behind the batches that are in progress or not yet trimmed.
const PIPELINED_WAITING_MAX: u64 = 8_000;

impl Partition {
    /// The replays that need more steps.
    pub fn running_replays(&self) -> Vec<(QueueId, SubscriptionId)> {
        let of_queue = |queue: QueueId| {
            let replays = self
                .option_state(queue)
                .into_iter()
                .flat_map(|it| &it.replays);
            replays
                .filter(|(_, it)| it.is_running())
                .map(move |(id, _)| (queue, *id))
        };
        self.agenda
            .replaying
            .iter()
            .copied()
            .flat_map(of_queue)
            .collect()
    }

    /// Whether any replay needs more steps.
    pub fn is_replaying(&self) -> bool {
        !self.agenda.replaying.is_empty()
    }

    /// Up to `max` next messages of a replay; `None` unless it is running.
    pub fn replay_page(
        &self,
        queue: QueueId,
        id: SubscriptionId,
        max: usize,
    ) -> Option<ReplayPage> {
        let state = self.option_state(queue)?;
        let replay = state.replays.get(&id).filter(|it| it.is_running())?;
        Some(replay.page(&state.history, max, self.net_step_ms.is_some()))
    }

    /// The progress of a queue's replays.
    pub fn replays(&self, queue: QueueId) -> Vec<ReplayProgress> {
        let replays = self
            .option_state(queue)
            .into_iter()
            .flat_map(|it| &it.replays);
        let progress = replays.map(|(id, replay)| {
            let (waiting, failed) = self.outboxes.waiting_and_failed(queue, *id);
            // A subscription's counts include those of its publishes.
            let is_own = |count: u64| count * u64::from(replay.order.target.is_some());
            ReplayProgress {
                id: *id,
                started_ms: replay.order.started_ms,
                state: match replay.state {
                    ReplayState::Completed if is_own(failed) > 0 => ReplayState::Failed,
                    ReplayState::Completed if is_own(waiting.messages) > 0 => ReplayState::Running,
                    state => state,
                },
                copied: replay.copied.saturating_sub(is_own(failed)),
                waiting: is_own(waiting.messages),
                remaining: replay.remaining,
            }
        });
        progress.collect()
    }

    /// For the copy that a replay makes: what is left at `now` of the original's delay, in ms, if anything.
    pub fn remaining_delay_ms(&self, item: &Item, now: u64) -> Option<u64> {
        let name = PackedName::from_name(item.body())?;
        let original = self.slice(item.topic)?.tracked(name)?;
        let remaining_ms = original
            .visible_at
            .saturating_sub(now.max(self.applied.now));
        (original.receive_count == 0 && remaining_ms > 0).then_some(remaining_ms)
    }

    pub(super) fn option_state(&self, queue: QueueId) -> Option<&OptionState> {
        self.slice(queue)?.option_state.as_deref()
    }

    /// After a purge or a cancellation, removes the copies of a queue's replay that still wait for their destination. Those
    /// that it has taken since the last trim are among them, so the count of copies may end slightly low.
    pub(super) fn discard_unwanted_copies(&mut self, queue: QueueId, is_purged: bool) {
        let state = self
            .slices
            .get_mut(&queue)
            .and_then(|it| it.slice.option_state.as_mut());
        let replays = state.into_iter().flat_map(|it| it.replays.values_mut());
        for replay in replays.filter(|it| it.order.target.is_some()) {
            let state = match replay.order.is_cancelled {
                true => ReplayState::Cancelled,
                false if is_purged => ReplayState::Failed,
                false => continue,
            };
            if let discarded @ 1.. = self.outboxes.discard_copies(queue) {
                replay.copied = replay.copied.saturating_sub(discarded);
                replay.state = state;
            }
        }
    }

    /// The cursor makes a retry harmless, so the reply is not kept.
    pub(super) fn replay(&mut self, queue: QueueId, step: &ReplayStep) -> Outcome {
        let reply = self.take_step(queue, step).unwrap_or(Reply::Outdated);
        self.reindex(queue);
        without_effect(reply)
    }

    /// Whether so many copies of a replay wait in outboxes that its next step would be rejected.
    pub fn is_replay_backlog_full(&self, queue: QueueId, id: SubscriptionId) -> bool {
        let (waiting, _) = self.outboxes.waiting_and_failed(queue, id);
        let messages_max = if self.format_level().supports(Feature::PipelinedDeliveries) {
            PIPELINED_WAITING_MAX
        } else {
            WAITING_MAX
        };
        waiting.messages >= messages_max || waiting.bytes >= WAITING_BYTES_MAX
    }

    fn take_step(&mut self, queue: QueueId, step: &ReplayStep) -> Option<Reply> {
        let day_ms = self.moment().day_ms;
        let is_backlog_full = self.is_replay_backlog_full(queue, step.id);
        let orders_dead_letters = self.format_level().supports(Feature::OrderedDeadLetters);
        let slice = &mut *self.slices.get_mut(&queue)?.slice;
        let OptionState {
            history,
            scheduled,
            replays,
            ..
        } = slice.option_state.as_deref_mut()?;
        let replay = replays.get_mut(&step.id).filter(|it| {
            it.is_running()
                && (it.order.started_ms, it.cursor.name()) == (step.started_ms, step.after)
        })?;
        slice.used_at = self.applied.now;
        if step.has_failed {
            replay.stop(ReplayState::Failed);
            return Some(Reply::Recorded);
        }
        let mut next = step.items.iter().chain(&replay.held);
        let would_overtake = orders_dead_letters
            && self.outboxes.has_backlog(queue, step.id)
            && next.any(|item| item.target.as_ref().is_err_and(Failure::may_be_deletion));
        if would_overtake || is_backlog_full {
            return Some(Reply::BacklogFull(step.id));
        }
        if replay.order.target.is_some() {
            self.outboxes.forget_other_replays(queue, step.id);
        }

        // Messages may have left the history since the leader read them. A scheduled one must not be delivered early.
        let ahead = replay.ahead(history);
        let passed: Vec<PackedName> = ahead.take_while(|it| it.name() <= step.through).collect();
        let mut items = step.items.iter().peekable();
        for name in passed {
            while items.next_if(|it| it.name < name.name()).is_some() {}
            let item = items.next_if(|it| it.name == name.name());
            if let Some(item) = item.filter(|_| !scheduled.contains(name)) {
                let purpose = match name > replay.last_before_order {
                    true => Purpose::Queue,
                    false => Purpose::Replay,
                };
                self.outboxes
                    .append_from_history((queue, step.id), name, item, purpose, day_ms);
                replay.copied += 1;
            }
            replay.cursor = name;
            replay.remaining = replay.remaining.saturating_sub(1);
        }
        if step.is_last {
            replay.end.get_or_insert(history.last());
        }
        if replay.end.is_some() && replay.ahead(history).next().is_none() {
            for item in std::mem::take(&mut replay.held) {
                let name = PackedName::from_name(item.name).filter(|it| history.contains(*it));
                if let Some(name) = name {
                    self.outboxes.append_from_history(
                        (queue, step.id),
                        name,
                        &item,
                        Purpose::Queue,
                        day_ms,
                    );
                }
            }
            replay.remaining = 0;
            replay.stop(ReplayState::Completed);
        }
        Some(Reply::Recorded)
    }
}
