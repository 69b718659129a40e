//! Runs message move tasks, on the metadata leader: partitions move dead letters back, a few at a time and no
//! faster than each task allows.
//!
//! Only this node moves messages of a task, so its rate holds over all partitions. A step is charged to the
//! rate before it is requested, and the answer refunds what was not moved. So a lost answer slows the task
//! down, and the rate is never exceeded.
//!
//! Each partition counts what it moved in the log entry that moves it, and the metadata are told these
//! counts. A new leader goes on from them. It may not know what was moved in the last moment, and begins with
//! an empty rate. Everything here may be repeated without harm.
//!
//! A partition may lack a queue to which its messages go back, or not know its id. The metadata then have it
//! created there, and tell the partition of others that it will meet.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_metadata::{
    Command, GroupKey, MOVE_TASK_LIFE_MS, Metadata, MoveProgress, MoveStatus, MoveTaskBlocked,
    MoveTaskReported, QueueRecord, TenantId, TenantState,
};
use hikyaku_queue::{MoveObstacle, MoveTaskId, Operation, PartitionId, QueueId, Reply};
use hikyaku_raft::until_tick;
use hikyaku_tasks::Mutex;
use tokio::time::{Instant, sleep, timeout};

use crate::clock::millis;
use crate::jobs::{Job, JobLimits, Jobs, Step};
use crate::metadata::cluster_view::ClusterView;
use crate::router::{CallError, Request};

/// How often a task with a rate earns credit.
const TICK: Duration = Duration::from_millis(100);

/// How often to look for tasks when the metadata have not changed.
const INTERVAL: Duration = Duration::from_secs(1);

/// The most messages that a partition moves for one command.
/// The partition's other queues wait while a command is applied.
const STEP: usize = 100;

/// A step has one command for each such part of a commit's duration. A fast disk therefore keeps short entries.
const COMMAND_INTERVAL: Duration = Duration::from_millis(2);

/// The most commands in one step, so that applying them stays short.
const COMMANDS_MAX: usize = 10;

/// Source queues that a partition is told of when it meets one that it does not know.
const SOURCES_AT_ONCE: usize = 100;

/// How much of its rate a task may catch up on, in milliseconds.
const BURST_MS: u64 = 1_000;

/// How often the progress of a task is reported to the metadata.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// How long one command may take: a partition without a leader must not keep its slot.
const STEP_LIMIT: Duration = Duration::from_secs(5);

/// Moves the messages of one task in one partition.
#[derive(Clone)]
struct Redrive {
    view: Arc<ClusterView>,
    queue: QueueId,
    id: MoveTaskId,
    partition: PartitionId,
    state: Arc<Mutex<TaskState>>,
    /// The shortest duration of a step that moved all its messages. Unlike an average, it does not grow with the load.
    fastest_step: Duration,
    /// The number of commands in the next step.
    commands: usize,
}

/// An active task, as the metadata have it.
struct Task {
    tenant: TenantId,
    /// The version of the queue's descriptor that contains the task.
    version: u64,
    id: MoveTaskId,
    rate: Option<u16>,
    runs: bool,
    ends_at_ms: u64,
    /// Partitions that are not done, with the number of messages that each has moved.
    partitions: BTreeMap<PartitionId, u64>,
}

/// What the partitions of a task share.
struct TaskState {
    /// Thousandths of messages that may be moved now.
    credit: u64,
    earned_at: Instant,
    /// The responses of partitions since the last report.
    unreported: BTreeMap<PartitionId, MoveProgress>,
    reported_at: Instant,
    /// The partitions whose remaining messages have nowhere to go.
    exhausted: BTreeSet<PartitionId>,
}

/// Starts the jobs of all active tasks whenever this node leads the metadata. Runs until it is dropped.
pub async fn supervise_redrives(view: Arc<ClusterView>) {
    let mut synced = view.catalogue.watch_synced();
    let (mut jobs, mut states) = (Jobs::new(Arc::clone(&view)), BTreeMap::new());
    loop {
        synced.borrow_and_update();
        states.retain(|_, state| Arc::strong_count(state) > 1);
        let active = |metadata: &Metadata| {
            let with_queue =
                |record: &QueueRecord| Some((record.descriptor.id, Task::of(metadata, record)?));
            metadata.moving().filter_map(with_queue).collect()
        };
        let tasks: Option<Vec<_>> = view
            .control
            .leads()
            .and_then(|_| view.control.with_metadata(active));
        let mut redrives = Vec::new();
        for (queue, Task { id, partitions, .. }) in tasks.into_iter().flatten() {
            let state = states
                .entry(id)
                .or_insert_with(|| Arc::new(Mutex::new(TaskState::new())));
            redrives.extend(partitions.into_keys().map(|partition| {
                let (view, state) = (Arc::clone(&view), Arc::clone(state));
                (
                    (id, partition),
                    Redrive {
                        view,
                        queue,
                        id,
                        partition,
                        state,
                        fastest_step: Duration::MAX,
                        commands: 1,
                    },
                )
            }));
        }
        jobs.start(redrives);
        timeout(until_tick(INTERVAL), synced.changed()).await.ok();
    }
}

