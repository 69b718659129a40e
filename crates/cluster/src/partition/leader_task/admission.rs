//! Decides about each call that arrives: refused, proposed, parked or answered at once.

use hikyaku_metadata::TenantId;
use hikyaku_queue::{
    FormatLevel, Operation, QueueId, QueueKind, Reply, SendMessage, TurnCommand, batch_weight,
};
use tokio::time::Instant;

use super::LeaderTask;
use super::byte_limits::{has_room, mean_bytes};
use super::slow_disk::DISK_BUSY;
use crate::limits::refusals::Shortage;
use crate::partition::batch::{DELIVERED_MAX, long_delays};
use crate::partition::call::{Call, SubmitError};
use crate::partition::waiting_calls::is_within_share;
use crate::router::leader_table::CUT_OFF_AFTER;
use crate::state_machines::PartitionMachine;

/// A queue with fewer messages in a partition takes deliveries even when memory is short.
pub(super) const SHORT_QUEUE_MESSAGES: u64 = 1_000;

/// A long delay is rejected while the time of day may be further off, because it could end that much too late.
const DELAY_ERROR_MAX_MS: u64 = 2 * 60 * 60 * 1_000;

/// No majority of the nodes is reachable, or agrees on the time. The router retries after it, until its time is over.
const NO_MAJORITY: SubmitError = SubmitError::NotLeader {
    leader_node: None,
    no_effect: true,
};

impl LeaderTask {
    pub(super) fn admit(&mut self, mut call: Call) {
        if !self.serving {
            let leader_node = self.leadership.borrow().leader_node;
            call.refuse(SubmitError::NotLeader {
                leader_node,
                no_effect: true,
            });
            return;
        }
        if self.must_wait(&mut call) && !self.has_answer(&call) {
            return call.refuse(NO_MAJORITY);
        }
        if let Operation::ReturnUnread {
            receive,
            deliveries,
        }
        | Operation::UndoReceive {
            receive,
            deliveries,
        } = &call.command.operation
        {
            // A leader's own returns name their deliveries. They end one attempt, and the router may await another.
            if deliveries.is_empty() {
                self.cancelled.note(*receive);
            }
        } else if !self.has_place_for(call.command.queue) {
            return call.refuse(SubmitError::Overloaded);
        }
        // A retry of a send that was applied gets its answer even without space for new messages.
        if call.command.message_count() > 0
            && let Some(shortage) = self.shortage(&call)
            && !self.has_answer(&call)
        {
            // A relay repeats all parts of a batch until each of their partitions has accepted its part in the same attempt.
            let is_taken = |machine: &PartitionMachine| machine.0.has_taken_delivery(&call.command);
            if self.group.with_machine(is_taken) {
                return call.answer(Reply::Delivered { inserted: 0 }, self.now_ms());
            }
            return self.refuse_send(call, shortage);
        }
        if let Some(shortage) = self.shortage_for_move(&call) {
            return call.refuse(shortage.into());
        }
        if !call.bodies.is_empty() && self.raft.is_backlogged() {
            return call.refuse(DISK_BUSY);
        }
        self.note_consumer(&call);
        self.mark_short_receivers(&mut call.command.operation);
        self.mark_full_queues(&mut call);
        match call.command.operation {
            Operation::ReadStatistics { after } => {
                let topic = call.command.queue;
                let page = self
                    .group
                    .with_machine(|machine| machine.0.outboxes().statistics_page(topic, after));
                call.answer(Reply::Statistics(page), self.now_ms());
            }
            Operation::QueryHandover(ref query) => {
                let now_ms = self.now_ms();
                match self
                    .group
                    .with_machine(|machine| machine.0.query_handover(&call.command, query, now_ms))
                {
                    Some(reply) => call.answer(reply, now_ms),
                    // The slice gets its descriptor through the log.
                    None => self.enqueue(call),
                }
            }
            Operation::MoveBack { ref mut max, .. } => {
                let queue = call.command.queue;
                if self.is_move_backlogged(queue) || self.is_move_paused(queue) {
                    *max = 0;
                }
                self.enqueue(call);
            }
            Operation::Replay(ref step) if self.is_replay_paused(step) => {
                let reply = Reply::BacklogFull(step.id);
                call.answer(reply, self.now_ms());
            }
            Operation::ReadReplays => self.admit_read_replays(call),
            Operation::Turn(TurnCommand::Ask) => self.admit_ask(call),
            Operation::Turn(TurnCommand::Read) => self.admit_read_turn(call),
            Operation::PutDescriptor(_) if self.descriptor_pause(call.command.queue).is_some() => {
                let queue = call.command.queue;
                self.wait_for_descriptor(call, queue);
            }
            _ if call.forced => self.enqueue(call),
            Operation::Send { .. } => self.admit_send(call),
            Operation::Deliver(_) => self.admit_delivery(call),
            Operation::Receive { .. } if call.is_probe() => self.admit_probe(call),
            Operation::Receive { .. } => self.admit_receive(call),
            // The receive has handed nothing out, so nothing has to return.
            Operation::ReturnUnread { .. } | Operation::UndoReceive { .. }
                if self.proposals.is_empty()
                    && self.waiting.is_empty()
                    && !self.has_taken(&call) =>
            {
                call.answer(Reply::Returned, self.now_ms());
            }
            Operation::Delete { .. } | Operation::ChangeVisibility { .. } => {
                let operation = &mut call.command.operation;
                self.group
                    .with_machine(|machine| machine.0.invalidate_lost_handles(operation));
                self.enqueue(call);
            }
            _ => self.enqueue(call),
        }
    }

