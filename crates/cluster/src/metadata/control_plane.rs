//! Commands for the metadata leader, and reads that see everything committed before. They work with or
//! without a replica of the metadata here.
//!
//! The futures that other crates await are boxed, so that each is compiled only in this crate.

mod descriptors;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use hikyaku_backoff::Backoff;
use hikyaku_metadata::{
    Command, Envelope, Metadata, Reply, SetHeldTime, SetTimeOfDay, TypedCommand, encode_entry,
};
use hikyaku_proto::node as wire;
use hikyaku_queue::{Feature, FormatLevel, RequestId};
use hikyaku_raft::{DatedTime, Group, Peers, ProposeError};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::clock::{
    DAY_TOLERANCE_MS, DayReading, HEAR_VOTERS_INTERVAL, HEAR_VOTERS_LIMIT, LoggedTime, millis,
};
use crate::metadata::catalogue::Catalogue;
use crate::metadata::crowded_partitions::CrowdedPartitions;
use crate::metadata::notifier::ChangeNotifier;
use crate::metadata::queue_id_fence::QueueIdFence;
use crate::metadata::read_barriers::ReadBarriers;
use crate::ports::Entropy;
use crate::router::leader_table::{CUT_OFF_AFTER, GroupRoute};
use crate::state_machines::MetadataMachine;

pub use descriptors::Description;

/// The pauses between attempts.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(5), LAST_PAUSE);
const LAST_PAUSE: Duration = Duration::from_millis(200);

/// How long one attempt at another node may take.
const ATTEMPT_LIMIT: Duration = Duration::from_secs(5);

/// After so long without hearing a leader of the metadata, this node counts as knowing none: there may be no
/// majority, or this node was removed from the group. Longer than an election.
const LEADER_GONE_AFTER: Duration = Duration::from_secs(5);

/// How long after an election commands wait for a format level that can store their dates, and how often they check.
const DATES_LIMIT: Duration = Duration::from_secs(3);
const DATES_INTERVAL: Duration = Duration::from_millis(20);

/// How long the leader's own commands may be under way, in log time.
const OWN_BUDGET_MS: u64 = 20_000;

/// The metadata leader did not answer in time. A command may have had its effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("timed out waiting for the metadata leader")]
pub struct ControlUnavailable;

/// A command that was applied.
pub struct Executed {
    /// The reply of the state machine.
    pub reply: Reply,
    /// Its index in the metadata's log.
    pub index: u64,
}

/// Why this node did not execute a command.
pub struct NotHere {
    /// The leader, if known.
    pub leader_node: Option<u64>,
    /// Whether the command certainly had no effect.
    pub no_effect: bool,
}

/// What is known of the metadata's group.
pub type MetadataRoute = GroupRoute<Group<MetadataMachine>>;

/// This node's access to the metadata.
pub struct ControlPlane {
    node: u64,
    route: Arc<MetadataRoute>,
    peers: Peers,
    entropy: Arc<dyn Entropy>,
    catalogue: Arc<Catalogue>,
    budget: Duration,
    barriers: ReadBarriers,
    fence: QueueIdFence,
    crowded: CrowdedPartitions,
    /// Whether this node leads the metadata and its log time runs.
    serving: watch::Sender<bool>,
    notifier: ChangeNotifier,
}

impl ControlPlane {
    /// `budget` is how long a caller waits for a leader.
    pub fn new(
        node: u64,
        route: Arc<MetadataRoute>,
        peers: Peers,
        entropy: Arc<dyn Entropy>,
        catalogue: Arc<Catalogue>,
        budget: Duration,
        notifier: ChangeNotifier,
    ) -> Self {
        let serving = watch::Sender::new(false);
        Self {
            node,
            route,
            peers,
            entropy,
            catalogue,
            budget,
            barriers: ReadBarriers::default(),
            fence: QueueIdFence::default(),
            crowded: CrowdedPartitions::default(),
            serving,
            notifier,
        }
    }

    /// What is known of the metadata's group.
    pub fn route(&self) -> &Arc<MetadataRoute> {
        &self.route
    }