impl Job for Redrive {
    const NAME: &'static str = "redrive";
    const LIMITS: JobLimits = JobLimits {
        items: STEP * COMMANDS_MAX,
        contended_items: STEP,
        item_bytes: 1 << 10,
        tenant_steps: 8,
        // Messages in flight return after seconds or hours, and each attempt costs a log entry.
        stall_pauses: (Duration::from_millis(200), Duration::from_secs(10)),
    };

    fn group(&self) -> GroupKey {
        GroupKey::Partition(self.partition)
    }

    fn tenant(&self) -> Option<TenantId> {
        Some(self.task()?.tenant)
    }

    async fn prepare(&mut self, items_max: usize) -> Option<usize> {
        loop {
            let task = self.task()?;
            if self.report_progress(&task).await {
                continue;
            }
            let allowance = self.state().allowance(&task, items_max);
            if allowance > 0 || !task.runs {
                return Some(items_max.min(usize::from(allowance) * self.commands));
            }
            let pause = self.state().until_next_message(&task);
            sleep(pause).await;
        }
    }

    async fn step(&mut self, items: usize) -> Step {
        let Some(task) = self.task() else {
            return Step::Done;
        };
        let max = self.state().spend(&task, items);
        if max == 0 && task.runs {
            // Another partition has used the credit.
            return Step::Progress(TICK, None);
        }
        match self.move_back(&task, max, commands_for(items)).await {
            Ok(Reply::MovedBack { now, total, done }) => {
                let progress = MoveProgress { moved: total, done };
                self.state().unreported.insert(self.partition, progress);
                if now > 0 || done {
                    return Step::Progress(Duration::ZERO, None);
                }
            }
            Ok(Reply::MoveBlocked(MoveObstacle::NoSource)) if !self.is_last_to_stop(&task) => {}
            Ok(Reply::MoveBlocked(obstacle)) => self.remove_obstacle(obstacle).await,
            // The task or the queue has changed meanwhile.
            Ok(_) | Err(CallError::QueueGone) => {}
            Err(error) => return Step::Stalled(Some(error.to_string())),
        }
        Step::Stalled(None)
    }

    async fn report(&self, error: String) {
        let (queue, partition) = (self.queue, self.partition.0);
        tracing::warn!(
            ?queue,
            partition,
            error,
            "failed to move messages for a move task; retrying"
        );
    }
}

impl Redrive {
    /// `None` once the task is over or held, the partition is done, or another node leads the metadata.
    fn task(&self) -> Option<Task> {
        self.view.control.leads()?;
        let task = self.view.control.with_metadata(|metadata| {
            let record = metadata.queue(self.queue)?;
            Task::of(metadata, record)
        });
        task?.filter(|task| task.id == self.id && task.partitions.contains_key(&self.partition))
    }

