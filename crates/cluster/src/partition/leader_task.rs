//! The task that serves a partition where it is led. See `partition/mod.rs`.

mod admission;
mod answers;
mod byte_limits;
mod deleted_queues;
mod descriptor_fetches;
mod descriptor_pauses;
mod entry_time;
mod forced;
mod growth;
mod length_limits;
mod memory;
mod observations;
mod proposing;
mod slow_disk;
mod throttling;
mod timers;
mod transfer_pauses;
mod turn_asks;
mod turns;
mod waking;

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use hikyaku_metadata::TenantId;
use hikyaku_queue::{Command, Operation, Outcome, PartitionId, QueueId, RequestId};
use hikyaku_raft::{Applied, Group, Leadership, ProposeError, RaftNode, until_tick};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use super::call::{Call, SubmitError, own_call};
use super::cancelled_receives::CancelledReceives;
use super::descriptor_waits::DescriptorWaits;
use super::growth_limit::GrowthLimit;
use super::handle::PartitionHandle;
use super::holders::Holders;
use super::long_polls::LongPolls;
use super::message_rates::RateCounter;
use super::pacing::Pacing;
use super::pending_deliveries::PendingDeliveries;
use super::proposal::Proposal;
use super::receive_throttle::ReceiveThrottles;
use super::return_path::ToLeader;
use super::timer_rounds::TimerRounds;
use super::unconfirmed_deliveries::ReturnPath;
use super::waiting_calls::WaitingCalls;
use crate::clock::{HEAR_VOTERS_INTERVAL, HEAR_VOTERS_LIMIT, LogClock};
use crate::consumption::Outcomes;
use crate::limits::memory_budget::MemoryShare;
use crate::load::{WorkMeter, work_of};
use crate::metadata::cluster_view::ClusterView;
use crate::metadata::control_plane::{ControlUnavailable, Description};
use crate::metadata::notifier::ChangeNotifier;
use crate::router::leader_table::GroupRoute;
use crate::state_machines::PartitionMachine;

/// Calls taken from the channel at once.
const CALLS_AT_ONCE: usize = 1_024;

/// How often housekeeping is considered. An idle task wakes up as often.
const HOUSEKEEPING_INTERVAL: Duration = Duration::from_secs(1);

/// How often a group gets an entry while one of its disks is short of space.
const SPACE_ENTRY_INTERVAL: Duration = Duration::from_secs(5);

/// How often the leader looks for the remains of deleted queues.
const SWEEP_INTERVAL: Duration = Duration::from_mins(1);

/// How long commands of the leader itself may be under way, in log time.
const OWN_BUDGET_MS: u64 = 20_000;

/// The state from which a partition gets no new queues, in bytes: every checkpoint and snapshot encodes all of it.
const CROWDED_STATE_BYTES: usize = 64 << 20;

/// Limits of one hosted partition, and of the probes sent to partitions.
#[derive(Clone, Copy, Debug)]
pub struct PartitionLimits {
    /// Calls that may wait for the leader's task; 7/8 of them for one tenant.
    pub calls: usize,
    /// Long polls that may wait at once; 7/8 of them for one tenant. Further ones are throttled.
    pub parked_polls: usize,
    /// The probes that this process keeps at all leaders together.
    pub probes: usize,
}

impl Default for PartitionLimits {
    fn default() -> Self {
        Self {
            calls: 16_384,
            parked_polls: 100_000,
            probes: 16_384,
        }
    }
}

/// The result of a request for a queue's descriptor.
struct Fetched {
    queue: QueueId,
    description: Result<Description, ControlUnavailable>,
    /// How long the request took, including a pause of the queue's owner (`descriptor_pauses.rs`).
    duration: Duration,
}