    /// Decides whether this node may create queues when it leads.
    pub(crate) fn fence(&self) -> &QueueIdFence {
        &self.fence
    }

    /// The partitions that get no new queues while this node leads.
    pub(super) fn crowded(&self) -> &CrowdedPartitions {
        &self.crowded
    }

    /// Reads the replica of the metadata here; `None` when there is none.
    pub fn with_metadata<R>(&self, read: impl FnOnce(&Metadata) -> R) -> Option<R> {
        let group = self.route.replica()?;
        Some(group.with_machine(|machine| read(&machine.0)))
    }

    /// After a stop or a pause of the whole cluster, waits a little for the clocks of the other voters.
    pub async fn hear_voters(&self) {
        let Some(group) = self.route.replica() else {
            return;
        };
        let others = group.voters().len().saturating_sub(1);
        let deadline = Instant::now() + HEAR_VOTERS_LIMIT;
        while !self.route.clock().is_ready_to_lead(others) && Instant::now() < deadline {
            tokio::time::sleep(HEAR_VOTERS_INTERVAL).await;
        }
    }

    /// Begins to lead the log time of the metadata in `term`, or stops leading it.
    pub fn set_serving(&self, term: Option<u64>) {
        let serving = term.is_some();
        if serving {
            // A recovery can make a diverged replica the leader before the volume monitor notices.
            self.route.set_diverged(false);
            if let Some(outage) = self.route.clock().long_outage() {
                tracing::warn!(
                    outage_seconds = outage.as_secs(),
                    "the clocks show a long outage: long delays and histories age by that time once it is accepted, so correct wrong clocks now; \
                     if the volumes are older images, later messages and revocations are lost: restart consumers (docs/recovery.md)"
                );
            }
        }
        match term.and_then(|term| self.with_metadata(|metadata| logged_time(metadata, term))) {
            Some(logged) => self.route.clock().lead(logged),
            None => self.route.clock().follow(),
        }
        self.serving.send_replace(serving);
        self.notifier.notify();
    }

    /// Follows whether this node leads the metadata.
    pub(crate) fn watch_serving(&self) -> watch::Receiver<bool> {
        self.serving.subscribe()
    }

    /// Log time of the metadata as this node knows it, in milliseconds.
    pub fn now_ms(&self) -> Option<u64> {
        self.route.now_ms()
    }

    /// The time of day at `time_ms`, a log time of the metadata, in ms since the epoch.
    pub fn time_of_day_ms(&self, time_ms: u64) -> u64 {
        self.route.clock().time_of_day_ms(time_ms)
    }

    /// How long ago this node last heard from the metadata's leader: zero when it leads them itself, `None`
    /// when it has heard none since its start or has no copy of them yet.
    pub fn heard(&self) -> Option<Duration> {
        let synced = *self.catalogue.watch_synced().borrow() > 0;
        self.route.clock().leader_age().filter(|_| synced)
    }

    /// The term and the log time, if this node leads the metadata and answers for them.
    pub fn leads(&self) -> Option<(u64, u64)> {
        let serves = *self.serving.borrow() && !self.is_cut_off();
        let now_ms = self.route.now_ms().filter(|_| serves)?;
        Some((self.route.leader().term, now_ms))
    }

    /// Whether a leader of the metadata is known and was heard lately.
    pub fn has_leader(&self) -> bool {
        let is_heard = self.route.now_ms().is_some() && self.hears_leader();
        is_heard && self.route.leader().node.is_some() && !self.is_cut_off()
    }

    /// Whether the metadata had a leader within `period`, even if none is known now.
    pub fn had_leader_within(&self, period: Duration) -> bool {
        let age = self.route.clock().leader_age();
        age.is_some_and(|age| age <= period) && !self.is_cut_off()
    }

    /// Whether this node leads the metadata, or heard their leader lately.
    pub fn hears_leader(&self) -> bool {
        let age = self.route.clock().leader_age();
        age.is_some_and(|age| age <= LEADER_GONE_AFTER)
    }

