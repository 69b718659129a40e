//! Fetches the descriptors that the machine lacks from the metadata, and resumes the calls that wait for them.

use std::time::Duration;

use hikyaku_queue::{Descriptor, Operation, QueueId, Reply};
use tokio::time::Instant;

use super::{Fetched, LeaderTask};
use crate::metadata::control_plane::{ControlUnavailable, Description};
use crate::partition::call::{Call, SubmitError, own_call};

/// A write that has waited longer for a descriptor is repeated, so that its router does not measure the wait.
const MEASURED_FETCH_MAX: Duration = Duration::from_millis(20);

impl LeaderTask {
    /// Keeps a call until the descriptor of `queue` is here: its own queue or the dead-letter queue.
    pub(super) fn wait_for_descriptor(&mut self, mut call: Call, queue: QueueId) {
        call.granted = false;
        let is_target = call.command.queue != queue;
        let refetch_at = self
            .without_descriptor
            .pause_end(queue)
            .filter(|_| is_target);
        self.fetch_descriptor(queue, self.descriptor_pause(queue).max(refetch_at));
        let owner = self.owner_of(call.command.queue);
        self.without_descriptor.push(queue, owner, call);
    }

    /// Fetches the descriptor of a dead-letter queue for the timers of its sources.
    ///
    /// Every round of timers asks for that. Housekeeping forgets the pause after a fetch, so a fetch starts about once a second.
    pub(super) fn fetch_for_timers(&mut self, target: QueueId) {
        if self.without_descriptor.pause_end(target).is_none() && self.has_place_for(target) {
            self.fetch_descriptor(target, self.descriptor_pause(target));
        }
    }

    /// Requests a descriptor from the metadata leader after the end of a pause, unless a request is under way.
    /// [`Self::fetched`] gets the result.
    pub(super) fn fetch_descriptor(&mut self, queue: QueueId, pause_end: Option<Instant>) {
        if !self.without_descriptor.begin_fetch(queue) {
            return;
        }
        let control = self.view.control.clone();
        let started = Instant::now();
        self.fetches.push(Box::pin(async move {
            if let Some(until) = pause_end {
                tokio::time::sleep_until(until).await;
            }
            let description = control.describe(queue).await;
            Fetched {
                queue,
                description,
                duration: started.elapsed(),
            }
        }));
    }

    pub(super) fn fetched(&mut self, fetched: Fetched) {
        let queue = fetched.queue;
        let mut calls = self.without_descriptor.end_fetch(queue, Instant::now());
        match fetched.description {
            Ok(Description::Known(descriptor)) => {
                if fetched.duration > MEASURED_FETCH_MAX {
                    self.retry_writes(&mut calls);
                }
                self.enqueue_behind(*descriptor, calls);
            }
            Ok(Description::Forgotten) => {
                let is_only_for_own_calls =
                    !calls.is_empty() && calls.iter().all(|call| call.command.queue == queue);
                self.answer_as_gone(queue, &mut calls);
                if !is_only_for_own_calls {
                    self.enqueue_behind(Descriptor::of_a_gone_queue(queue), calls);
                }
            }
            // A tombstone would keep the queue out of this partition if the metadata recreates the queue.
            Ok(Description::Unassigned) => {
                self.answer_as_gone(queue, &mut calls);
                self.refuse_for_retry(calls);
            }
            Err(ControlUnavailable) => self.refuse_for_retry(calls),
        }
    }

    /// Proposes a descriptor, and then the calls that need it. They may be for a source of its queue.
    fn enqueue_behind(&mut self, descriptor: Descriptor, calls: Vec<Call>) {
        let queue = descriptor.id;
        let held_version = self
            .group
            .with_machine(|machine| machine.0.descriptor(queue).map(|held| held.version));
        if calls.is_empty() && held_version >= Some(descriptor.version) {
            return;
        }
        let put = own_call(self.own_command(queue, Operation::PutDescriptor(descriptor)));
        self.enqueue_with(calls.first().map_or(queue, |call| call.command.queue), put);
        for call in calls {
            self.enqueue(call);
        }
    }

    /// Responds to the calls for `queue` itself, and leaves the calls for its sources.
    fn answer_as_gone(&self, queue: QueueId, calls: &mut Vec<Call>) {
        let now_ms = self.now_ms();
        for call in calls.extract_if(.., |call| call.command.queue == queue) {
            call.answer(Reply::QueueGone, now_ms);
        }
    }

    /// Makes the routers repeat the writes that have waited for a descriptor, and leaves the other calls.
    ///
    /// A router measures only first attempts. Otherwise it would take the wait for congestion, and slow other tenants.
    fn retry_writes(&self, calls: &mut Vec<Call>) {
        self.refuse_for_retry(calls.extract_if(.., |call| is_routed_write(call)));
    }

    fn refuse_for_retry(&self, calls: impl IntoIterator<Item = Call>) {
        let leader_node = self.leadership.borrow().leader_node;
        for call in calls {
            call.refuse(SubmitError::NotLeader {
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