/// The state of the task. [`LeaderTask::new`] makes it.
pub struct LeaderTask {
    partition: PartitionId,
    group: Group<PartitionMachine>,
    raft: Arc<RaftNode>,
    clock: Arc<LogClock>,
    limits: PartitionLimits,
    memory: MemoryShare,
    view: Arc<ClusterView>,
    notifier: ChangeNotifier,
    return_path: Arc<dyn ReturnPath>,
    calls: mpsc::Receiver<Call>,
    leadership: watch::Receiver<Leadership>,
    serving: bool,
    /// Whether no majority was heard lately, as of the last housekeeping or receive.
    is_cut_off: bool,
    term: u64,
    /// Set while this replica leads and does not know the log time yet. It serves from this moment at the
    /// latest.
    lead_by: Option<Instant>,
    waiting: WaitingCalls,
    /// Until when waiting deletes linger.
    linger_until: Option<Instant>,
    pacing: Pacing,
    proposals: FuturesUnordered<Proposal>,
    fetches: FuturesUnordered<BoxFuture<'static, Fetched>>,
    without_descriptor: DescriptorWaits,
    long_polls: LongPolls,
    cancelled: CancelledReceives,
    pending_deliveries: PendingDeliveries,
    holders: Arc<Holders>,
    leading_since_ms: Arc<AtomicU64>,
    work: WorkMeter,
    message_rates: RateCounter,
    /// What was counted since the last housekeeping.
    outcomes: BTreeMap<QueueId, Outcomes>,
    crowded: Arc<AtomicBool>,
    timers: TimerRounds,
    last_housekeeping: Instant,
    housekeeping_at: Instant,
    /// When memory is reported ahead of the next housekeeping.
    memory_report_at: Option<Instant>,
    throttles: ReceiveThrottles,
    growth: GrowthLimit,
    /// When a group with a disk short of space gets its next entry.
    space_entry_at: Instant,
    /// When the remains of deleted queues are next looked for.
    sweep_at: Instant,
    /// Queues for which [`Self::advance_if_behind`] has a command under way. Housekeeping forgets those that failed.
    advancing: BTreeSet<QueueId>,
    turn_asks: turn_asks::TurnAsks,
    descriptor_pauses: BTreeMap<TenantId, Instant>,
}

/// What the task needs of its node.
#[derive(Clone)]
pub struct LeaderTaskParts {
    /// The partition's number.
    pub partition: PartitionId,
    /// Its Raft group.
    pub group: Group<PartitionMachine>,
    /// The replicas of the node, asked for space on the disk.
    pub raft: Arc<RaftNode>,
    /// The partition's log time.
    pub clock: Arc<LogClock>,
    /// The limits.
    pub limits: PartitionLimits,
    /// What the tasks of the node share.
    pub view: Arc<ClusterView>,
    /// Wakes the watches of other nodes, whose responses carry the log time of a new leader.
    pub notifier: ChangeNotifier,
}