    /// Whether a call has to wait until a majority is reachable, or the time is known.
    fn must_wait(&mut self, call: &mut Call) -> bool {
        match &mut call.command.operation {
            Operation::Receive { .. } => self.is_cut_off && self.check_cut_off(),
            send @ (Operation::Send { .. } | Operation::Deliver(_)) => {
                long_delays(send).next().is_some()
                    && self.clock.day_reading().margin_ms > DELAY_ERROR_MAX_MS
            }
            _ => false,
        }
    }

    /// A leader that hears no majority rejects its long polls, since another leader may have messages for them.
    pub(super) fn check_cut_off(&mut self) -> bool {
        self.is_cut_off = self.serving && self.group.is_cut_off(CUT_OFF_AFTER);
        if self.is_cut_off {
            tracing::trace!(target: "rare_path", "leader_found_itself_cut_off");
            for poll in self.long_polls.drain() {
                poll.refuse(NO_MAJORITY);
            }
        }
        self.is_cut_off
    }

    /// The owner of a queue; [`TenantId::NONE`] if the catalogue does not have the queue.
    pub(super) fn owner_of(&self, queue: QueueId) -> TenantId {
        let record = self.view.catalogue.get(queue);
        record.map_or(TenantId::NONE, |record| record.tenant)
    }

    /// Whether the owner of a queue is within its share of the waiting calls.
    pub(super) fn has_place_for(&self, queue: QueueId) -> bool {
        let free = self.free_places();
        is_within_share(self.limits.calls - free, free)
            || is_within_share(self.places_of(self.owner_of(queue)), free)
    }

    /// How many calls of a tenant wait, for their turn or for a descriptor.
    fn places_of(&self, tenant: TenantId) -> usize {
        self.waiting.len_of(tenant) + self.without_descriptor.len_of(tenant)
    }

    /// Lets a call wait for its tenant's turn.
    pub(super) fn enqueue(&mut self, call: Call) {
        self.enqueue_with(call.command.queue, call);
    }

    /// The same, in order with the calls of `queue`.
    pub(super) fn enqueue_with(&mut self, queue: QueueId, mut call: Call) {
        // The machine's reply does not say that it was stored, and only the simulation pays for the lookup.
        if tracing::event_enabled!(target: "rare_path", tracing::Level::TRACE)
            && self.has_answer(&call)
        {
            tracing::trace!(target: "rare_path", "retry_answered_from_stored_result");
        }
        self.forget_growth_within_share(queue);
        call.weight = self.weight_of(&call);
        // The command proves the level, which its entry may have to log.
        let level = call.command.operation.required_level();
        if level > FormatLevel::FIRST {
            self.view.catalogue.formats_raised(level.0);
        }
        let owner = self.owner_of(queue);
        let weight = || self.view.catalogue.limits_of(owner).weight();
        self.waiting.push(call, queue, owner, weight);
    }

    /// A large receive counts by the messages that it is likely to find: most ask for far more.
    fn weight_of(&self, call: &Call) -> usize {
        let (queue, operation) = (call.command.queue, &call.command.operation);
        if let Operation::Deliver(deliver) = operation {
            return deliver.messages.len().div_ceil(DELIVERED_MAX).max(1);
        }
        let weight = batch_weight(operation.batch_size());
        if weight == 1 || !matches!(operation, Operation::Receive { .. }) {
            return weight;
        }
        let visible = self.candidates(queue, self.now_ms()).unwrap_or(0);
        weight.min(batch_weight(usize::try_from(visible).unwrap_or(usize::MAX)))
    }

