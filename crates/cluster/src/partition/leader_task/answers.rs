//! Follows up applied commands: answers callers, and wakes long polls.

use std::sync::Arc;

use hikyaku_queue::{Effects, Operation, Reply, Sent};
use std::sync::atomic::Ordering;
use tokio::time::Instant;

use super::LeaderTask;
use crate::partition::call::{Answered, Call};
use crate::partition::pending_deliveries::Contention;
use crate::partition::unconfirmed_deliveries::UnconfirmedDeliveries;

impl LeaderTask {
    pub(super) fn answer(&mut self, mut call: Call, reply: Reply, now_ms: u64) {
        let queue = call.command.queue;
        let granted = call.granted;
        let found = matches!(&reply, Reply::Received(deliveries) if !deliveries.is_empty());
        match &reply {
            Reply::Sent(results) => {
                let is_new = |sent: &&Sent| !sent.duplicate;
                let sent = results.iter().flatten().filter(is_new).count();
                self.message_rates.count_sent(queue, sent);
            }
            Reply::Delivered { inserted } | Reply::QueueFull { inserted, .. } => {
                self.message_rates.count_sent(queue, *inserted as usize);
            }
            Reply::Emitted(results) if !call.fires_ticks() => {
                self.message_rates
                    .count_sent(queue, results.iter().flatten().count());
            }
            Reply::Deleted(results) => {
                let deleted = results.iter().flatten().count();
                self.message_rates.count_deleted(queue, deleted);
            }
            Reply::Late => tracing::trace!(target: "rare_path", "late_command_rejected"),
            Reply::TimersRun { has_more } => self.timers.applied(*has_more, Instant::now()),
            _ => {}
        }
        match call.command.operation {
            Operation::ReturnUnread { receive, .. } | Operation::UndoReceive { receive, .. } => {
                self.pending_deliveries.returned(queue, receive)
            }
            Operation::Publish(_)
            | Operation::Emit(_)
            | Operation::Redirect(_)
            | Operation::Abandon { .. }
            | Operation::Discard { .. }
            | Operation::Replay(_) => self.view.wakeups.outboxes(self.partition).notify_one(),
            Operation::AskEmpty => {
                self.advancing.remove(&queue);
            }
            Operation::PutTimers(_) => self.report_due_ticks(),
            Operation::PutDescriptor(ref descriptor) => {
                if descriptor.is_handing_over() {
                    tracing::trace!(target: "crash_point", "handover_descriptor_applied");
                }
                self.wake_relay_if_needed();

                if self
                    .group
                    .with_machine(|machine| machine.0.may_have_exempt_messages(queue))
                {
                    tracing::warn!(
                        ?queue,
                        "limits per group do not cover earlier messages with priorities, or beyond 10,000 groups"
                    );
                }
            }
            _ => {}
        }
        match reply {
            Reply::DescriptorNeeded { .. } => self.wait_for_descriptor(call, queue),
            // The next round of timers fetches the descriptor, and meanwhile leaves this queue out.
            Reply::TargetNeeded { .. } if call.command.operation == Operation::RunTimers => {
                self.timers.applied(false, Instant::now());
            }
            Reply::TargetNeeded { target } => self.wait_for_descriptor(call, target),
            Reply::Received(_) if !found => self.park_or_answer(call, now_ms),
            Reply::Received(deliveries) => {
                let receive = call.command.request_id;
                if let Some(consumer) = call.consumer.take() {
                    self.note_holder(consumer, &deliveries);
                }
                let return_path = Arc::clone(&self.return_path);
                let guard = self
                    .pending_deliveries
                    .track(queue, receive, deliveries[0].deadline);
                let unconfirmed =
                    UnconfirmedDeliveries::new(receive, deliveries, return_path, guard);
                // Deliveries that are dropped return to their queue.
                let unconfirmed = (!self.is_cancelled(&call)).then_some(unconfirmed);
                let reply = Reply::Received(Vec::new());
                call.finish(Ok(Answered {
                    receivable: None,
                    reply,
                    unconfirmed,
                    contention: Contention::default(),
                    now_ms,
                }));
            }
            Reply::TooLarge { bytes } => {
                let bytes = self.limit_for_batch(&call, bytes, now_ms);
                call.answer(Reply::TooLarge { bytes }, now_ms);
            }
            reply => call.answer(reply, now_ms),
        }
        if granted {
            self.long_polls.granted(queue, found);
        }
        if self.long_polls.has_queue(queue) {
            self.wake(queue);
        }
    }

    /// Responds to a receive that found no message and waits no longer.
    pub(super) fn answer_without_messages(&self, call: Call, now_ms: u64) {
        if matches!(call.command.operation, Operation::Receive { max: 0, .. }) {
            return call.answer_empty(now_ms);
        }
        let contention = self.pending_deliveries.contention(call.command.queue);
        call.finish(Ok(Answered {
            receivable: None,
            reply: Reply::Received(Vec::new()),
            unconfirmed: None,
            contention,
            now_ms,
        }));
    }

    pub(super) fn follow_up(&mut self, effects: Effects) {
        if effects.skipped > 0 {
            self.view
                .skipped_copies
                .fetch_add(effects.skipped, Ordering::Relaxed);
        }
        self.view.queue_reports.add_skipped(&effects.skipped_for);
        if effects.has_forwarded {
            tracing::trace!(target: "crash_point", "handover_message_forwarded");
            self.view.wakeups.outboxes(self.partition).notify_one();
        }
        for queue in effects.regrouped {
            self.pause_descriptors(queue);
        }
        for queue in effects.stalled_turns {
            self.ask_for_turn(queue);
        }
        for &queue in &effects.receivable {
            if !self.long_polls.has_queue(queue) {
                continue;
            }
            if self.group.with_machine(|machine| machine.0.is_gone(queue)) {
                let now_ms = self.now_ms();
                for call in self.long_polls.take_all(queue) {
                    call.answer(Reply::QueueGone, now_ms);
                }
            } else {
                self.wake(queue);
            }
        }
        for queue in effects.deadline_changed {
            if self.long_polls.has_queue(queue) && !effects.receivable.contains(&queue) {
                self.wake(queue);
            }
        }
    }
}