impl LeaderTask {
    /// Prepares the task, and gives the partition's route a handle to it.
    pub fn new(parts: LeaderTaskParts, route: &GroupRoute<PartitionHandle>) -> Self {
        let (sender, calls) = mpsc::channel(parts.limits.calls);
        let return_path = Arc::new(ToLeader {
            calls: sender.downgrade(),
            view: Arc::clone(&parts.view),
            clock: Arc::clone(&parts.clock),
        });
        let message_rates = RateCounter::default();
        let work = WorkMeter::default();
        let holders = Arc::new(Holders::default());
        let (crowded, leading_since_ms) = (Arc::default(), Arc::default());
        let handle = PartitionHandle {
            group_scan: Arc::default(),
            partition: parts.partition,
            calls: sender,
            group: parts.group.clone(),
            clock: Arc::clone(&parts.clock),
            message_rates: message_rates.latest(),
            recent_work: work.recent(),
            holders: Arc::clone(&holders),
            leading_since_ms: Arc::clone(&leading_since_ms),
            consumption: Arc::clone(&parts.view.consumption),
            crowded: Arc::clone(&crowded),
        };
        route.set_replica(Some(handle));
        Self {
            partition: parts.partition,
            leadership: parts.group.watch_leadership(),
            group: parts.group,
            raft: parts.raft,
            clock: parts.clock,
            limits: parts.limits,
            memory: parts.view.memory.share(),
            view: parts.view,
            notifier: parts.notifier,
            return_path,
            calls,
            serving: false,
            is_cut_off: false,
            term: 0,
            lead_by: None,
            waiting: WaitingCalls::default(),
            linger_until: None,
            pacing: Pacing::default(),
            proposals: FuturesUnordered::new(),
            fetches: FuturesUnordered::new(),
            without_descriptor: DescriptorWaits::default(),
            long_polls: LongPolls::default(),
            cancelled: CancelledReceives::default(),
            pending_deliveries: PendingDeliveries::default(),
            holders,
            leading_since_ms,
            work,
            message_rates,
            outcomes: BTreeMap::new(),
            crowded,
            timers: TimerRounds::default(),
            last_housekeeping: Instant::now(),
            housekeeping_at: Instant::now() + HOUSEKEEPING_INTERVAL,
            memory_report_at: None,
            throttles: ReceiveThrottles::default(),
            growth: GrowthLimit::default(),
            space_entry_at: Instant::now(),
            sweep_at: Instant::now() + SWEEP_INTERVAL,
            advancing: BTreeSet::new(),
            turn_asks: turn_asks::TurnAsks::default(),
            descriptor_pauses: BTreeMap::new(),
        }
    }

    /// Serves the partition until it is dropped or the replica is closed.
    pub async fn run(mut self) {
        let mut arrived = Vec::with_capacity(CALLS_AT_ONCE);
        self.report_memory();
        self.observe_leadership();
        let mut timer = pin!(tokio::time::sleep_until(self.housekeeping_at));
        loop {
            let wake_at = self.wake_at();
            if timer.deadline() != wake_at {
                timer.as_mut().reset(wake_at);
            }
            // Every branch only takes something out of a queue that this task owns, so a branch that is
            // dropped loses nothing.
            tokio::select! {
                count = self.calls.recv_many(&mut arrived, CALLS_AT_ONCE), if self.free_places() > 0 => {
                    if count == 0 {
                        break;
                    }
                    self.finish_applied();
                    for call in arrived.drain(..) {
                        self.admit(call);
                    }
                }
                Some((result, calls)) = self.proposals.next() => self.finish(result, calls),
                Some(fetched) = self.fetches.next() => self.fetched(fetched),
                Some(queue) = self.turn_asks.in_progress.next() => self.asked_for_turn(queue),
                changed = self.leadership.changed() => {
                    if changed.is_err() {
                        break;
                    }
                    self.observe_leadership();
                }
                () = &mut timer => self.on_timer(),
            }
            self.try_to_lead();
            if self.serving {
                self.propose().await;
            } else {
                // Answers, fetched descriptors and late grants may have queued calls. Those belong to the
                // leader now.
                let leader_node = self.leadership.borrow().leader_node;
                self.refuse_waiting(leader_node);
            }
        }
    }

    fn observe_leadership(&mut self) {
        let now = *self.leadership.borrow_and_update();
        // With a new term of its own, this node has lost leadership and won it again: another leader may have
        // been in between.
        let still_leads = self.serving && now.serving && now.term == self.term;
        if self.serving && !still_leads {
            self.clock.follow();
            self.serving = false;
            self.refuse_waiting(now.leader_node);
            self.message_rates.clear();
            self.work.clear();
            tracing::info!(
                partition = self.partition.0,
                term = now.term,
                "lost leadership"
            );
        }
        self.term = now.term;
        self.lead_by = (now.serving && !self.serving).then(|| Instant::now() + HEAR_VOTERS_LIMIT);
        self.try_to_lead();
    }