    /// A queue without a slice has no history, so its replays are over. An older slice gets its descriptor through the log.
    fn admit_read_replays(&mut self, call: Call) {
        let (queue, version) = (call.command.queue, call.command.descriptor_version);
        let replays = self.group.with_machine(|machine| {
            let is_current = machine
                .0
                .descriptor(queue)
                .is_none_or(|it| it.version >= version);
            is_current.then(|| machine.0.replays(queue))
        });
        match replays {
            Some(replays) => call.answer(Reply::Replays(replays), self.now_ms()),
            None => self.enqueue(call),
        }
    }

    fn admit_delivery(&mut self, call: Call) {
        let rejection = self
            .group
            .with_machine(|machine| machine.0.reject_for_lack_of_room(&call.command));
        match rejection {
            Some(reply) => call.answer(reply, self.now_ms()),
            None => self.admit_send(call),
        }
    }

    /// Proposes a send, and right behind it the long polls that will get its messages: one entry brings the
    /// messages and hands them out.
    fn admit_send(&mut self, call: Call) {
        let queue = call.command.queue;
        let mut coming = match self.long_polls.has_waiting(queue) {
            true => self.visible_at_once(&call),
            false => 0,
        };
        let message_bytes = mean_bytes(&call);
        self.enqueue(call);
        while coming > 0
            && self
                .long_polls
                .next_receive(queue)
                .is_some_and(|poll| has_room(poll, coming, message_bytes))
            && let Some(poll) = self.long_polls.grant(queue)
        {
            if let Operation::Receive { max, .. } = poll.command.operation {
                coming = coming.saturating_sub(max.into());
            }
            self.enqueue(poll);
        }
    }

    /// How many messages of a send can be expected to be receivable as soon as it is applied. In a FIFO queue none
    /// can, since its message group may be locked. In a paused queue, or at a limit, there is none.
    fn visible_at_once(&self, call: &Call) -> usize {
        let queue = call.command.queue;
        self.group.with_machine(|machine| {
            let machine = &machine.0;
            let descriptor = machine
                .descriptor(queue)
                .filter(|it| it.kind == QueueKind::Standard && !it.paused.queue);
            let is_limited = machine.limits(queue).is_any();
            let is_free = |message: &&SendMessage| {
                let group = message.message_group.as_deref();
                !is_limited || machine.reached_limit(queue, group, self.now_ms()).is_none()
            };
            // Without a descriptor the send itself has to wait.
            match (&call.command.operation, descriptor.map(|it| it.delay_ms)) {
                (Operation::Send { messages }, Some(delay_ms)) => {
                    let free = messages.iter().filter(is_free);
                    free.filter(|message| message.delay_ms.unwrap_or(delay_ms) == 0)
                        .filter(|message| {
                            message.deduplication_id.is_none() || !machine.debounces(queue)
                        })
                        .count()
                }
                (Operation::Deliver(deliver), Some(0)) => {
                    let messages = deliver.messages.iter().map(|(_, message)| message);
                    let free = messages.filter(is_free);
                    free.filter(|message| {
                        message.delay_ms.is_none() && message.deduplication_id.is_none()
                    })
                    .count()
                }
                _ => 0,
            }
        })
    }

    /// What is too scarce for the messages of a call, if anything.
    fn shortage(&mut self, call: &Call) -> Option<Shortage> {
        if self.is_disk_full() {
            Some(Shortage::Disk)
        } else if self.is_out_of_memory_for(call.command.queue)
            && !self.relieves_outbox(call)
            && !self.fires_without_backlog(call)
        {
            Some(Shortage::Memory)
        } else {
            None
        }
    }

    /// Whether a call moves outbox items to a queue although memory is short. Those very items may hold the memory, and
    /// consumers can free it only through the queue. A forwarded message also needs less memory in the queue than in the outbox.
    ///
    /// The growth of the queue's owner bounds these calls. A rejected item stays in its outbox, and so holds back its source.
    fn relieves_outbox(&mut self, call: &Call) -> bool {
        let Operation::Deliver(deliver) = &call.command.operation else {
            return false;
        };
        let queue = call.command.queue;
        let is_forwarded = deliver.pasts.len() == deliver.messages.len();
        (is_forwarded || self.is_short(queue)) && self.admit_outbox_items(queue)
    }

    fn is_short(&self, queue: QueueId) -> bool {
        let counts = |machine: &PartitionMachine| machine.0.counts(queue, self.now_ms());
        self.group.with_machine(counts).is_none_or(|counts| {
            counts.visible + counts.in_flight + counts.delayed < SHORT_QUEUE_MESSAGES
        })
    }

    /// Whether a call fires ticks of a source whose earlier ticks are all delivered. It must not wait for memory either,
    /// which may be held by the very timers that it completes.
    fn fires_without_backlog(&self, call: &Call) -> bool {
        call.fires_ticks()
            && self.group.with_machine(|machine| {
                let mut flows = machine.0.waiting_bytes();
                flows.all(|(flow, _)| flow.source != call.command.queue)
            })
    }