    fn state(&self) -> MutexGuard<'_, TaskState> {
        self.state.lock()
    }

    /// Runs commands for `max` messages each, and returns the latest progress, or else one of the failures. Each command
    /// moves the oldest messages, so the order of the commands does not matter.
    async fn move_back(
        &mut self,
        task: &Task,
        max: u8,
        commands: usize,
    ) -> Result<Reply, CallError> {
        let request = Request {
            descriptor_version: task.version,
            ..Request::new(
                self.partition,
                self.queue,
                Operation::MoveBack { task: task.id, max },
            )
        };
        let began = Instant::now();
        let mut calls = Vec::with_capacity(commands);
        for _ in 0..commands {
            calls.push(self.call(&request, max));
        }
        let results = join_all(calls).await;
        let is_full = results.iter().all(|result| {
            matches!(result, Ok(Reply::MovedBack { now, .. }) if usize::from(*now) == STEP)
        });
        self.commands = 1;
        // A rate is charged for only one command per step.
        if is_full && task.rate.is_none() {
            self.fastest_step = self.fastest_step.min(began.elapsed());
            let intervals = self.fastest_step.as_micros() / COMMAND_INTERVAL.as_micros();
            self.commands = (intervals as usize).clamp(1, COMMANDS_MAX);
        }
        let latest = results.into_iter().max_by_key(|result| match result {
            Ok(Reply::MovedBack { now, total, done }) => Some((*total, *done, *now)),
            Ok(_) | Err(_) => None,
        });
        latest.expect("a step has a command")
    }

    /// Runs one command for `max` messages, and refunds those that it did not move.
    async fn call(&self, request: &Request, max: u8) -> Result<Reply, CallError> {
        let called = timeout(STEP_LIMIT, self.view.router.call(request))
            .await
            .unwrap_or(Err(CallError::Unavailable { no_effect: false }))
            .map(|routed| routed.reply);
        self.state().refund(max - moved_at_most(&called, max));
        called
    }

    /// Notes that this partition can move no more, and returns whether none can. Only then does the task fail.
    fn is_last_to_stop(&self, task: &Task) -> bool {
        let exhausted = &mut self.state().exhausted;
        exhausted.insert(self.partition);
        task.partitions
            .keys()
            .all(|partition| exhausted.contains(partition))
    }

    /// Tells the metadata what a partition cannot move its next message to, and with it the queues that later
    /// messages may go back to. Each of them would be an obstacle, and a pause, of its own.
    async fn remove_obstacle(&self, obstacle: MoveObstacle) {
        let mut obstacles = vec![obstacle];
        if let MoveObstacle::NoPlace { source: Some(name) } = &obstacles[0] {
            let others = self.view.control.with_metadata(|metadata| {
                let known = metadata.sources_to_order(self.queue, self.partition, SOURCES_AT_ONCE);
                let others = known.into_iter().filter(|other| *other != &**name);
                others.map(Arc::from).collect::<Vec<Arc<str>>>()
            });
            let no_place = |name| MoveObstacle::NoPlace { source: Some(name) };
            obstacles.extend(others.into_iter().flatten().map(no_place));
        }
        let blocked = obstacles.into_iter().map(|obstacle| {
            self.view
                .control
                .execute_as_leader(Command::MoveTaskBlocked(MoveTaskBlocked {
                    queue: self.queue,
                    task: self.id,
                    partition: self.partition,
                    obstacle,
                }))
        });
        join_all(blocked).await;
    }

    /// Reports the responses of partitions to the metadata: at once when a partition is done, otherwise at intervals.
    /// Returns whether it has.
    async fn report_progress(&self, task: &Task) -> bool {
        let is_overdue = task.runs && self.view.control.now_ms() >= Some(task.ends_at_ms);
        let progress = {
            let mut state = self.state();
            let is_done = state.unreported.values().any(|progress| progress.done);
            let is_new = |(at, progress): (_, &MoveProgress)| {
                task.partitions.get(at) != Some(&progress.moved)
            };
            let has_changed = is_overdue || state.unreported.iter().any(is_new);
            if !(is_done || has_changed && state.reported_at.elapsed() >= REPORT_INTERVAL) {
                return false;
            }
            state.reported_at = Instant::now();
            std::mem::take(&mut state.unreported)
        };
        let reported = MoveTaskReported {
            queue: self.queue,
            task: self.id,
            progress: progress.into_iter().collect(),
        };
        self.view
            .control
            .execute_as_leader(Command::MoveTaskReported(reported))
            .await;
        true
    }
}

/// The number of commands in a step. It is rounded down, so that the step moves no more than its turn was charged for.
fn commands_for(items: usize) -> usize {
    (items / STEP).max(1)
}

/// The most messages that a step for `max` of them can have moved.
fn moved_at_most(called: &Result<Reply, CallError>, max: u8) -> u8 {
    match called {
        Ok(Reply::MovedBack { now, .. }) => *now.min(&max),
        Ok(_)
        | Err(
            CallError::QueueGone
            | CallError::Overloaded
            | CallError::DiskFull
            | CallError::Restoring
            | CallError::KeyUnavailable
            | CallError::MemoryFull,
        ) => 0,
        Err(CallError::NoRoom { .. } | CallError::Unavailable { no_effect: true }) => 0,
        // The step may have been taken, or may be taken later.
        Err(CallError::Unavailable { no_effect: false }) => max,
    }
}