    /// Begins to serve once the log time is known: at once when this replica has heard one, and after a stop
    /// or a pause of the whole cluster when the other voters' clocks are known or do not answer.
    fn try_to_lead(&mut self) {
        let Some(lead_by) = self.lead_by else {
            return;
        };
        let others = self.group.voters().len().saturating_sub(1);
        if self.clock.is_ready_to_lead(others) || Instant::now() >= lead_by {
            self.lead_clock();
            self.holders.forget_deliveries();
            self.leading_since_ms
                .store(self.now_ms(), Ordering::Relaxed);
            self.lead_by = None;
            self.serving = true;
            self.notifier.notify();
            self.view.wakeups.elected.notify_one();
            self.wake_relay_if_needed();
            tracing::info!(
                partition = self.partition.0,
                term = self.term,
                "became leader"
            );
        }
    }

    /// Covers the items and replays of entries whose outcome this task did not see.
    fn wake_relay_if_needed(&self) {
        let (has_items, is_replaying) = self
            .group
            .with_machine(|machine| (!machine.0.outboxes().is_empty(), machine.0.is_replaying()));
        if self.serving && has_items {
            self.view.wakeups.outboxes(self.partition).notify_one();
        }
        if self.serving && is_replaying {
            self.view.wakeups.replays.notify_one();
        }
    }

    /// How many more calls may be taken in. At zero they fill the channel, and callers are told of the
    /// overload.
    fn free_places(&self) -> usize {
        let held = self.waiting.len() + self.without_descriptor.len();
        self.limits.calls.saturating_sub(held)
    }

    /// Refers all waiting calls to the leader. Entries under way are answered when their outcome is known.
    fn refuse_waiting(&mut self, leader_node: Option<u64>) {
        let calls = self
            .waiting
            .drain()
            .chain(self.long_polls.drain())
            .chain(self.without_descriptor.drain());
        for call in calls {
            call.refuse(SubmitError::NotLeader {
                leader_node,
                no_effect: true,
            });
        }
    }

    /// Follows up the entries that the machine has applied, so that new calls see their deliveries as pending.
    fn finish_applied(&mut self) {
        while let Some(Some((result, calls))) = self.proposals.next().now_or_never() {
            self.finish(result, calls);
        }
    }

    fn finish(&mut self, result: Result<Applied<Vec<Outcome>>, ProposeError>, calls: Vec<Call>) {
        let waiting = self.waiting.len();
        let now = Instant::now();
        self.pacing.completed(calls.len(), waiting, now);
        let latency = self.work.entry_completed(now);
        let applied = match result {
            Ok(applied) => applied,
            Err(error) => return self.failed(&error, calls),
        };
        assert!(
            applied.reply.len() == calls.len(),
            "every command of an entry is answered"
        );
        let (now_ms, state_bytes) = self.group.with_machine(|machine| {
            let machine = &machine.0;
            self.timers.next_ms = machine.next_timer(machine.day_offset_ms(u64::MAX));
            (machine.now(), machine.state_bytes())
        });
        self.report_applied_memory(state_bytes);
        for (call, outcome) in calls.into_iter().zip(applied.reply) {
            let work = work_of(&call.command.operation, &call.bodies, &outcome.reply);
            self.work.count(call.command.queue, work, latency);
            self.observe(call.command.queue, &outcome.effects);
            self.answer(call, outcome.reply, now_ms);
            self.follow_up(outcome.effects);
        }
    }

    fn failed(&mut self, error: &ProposeError, calls: Vec<Call>) {
        let (leader_node, no_effect) = match *error {
            ProposeError::NotLeader { leader_node } => (leader_node, true),
            ProposeError::Unknown { leader_node } => (leader_node, false),
        };
        for call in calls {
            if call.granted {
                self.long_polls.granted(call.command.queue, false);
            }
            call.refuse(SubmitError::NotLeader {
                leader_node,
                no_effect,
            });
        }
    }