    fn refuse_send(&self, call: Call, shortage: Shortage) {
        self.view.refusals.count(shortage);
        if shortage == Shortage::Disk {
            tracing::trace!(target: "rare_path", "send_rejected_for_full_disk");
        }
        call.refuse(shortage.into());
    }

    /// Whether the receive that is to be returned has been applied.
    pub(super) fn has_taken(&self, call: &Call) -> bool {
        let (Operation::ReturnUnread { receive, .. } | Operation::UndoReceive { receive, .. }) =
            &call.command.operation
        else {
            return false;
        };
        self.group
            .with_machine(|machine| machine.0.has_answer(*receive))
    }

    pub(super) fn has_answer(&self, call: &Call) -> bool {
        self.group
            .with_machine(|machine| machine.0.has_answer(call.command.request_id))
    }

    /// Answers when the queue has something to hand out, or is gone.
    fn admit_probe(&mut self, call: Call) {
        let now_ms = self.now_ms();
        let queue = call.command.queue;
        self.long_polls.remove_replaced(queue);
        if self.group.with_machine(|machine| machine.0.is_gone(queue)) {
            call.answer(Reply::QueueGone, now_ms);
        } else if let Some(messages) = self.candidates(queue, now_ms) {
            // A notified process sends a probe without a wait if it has no poll for the messages.
            if call.wait_until.is_none() {
                self.grant(queue, now_ms);
            }
            call.answer_probe(self.share_of_probe(queue, messages, 1), now_ms);
        } else {
            self.park_or_answer(call, now_ms);
        }
    }

    pub(super) fn is_cancelled(&self, call: &Call) -> bool {
        self.cancelled.contains(call.command.request_id)
    }

    /// Proposes a receive that may find something or has an answer already. Others wait, or are answered
    /// without a log entry.
    pub(super) fn admit_receive(&mut self, mut call: Call) {
        let now_ms = self.now_ms();
        // The response to an earlier attempt may be forgotten by now, so "no messages" could be untrue.
        if call.command.not_after < now_ms {
            return call.answer(Reply::Late, now_ms);
        }
        if self.is_cancelled(&call) {
            return call.answer_empty(now_ms);
        }
        let queue = call.command.queue;
        let repeats_only = matches!(call.command.operation, Operation::Receive { max: 0, .. });
        let (candidate, at_once) = self.group.with_machine(|machine| {
            let machine = &machine.0;
            let again = match &call.command.operation {
                Operation::Receive {
                    attempt_id: Some(attempt_id),
                    ..
                } => machine.is_repeatable(queue, attempt_id, now_ms),
                _ => false,
            };
            let at_once = again
                || machine.has_answer(call.command.request_id)
                || machine.is_gone(queue)
                || (call.wait_until.is_none()
                    && !repeats_only
                    && machine.is_over_in_flight_limit(queue, now_ms));
            let candidate = !repeats_only && machine.has_candidate(queue, now_ms);
            (candidate, at_once)
        });
        // Polls that came earlier are served first.
        let first_in_line = !self.long_polls.has_queue(queue) || call.wait_until.is_none();
        if at_once || (candidate && first_in_line) {
            if let Some(bytes) = self.higher_limit(&call, now_ms) {
                call.answer(Reply::TooLarge { bytes }, now_ms);
            } else if !at_once && let Err(error) = self.throttle_receive(&mut call) {
                call.refuse(error);
            } else {
                self.enqueue(call);
            }
            return;
        }
        self.park_or_answer(call, now_ms);
        if candidate {
            self.grant(queue, now_ms);
        }
    }

    pub(super) fn park_or_answer(&mut self, mut call: Call, now_ms: u64) {
        call.reservations.clear();
        let queue = call.command.queue;
        self.advance_if_behind(queue, now_ms);
        if self
            .group
            .with_machine(|machine| machine.0.awaits_turn(queue))
        {
            self.ask_for_turn(queue);
        }
        match call.wait_until {
            Some(until) if !self.is_cancelled(&call) && until > Instant::now() => {
                let owner = self.owner_of(queue);
                let free = self
                    .limits
                    .parked_polls
                    .saturating_sub(self.long_polls.len());
                if !is_within_share(self.long_polls.len_of(owner), free) {
                    return call.refuse(SubmitError::Overloaded);
                }
                self.long_polls.park(call, owner, until);
                self.refresh_deadline(queue, now_ms);
            }
            _ => self.answer_without_messages(call, now_ms),
        }
    }
}
