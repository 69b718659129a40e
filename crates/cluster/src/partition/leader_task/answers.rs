//! Follows up applied commands: answers callers, wakes long polls, and fetches descriptors that the machine
//! lacked.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_queue::{Descriptor, Effects, Operation, QueueId, Reply, Sent};
use std::sync::atomic::Ordering;
use tokio::time::Instant;

use super::{Fetched, LeaderTask};
use crate::metadata::control_plane::ControlUnavailable;
use crate::partition::call::{Answered, Call, SubmitError, own_call};
use crate::partition::pending_deliveries::Contention;
use crate::partition::unconfirmed_deliveries::UnconfirmedDeliveries;

/// A write that has waited longer for a descriptor is repeated, so that its router does not measure the wait.
const MEASURED_FETCH_MAX: Duration = Duration::from_millis(20);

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
            Reply::TargetNeeded { target } => self.wait_for_target(call, target),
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

    /// Keeps a call until the descriptor of `queue` is here: its own queue or the dead-letter queue.
    pub(super) fn wait_for_descriptor(&mut self, mut call: Call, queue: QueueId) {
        call.granted = false;
        if !self.without_descriptor.has(queue) {
            let is_target = call.command.queue != queue;
            let refetch_at = self
                .without_descriptor
                .pause_end(queue)
                .filter(|_| is_target);
            self.fetch_descriptor(queue, self.descriptor_pause(queue).max(refetch_at));
        }
        let owner = self.owner_of(call.command.queue);
        self.without_descriptor.push(queue, owner, call);
    }

    /// Keeps a call until its queue's dead-letter queue has a descriptor here that includes this partition.
    fn wait_for_target(&mut self, call: Call, target: QueueId) {
        if call.command.operation == Operation::RunTimers {
            // The timers of other queues must not wait. The next round proposes this queue again.
            self.timers.applied(false, Instant::now());
            if self.without_descriptor.has(target) {
                return;
            }
        }
        self.wait_for_descriptor(call, target);
    }

    /// Requests a descriptor from the metadata leader, after the end of a pause. [`Self::fetched`] gets the result.
    pub(super) fn fetch_descriptor(&mut self, queue: QueueId, pause_end: Option<Instant>) {
        let control = self.view.control.clone();
        let started = Instant::now();
        self.fetches.push(Box::pin(async move {
            if let Some(until) = pause_end {
                tokio::time::sleep_until(until).await;
            }
            let descriptor = control.describe(queue).await;
            Fetched {
                queue,
                descriptor,
                duration: started.elapsed(),
            }
        }));
    }

    /// Proposes a descriptor, and then the calls that need it. They may be for a source of its queue.
    fn enqueue_behind(&mut self, descriptor: Descriptor, calls: Vec<Call>) {
        let queue = descriptor.id;
        let put = own_call(self.own_command(queue, Operation::PutDescriptor(descriptor)));
        self.enqueue_with(calls.first().map_or(queue, |it| it.command.queue), put);
        for call in calls {
            self.enqueue(call);
        }
    }

    pub(super) fn fetched(&mut self, fetched: Fetched) {
        let queue = fetched.queue;
        let mut calls = self.without_descriptor.take(queue);
        if let Ok(descriptor) = &fetched.descriptor {
            let held_version = self
                .group
                .with_machine(|machine| machine.0.descriptor(queue).map(|held| held.version));
            if held_version.is_some()
                && descriptor.as_ref().map(|fetched| fetched.version) <= held_version
            {
                self.without_descriptor.pause(queue, Instant::now());
            }
        }
        match fetched.descriptor {
            Ok(Some(descriptor)) => {
                if fetched.duration > MEASURED_FETCH_MAX {
                    self.retry_writes(&mut calls);
                }
                self.enqueue_behind(descriptor, calls);
            }
            Ok(None) => {
                let now_ms = self.now_ms();
                let own = |call: &Call| call.command.queue == queue;
                let (own, others): (Vec<Call>, Vec<Call>) = calls.into_iter().partition(own);
                let is_swept = own.is_empty() && self.view.catalogue.is_probably_deleted(queue);
                for call in own {
                    call.answer(Reply::QueueGone, now_ms);
                }
                if is_swept || !others.is_empty() {
                    self.enqueue_behind(Descriptor::of_a_gone_queue(queue), others);
                }
            }
            Err(ControlUnavailable) => {
                for call in calls {
                    let leader_node = self.leadership.borrow().leader_node;
                    call.refuse(SubmitError::NotLeader {
                        leader_node,
                        no_effect: true,
                    });
                }
            }
        }
    }

    /// Makes the routers repeat the writes that have waited for a descriptor, and leaves the other calls.
    ///
    /// A router measures only first attempts. Otherwise it would take the wait for congestion, and slow other tenants.
    fn retry_writes(&self, calls: &mut Vec<Call>) {
        let leader_node = self.leadership.borrow().leader_node;
        for write in calls.extract_if(.., |call| is_routed_write(call)) {
            write.refuse(SubmitError::NotLeader {
                leader_node,
                no_effect: true,
            });
        }
    }
}

/// Whether a router measures the latency of the call.
fn is_routed_write(call: &Call) -> bool {
    call.answer.is_some()
        && matches!(
            call.command.operation,
            Operation::Send { .. }
                | Operation::Delete { .. }
                | Operation::Publish(_)
                | Operation::Emit(_)
        )
}