    fn own_command(&self, queue: QueueId, operation: Operation) -> Command {
        Command {
            request_id: RequestId(self.view.entropy.draw_u128()),
            not_after: self.now_ms() + OWN_BUDGET_MS,
            queue,
            descriptor_version: 0,
            operation,
        }
    }

    fn wake_at(&self) -> Instant {
        let deadline = self.long_polls.next_deadline();
        let deadline = deadline
            .map(|at| Instant::now() + Duration::from_millis(at.saturating_sub(self.now_ms())));
        let lead = self
            .lead_by
            .map(|lead_by| lead_by.min(Instant::now() + HEAR_VOTERS_INTERVAL));
        let wake_ups = [
            deadline,
            self.long_polls.next_expiry(),
            lead,
            self.propose_at(),
            self.memory_report_at,
            self.timers_at(),
        ];
        wake_ups
            .into_iter()
            .flatten()
            .fold(self.housekeeping_at, Instant::min)
    }

    fn on_timer(&mut self) {
        let now = Instant::now();
        let now_ms = self.now_ms();
        for call in self.long_polls.take_expired(now) {
            self.answer_without_messages(call, now_ms);
        }
        for queue in self.long_polls.take_due(now_ms) {
            self.wake(queue);
            self.advance_if_behind(queue, now_ms);
            self.ask_for_turn(queue);
        }
        if now >= self.housekeeping_at || self.timers_at().is_some_and(|at| at <= Instant::now()) {
            self.run_timers(now);
        }
        if now >= self.housekeeping_at || self.memory_report_at.is_some_and(|at| now >= at) {
            self.report_memory();
        }
        if now >= self.housekeeping_at {
            let since = now - std::mem::replace(&mut self.last_housekeeping, now);
            self.housekeeping_at = now + until_tick(HOUSEKEEPING_INTERVAL);
            self.long_polls.remove_abandoned();
            self.forget_ended_shortages();
            self.recount_growth();
            self.check_cut_off();
            self.advancing.clear();
            self.ask_for_awaited_turns();
            self.wake_relay_if_needed();
            self.report_due_ticks();
            self.pending_deliveries.prune(now);
            self.without_descriptor.forget_pauses(now);
            self.work.close_period(since);
            let traffic = self.message_rates.current_traffic();
            self.view.consumption.traffic.add(traffic);
            self.message_rates.close_period(since);
            self.report_outcomes();
            self.sweep_deleted_queues(now);
            let (due, state_bytes) = self.group.with_machine(|machine| {
                (machine.0.housekeeping_due(now_ms), machine.0.state_bytes())
            });
            let is_crowded =
                self.message_rates.latest().is_busy() || state_bytes > CROWDED_STATE_BYTES;
            self.crowded.store(is_crowded, Ordering::Relaxed);
            if self.serving
                && (due
                    || self.has_unlogged_jump()
                    || self.has_unlogged_level()
                    || self.is_space_entry_due(now))
            {
                let command = self.own_command(QueueId(0), Operation::Housekeep);
                self.enqueue(own_call(command));
            }
        }
    }

    /// What was deleted is freed by the second checkpoint after it, and a checkpoint needs new entries. On a
    /// full disk there may be none, since sends are refused and the queues are empty.
    fn is_space_entry_due(&mut self, now: Instant) -> bool {
        let due = self.group.is_short_of_space() && now >= self.space_entry_at;
        if due {
            self.space_entry_at = now + SPACE_ENTRY_INTERVAL;
        }
        due
    }

    fn now_ms(&self) -> u64 {
        self.clock.now_ms().unwrap_or(0)
    }
}

impl Drop for LeaderTask {
    fn drop(&mut self) {
        // A successor takes over as after an election.
        self.clock.follow();
        // After a panic, its state may be inconsistent. Callers then learn that the outcome is unknown.
        if !std::thread::panicking() {
            self.refuse_waiting(None);
        }
    }
}