    /// Whether this node leads the metadata and has heard from no majority lately.
    fn is_cut_off(&self) -> bool {
        let group = self.route.replica();
        // After a resignation, the core counts itself as the leader until its disk returns.
        group.is_some_and(|group| {
            group.leadership().leader_node.is_some() && group.is_cut_off(CUT_OFF_AFTER)
        })
    }

    /// Runs a command at the leader, wherever that is. Returns when this node's copy shows its effect.
    pub async fn execute<C: TypedCommand>(
        &self,
        command: C,
    ) -> Result<C::Reply, ControlUnavailable> {
        let reply = self.execute_untyped(command.into()).await?;
        C::extract(reply).ok_or_else(|| {
            tracing::error!(?reply, "the metadata response does not match the command");
            ControlUnavailable
        })
    }

    fn execute_untyped(
        &self,
        command: Command,
    ) -> BoxFuture<'_, Result<Reply, ControlUnavailable>> {
        Box::pin(async move {
            let deadline = Instant::now() + self.budget;
            let request_id = RequestId(self.entropy.draw_u128());
            let mut envelope = None;
            let mut backoff = BACKOFF;
            loop {
                // `not_after` is in log time and never changes, so the log time must be known first.
                if envelope.is_none() {
                    let budget_ms = millis(self.budget);
                    envelope = self.route.now_ms().map(|now_ms| Envelope {
                        request_id,
                        not_after: now_ms + budget_ms,
                        command: command.clone(),
                    });
                }
                if let Some(envelope) = &envelope
                    && let Some(executed) = self.attempt(envelope, deadline).await
                {
                    if executed.reply == Reply::Late {
                        return Err(ControlUnavailable);
                    }
                    self.wait_synced(executed.index, deadline).await?;
                    return Ok(executed.reply);
                }
                let pause = backoff.next_pause();
                if Instant::now() + pause >= deadline {
                    return Err(ControlUnavailable);
                }
                self.wait_for_change(pause).await;
            }
        })
    }

    async fn attempt(&self, envelope: &Envelope, deadline: Instant) -> Option<Executed> {
        let leader = self.route.leader().node?;
        if leader == self.node {
            // A leader whose disk hangs does not learn the outcome of its last entries.
            let executed = tokio::time::timeout_at(deadline, self.execute_here(envelope));
            return self
                .route
                .unless_replaced(leader, executed)
                .await?
                .ok()?
                .ok();
        }
        let limit = ATTEMPT_LIMIT.min(deadline.saturating_duration_since(Instant::now()));
        let request = wire::ControlRequest {
            command: envelope.encode().into(),
            known_formats: FormatLevel::LATEST.0,
            budget_ms: millis(limit),
        };
        let response = self.peers.control(leader, request, limit);
        match self.route.unless_replaced(leader, response).await? {
            Ok(response) => match response.result? {
                wire::control_response::Result::Answer(answer) => {
                    let reply = Reply::decode(&answer.reply);
                    let reply =
                        reply.inspect_err(|error| tracing::error!(%error, "failed to decode a response from the metadata leader"));
                    Some(Executed {
                        reply: reply.ok()?,
                        index: answer.index,
                    })
                }
                wire::control_response::Result::Retry(_) => None,
            },
            Err(error) => {
                tracing::debug!(leader, %error, "request to the metadata leader failed");
                None
            }
        }
    }

    /// Whether a date written now would be wrong, and will soon be right. At the first format level, dates are log
    /// time, which keeps the error of the clock at bootstrap. A new leader raises the level once all members respond.
    fn awaits_correct_dates(&self) -> bool {
        let clock = self.route.clock();
        clock.leading_for().is_some_and(|it| it < DATES_LIMIT)
            && clock.day_offset_ms().unsigned_abs() > DAY_TOLERANCE_MS
            && self.with_metadata(|it| it.formats().supports(Feature::WallClockTime)) == Some(false)
    }

    /// Runs a command on this node, if it leads the metadata.
    pub async fn execute_here(&self, envelope: &Envelope) -> Result<Executed, NotHere> {
        while envelope.command.writes_date() && self.awaits_correct_dates() {
            tokio::time::sleep(DATES_INTERVAL).await;
        }
        if self.with_metadata(|it| self.fence.holds_back(it, &envelope.command)) == Some(true) {
            return Err(self.elsewhere());
        }
        let level = self.with_metadata(|it| it.formats());
        let level = level.ok_or_else(|| self.elsewhere())?;
        let command = self.crowded.steer(envelope.command.clone(), level);
        self.propose(vec![Envelope {
            command,
            ..*envelope
        }])
        .await
    }

    /// Executes a command if this node leads the metadata, and returns whether it was applied.
    pub(crate) async fn execute_as_leader(&self, command: Command) -> bool {
        let Some(now_ms) = self.now_ms() else {
            return false;
        };
        let envelope = Envelope {
            request_id: RequestId(self.entropy.draw_u128()),
            not_after: now_ms + OWN_BUDGET_MS,
            command,
        };
        self.execute_here(&envelope).await.is_ok()
    }

    /// Writes an entry if this node leads the metadata, and the log lacks the jump or outage that it holds.
    pub(crate) async fn log_held_time(&self) {
        if self.leads().is_none() {
            return;
        }
        let reading = self.route.clock().day_reading();
        let change = self.with_metadata(|metadata| changed_hold(metadata, reading));
        if change.flatten().is_some() {
            self.execute_as_leader(Command::Housekeep).await;
        }
    }

    /// Runs the commands of the bootstrap or of the reconciler as one entry, if this node leads the metadata.
    pub(crate) async fn execute_unfenced(
        &self,
        commands: Vec<Command>,
    ) -> Result<Executed, NotHere> {
        let now_ms = self.now_ms().ok_or_else(|| self.elsewhere())?;
        let envelopes = commands.into_iter().map(|command| Envelope {
            request_id: RequestId(self.entropy.draw_u128()),
            not_after: now_ms + millis(self.budget),
            command,
        });
        self.propose(envelopes.collect()).await
    }

    /// Applies at least one command as one entry, and returns the reply to the last.
    async fn propose(&self, envelopes: Vec<Envelope>) -> Result<Executed, NotHere> {
        let (Some((_, now_ms)), Some(group)) = (self.leads(), self.route.replica()) else {
            return Err(self.elsewhere());
        };
        let reading = self.route.clock().day_reading();
        let time_changes = group.with_machine(|machine| {
            [
                changed_day(&machine.0, reading.offset_ms).map(Command::SetTimeOfDay),
                changed_hold(&machine.0, reading).map(Command::SetHeldTime),
            ]
        });
        let time_changes = time_changes.map(|change| {
            change.map(|command| Envelope {
                command,
                ..envelopes[0]
            })
        });
        let envelopes: Vec<Envelope> = time_changes
            .into_iter()
            .flatten()
            .chain(envelopes)
            .collect();
        let head = encode_entry(now_ms, &envelopes);
        let submitted = group
            .submit(head.into(), Vec::new())
            .await
            .map_err(not_here)?;
        let mut applied = submitted.await.map_err(not_here)?;
        let outcome = applied.reply.pop().expect("each command has an answer");
        Ok(Executed {
            reply: outcome.reply,
            index: applied.index,
        })
    }

    /// Returns when this node's copy shows everything that was committed at the time of the call.
    pub fn barrier(&self) -> BoxFuture<'_, Result<(), ControlUnavailable>> {
        Box::pin(async move {
            let began_at = Instant::now();
            let deadline = began_at + self.budget;
            let index = self.committed_index(deadline).await?;
            self.wait_synced(index, deadline).await?;
            self.catalogue.note_barrier(began_at);
            Ok(())
        })
    }

    /// A log index at or above everything that was committed at the time of the call.
    pub(super) async fn committed_index(
        &self,
        deadline: Instant,
    ) -> Result<u64, ControlUnavailable> {
        let mut backoff = BACKOFF;
        loop {
            let round = self.barriers.join(self.ask_committed());
            if let Ok(Some(index)) = tokio::time::timeout_at(deadline, round).await {
                return Ok(index);
            }
            let pause = backoff.next_pause();
            if Instant::now() + pause >= deadline {
                return Err(ControlUnavailable);
            }
            self.wait_for_change(pause).await;
        }
    }

    /// Asks the leader once for the committed index.
    fn ask_committed(&self) -> BoxFuture<'static, Option<u64>> {
        let (node, route, peers) = (self.node, Arc::clone(&self.route), self.peers.clone());
        Box::pin(async move {
            let leader = route.leader().node?;
            if leader == node {
                let group = route.replica()?;
                let barrier = tokio::time::timeout(ATTEMPT_LIMIT, group.read_barrier());
                let barrier = route.unless_replaced(leader, barrier).await?;
                return Some(barrier.ok()?.ok()?.index);
            }
            let request = wire::BarrierRequest {
                budget_ms: millis(ATTEMPT_LIMIT),
            };
            let answer = peers.barrier(leader, request, ATTEMPT_LIMIT);
            let answer = route.unless_replaced(leader, answer).await?;
            match answer.ok()?.result? {
                wire::barrier_response::Result::Index(index) => Some(index),
                wire::barrier_response::Result::Retry(_) => None,
            }
        })
    }

    /// The committed index, if this node leads the metadata.
    pub async fn barrier_here(&self) -> Result<u64, NotHere> {
        let group = self.route.replica().ok_or_else(|| self.elsewhere())?;
        let barrier = group.read_barrier().await.map_err(not_here)?;
        Ok(barrier.index)
    }

    fn elsewhere(&self) -> NotHere {
        NotHere {
            leader_node: self.route.leader().node,
            no_effect: true,
        }
    }

    pub(super) async fn wait_synced(
        &self,
        index: u64,
        deadline: Instant,
    ) -> Result<(), ControlUnavailable> {
        let mut synced = self.catalogue.watch_synced();
        let reached = synced.wait_for(|synced| *synced >= index);
        match tokio::time::timeout_at(deadline, reached).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) | Err(_) => Err(ControlUnavailable),
        }
    }

    async fn wait_for_change(&self, pause: Duration) {
        let mut changes = self.route.watch();
        // The caller checks again in both cases.
        tokio::time::timeout(pause, changes.changed()).await.ok();
    }
}

