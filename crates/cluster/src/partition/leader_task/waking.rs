//! Wakes parked polls when their queue has something to hand out.

use hikyaku_proto::node::Receivable;
use hikyaku_queue::{Operation, QueueId, Reply};

use super::LeaderTask;
use crate::partition::call::own_call;

/// How long the notified probes have to receive before others are notified, in log time.
const NOTIFY_AGAIN_MS: u64 = 20;

/// Visiting so many passed deadlines costs a query about as much CPU time as a log entry.
const PASSED_DEADLINES_MAX: usize = 256;

impl LeaderTask {
    /// Grants what is possible, and sets when to look again. Both use the same time: a deadline between two readings of the
    /// clock would wake no poll.
    pub(super) fn wake(&mut self, queue: QueueId) {
        let now_ms = self.now_ms();
        self.grant(queue, now_ms);
        self.refresh_deadline(queue, now_ms);
    }

    /// `now_ms` is the time at which the queue was last searched for messages.
    pub(super) fn refresh_deadline(&mut self, queue: QueueId, now_ms: u64) {
        let deadline = self
            .group
            .with_machine(|machine| machine.0.next_deadline(queue, now_ms));
        self.long_polls.set_deadline(queue, deadline);
    }

    /// Proposes parked polls while the queue has messages and more grants are allowed. Of the probes as many
    /// are notified as there are messages, and more if the messages are still there a little later.
    pub(super) fn grant(&mut self, queue: QueueId, now_ms: u64) {
        let Some(receivable) = self.candidates(queue, now_ms) else {
            return;
        };
        // At a limit, messages become receivable one by one, and a second grant would find nothing.
        let is_at_limit = self
            .group
            .with_machine(|machine| machine.0.held(queue, now_ms) > 0);
        let parked = self.long_polls.waiting(queue);
        let mut told = 0;
        while told < receivable
            && (!is_at_limit || (self.long_polls.granting(queue) as u64) < receivable)
            && let Some(mut call) = self.long_polls.grant(queue)
        {
            if call.is_probe() {
                told += 1;
                call.answer_probe(self.share_of_probe(queue, receivable, parked), now_ms);
                self.long_polls.notified(queue);
            } else if let Some(bytes) = self.higher_limit(&call, now_ms) {
                told += call.command.operation.batch_size() as u64;
                call.answer(Reply::TooLarge { bytes }, now_ms);
                self.long_polls.notified(queue);
            } else if let Err(error) = self.throttle_receive(&mut call) {
                call.refuse(error);
                self.long_polls.notified(queue);
            } else {
                self.enqueue(call);
            }
        }
        if told > 0 && self.long_polls.has_queue(queue) {
            self.long_polls
                .notify_again(queue, now_ms + NOTIFY_AGAIN_MS);
        }
    }

    /// The response to one of so many `probes`, which share the receivable messages.
    pub(super) fn share_of_probe(
        &self,
        queue: QueueId,
        messages: u64,
        probes: usize,
    ) -> Receivable {
        let groups = self
            .group
            .with_machine(|machine| machine.0.ready_groups(queue));
        let share = |total: u64| u32::try_from(total.div_ceil(probes as u64)).unwrap_or(u32::MAX);
        Receivable {
            messages: share(messages),
            receives: share(groups.unwrap_or(messages).max(1)),
            has_other_polls: self.long_polls.has_waiting(queue),
        }
    }

    /// How many messages of a queue are receivable, if one may be handed out.
    pub(super) fn candidates(&self, queue: QueueId, now_ms: u64) -> Option<u64> {
        self.group.with_machine(|machine| {
            if !machine.0.has_candidate(queue, now_ms) {
                return None;
            }
            Some(
                machine
                    .0
                    .counts_for_polls(queue, now_ms)?
                    .receivable()
                    .max(1),
            )
        })
    }

    /// Proposes a command that only advances a slice with many passed deadlines. While a limit or a pause holds their messages no
    /// receive does that, and each poll would visit them all.
    pub(super) fn advance_if_behind(&mut self, queue: QueueId, now_ms: u64) {
        let is_behind = self.group.with_machine(|machine| {
            let (machine, max) = (&machine.0, PASSED_DEADLINES_MAX);
            let is_paused = machine
                .descriptor(queue)
                .is_some_and(|descriptor| descriptor.paused.queue);
            let is_held = is_paused || machine.limits(queue).is_any();
            is_held && machine.passed_deadlines(queue, max, now_ms) == max
        });
        if is_behind && self.serving && self.advancing.insert(queue) {
            self.enqueue(own_call(self.own_command(queue, Operation::AskEmpty)));
        }
    }
}