impl Task {
    fn of(metadata: &Metadata, record: &QueueRecord) -> Option<Self> {
        let task = record.active_move()?;
        let owner = metadata.tenant(record.tenant);
        let is_held = owner.is_some_and(|owner| owner.state == TenantState::Suspended);
        // A task that is being cancelled moves nothing, and still has to end.
        if is_held && task.status == MoveStatus::Running {
            return None;
        }
        let progress = |at| task.progress.get(&at).copied().unwrap_or_default();
        let partitions = record
            .descriptor
            .visited()
            .map(|at| (at, progress(at)))
            .filter(|(_, progress)| !progress.done);
        Some(Self {
            tenant: record.tenant,
            version: record.descriptor.version,
            id: task.id,
            rate: task.rate,
            runs: task.status == MoveStatus::Running,
            ends_at_ms: task.started_at_ms.saturating_add(MOVE_TASK_LIFE_MS),
            partitions: partitions.map(|(at, it)| (at, it.moved)).collect(),
        })
    }
}

impl TaskState {
    fn new() -> Self {
        Self {
            credit: 0,
            earned_at: Instant::now(),
            unreported: BTreeMap::new(),
            reported_at: Instant::now(),
            exhausted: BTreeSet::new(),
        }
    }

    /// How many messages may be moved now, up to `max`.
    fn allowance(&mut self, task: &Task, max: usize) -> u8 {
        let max = if task.runs { max.min(STEP) as u8 } else { 0 };
        let Some(rate) = task.rate.map(u64::from) else {
            return max;
        };
        let since = self.earned_at.elapsed();
        if since >= TICK {
            self.earned_at = Instant::now();
            self.credit += millis(since).min(BURST_MS) * rate;
            // At least one message, or a slow task would never move any.
            self.credit = self.credit.min(rate * BURST_MS);
        }
        (self.credit / 1_000).min(max.into()) as u8
    }

    /// How long it takes to earn a message. At most a second, so that changes of the task are noticed.
    fn until_next_message(&self, task: &Task) -> Duration {
        let missing = 1_000_u64.saturating_sub(self.credit);
        let earning =
            Duration::from_millis(missing.div_ceil(task.rate.map_or(1, u64::from).max(1)));
        earning.max(TICK).saturating_sub(self.earned_at.elapsed())
    }

    /// Charges that many to the rate.
    fn spend(&mut self, task: &Task, max: usize) -> u8 {
        let messages = self.allowance(task, max);
        self.credit = self.credit.saturating_sub(u64::from(messages) * 1_000);
        messages
    }

    /// Refunds messages that were not moved. Without a rate, the credit is not used.
    fn refund(&mut self, messages: u8) {
        self.credit += u64::from(messages) * 1_000;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn task(rate: Option<u16>) -> Task {
        Task {
            tenant: TenantId::DEFAULT,
            version: 1,
            id: MoveTaskId(1),
            rate,
            runs: true,
            ends_at_ms: 0,
            partitions: BTreeMap::new(),
        }
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_rate_is_earned_with_time_and_not_saved_up() {
        let (task, mut state) = (task(Some(3)), TaskState::new());
        let mut moved = 0;
        for _ in 0..100 {
            tokio::time::advance(TICK).await;
            moved += u32::from(state.spend(&task, STEP));
        }
        assert_eq!(moved, 30, "three a second for ten seconds");
        tokio::time::advance(Duration::from_secs(3_600)).await;
        assert_eq!(state.spend(&task, STEP), 3);
        assert_eq!(state.allowance(&task, STEP), 0);
        state.refund(2);
        assert_eq!(
            state.allowance(&task, STEP),
            2,
            "a refund may be spent again"
        );
    }

    #[test]
    fn a_task_without_a_rate_moves_a_step_at_a_time_and_a_halted_one_nothing() {
        let mut task = task(None);
        assert_eq!(TaskState::new().allowance(&task, 1_000), 100);
        task.runs = false;
        assert_eq!(TaskState::new().allowance(&task, STEP), 0);
    }

    #[test]
    fn a_step_moves_no_more_than_its_items() {
        assert_eq!([0, 1, 101, 199, 200].map(commands_for), [1, 1, 1, 1, 2]);
    }

    #[test]
    fn a_step_whose_answer_is_lost_counts_as_taken() {
        let moved = |now| Reply::MovedBack {
            now,
            total: 70,
            done: false,
        };
        let unknown = |no_effect| Err(CallError::Unavailable { no_effect });
        assert_eq!(moved_at_most(&unknown(false), 40), 40);
        assert_eq!(moved_at_most(&unknown(true), 40), 0);
        assert_eq!(moved_at_most(&Err(CallError::QueueGone), 40), 0);
        assert_eq!(moved_at_most(&Ok(Reply::NoMoveTask), 40), 0);
        assert_eq!(moved_at_most(&Ok(moved(0)), 40), 0);
        assert_eq!(moved_at_most(&Ok(moved(30)), 40), 30);
    }
}