fn logged_time(metadata: &Metadata, term: u64) -> LoggedTime {
    let level = metadata.formats();
    let mut applied = DatedTime {
        time_ms: metadata.now(),
        day_ms: 0,
    };
    if level.supports(Feature::HeldOutages) {
        applied.day_ms = applied
            .time_ms
            .saturating_add_signed(metadata.day_offset_ms());
    }
    LoggedTime {
        applied,
        held: metadata.held_time(),
        level,
        term,
    }
}

/// The time of day that the metadata must learn before they date something; `None` while they know it, or
/// while some member could not read the command.
fn changed_day(metadata: &Metadata, offset_ms: i64) -> Option<SetTimeOfDay> {
    let understood = metadata.formats().supports(Feature::WallClockTime);
    let changed = metadata.day_offset_ms().abs_diff(offset_ms) > DAY_TOLERANCE_MS;
    (understood && changed).then_some(SetTimeOfDay { offset_ms })
}

/// The same for a held jump or outage.
fn changed_hold(metadata: &Metadata, reading: DayReading) -> Option<SetHeldTime> {
    let understood = metadata.formats().supports(Feature::EffectiveTime);
    (understood && reading.differs_from(metadata.held_time()))
        .then_some(SetHeldTime { held: reading.held })
}

fn not_here(error: ProposeError) -> NotHere {
    match error {
        ProposeError::NotLeader { leader_node } => NotHere {
            leader_node,
            no_effect: true,
        },
        ProposeError::Unknown { leader_node } => NotHere {
            leader_node,
            no_effect: false,
        },
    }
}
