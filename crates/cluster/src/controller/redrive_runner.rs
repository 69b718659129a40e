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

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::join_all;
use hikyaku_backoff::Backoff;
use hikyaku_metadata::{
    Command, Envelope, MOVE_TASK_LIFE_MS, Metadata, MoveProgress, MoveStatus, MoveTaskBlocked,
    MoveTaskReported, TenantState,
};
use hikyaku_queue::{MoveObstacle, MoveTaskId, Operation, PartitionId, QueueId, Reply, RequestId};
use hikyaku_raft::{Group, until_tick};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::metadata::control_plane::ControlPlane;
use crate::ports::Entropy;
use crate::router::{CallError, Request, Router};
use crate::state_machines::MetadataMachine;

/// How often a task with a rate has its turn. Others have it again as soon as something was moved.
const TICK: Duration = Duration::from_millis(100);

/// How often to look for tasks when the metadata have not changed.
const INTERVAL: Duration = Duration::from_secs(1);

/// Tasks that run at once.
const TASKS_AT_ONCE: usize = 16;

/// Messages moved by one command. A partition moves no more within one entry.
const STEP: u8 = 100;

/// Commands in a row for one partition in a turn.
const STEPS_IN_A_TURN: usize = 10;

/// Source queues that a partition is told of when it meets one that it does not know.
const SOURCES_AT_ONCE: usize = 100;

/// How much of its rate a task may catch up on, in milliseconds.
const BURST_MS: u64 = 1_000;

/// How often the progress of a task is reported to the metadata.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// How long one command may take: a partition without a leader must not hold up the others.
const STEP_LIMIT: Duration = Duration::from_secs(5);

/// The first pause of a partition that has nothing to move now, and the last. Messages in flight return after
/// seconds or hours, and each attempt costs a log entry.
const FIRST_PAUSE: Duration = Duration::from_millis(200);
const LAST_PAUSE: Duration = Duration::from_secs(10);

/// How long commands to the metadata may be under way, in log time.
const BUDGET_MS: u64 = 20_000;

/// Runs on every node with a replica of the metadata, and acts only on the leader.
pub struct RedriveRunner {
    /// The metadata.
    pub group: Group<MetadataMachine>,
    /// Executes commands on the metadata, if this node leads them.
    pub control: Arc<ControlPlane>,
    /// Sends commands to partitions.
    pub router: Arc<Router>,
    /// Where request ids come from.
    pub entropy: Arc<dyn Entropy>,
}

/// An active task, as the metadata have it.
struct Task {
    queue: QueueId,
    /// The version of the queue's descriptor that contains the task.
    version: u64,
    id: MoveTaskId,
    rate: Option<u16>,
    runs: bool,
    ends_at_ms: u64,
    /// Partitions that are not done, with the number of messages that each has moved.
    partitions: Vec<(PartitionId, u64)>,
}

/// What is kept of a task between its turns.
struct TaskState {
    rate: MoveRate,
    /// Partitions with nothing to move, until when they rest, and their next pauses.
    resting: BTreeMap<PartitionId, (Instant, Backoff)>,
    /// The answers of partitions since the last report.
    answers: BTreeMap<PartitionId, MoveProgress>,
    reported_at: Instant,
    turns: usize,
}

/// Keeps a task to its rate.
struct MoveRate {
    turn_at: Instant,
    /// Thousandths of messages that may be moved now.
    credit: u64,
}

/// The result of one command to a partition.
enum Step {
    Moved { messages: u8, done: bool },
    Nothing,
}

impl RedriveRunner {
    /// Runs until `stop` is true or the replica is closed.
    pub async fn run(self, mut stop: watch::Receiver<bool>) {
        let mut applied = self.group.watch_applied();
        let mut states: BTreeMap<MoveTaskId, TaskState> = BTreeMap::new();
        loop {
            applied.borrow_and_update();
            let tasks = self.tasks();
            states.retain(|id, _| tasks.iter().any(|task| task.id == *id));
            let idle = tasks.is_empty();
            // A turn that is cut off here is found again in the replicated state.
            let moved_some = tokio::select! {
                _ = stop.wait_for(|stop| *stop) => return,
                moved_some = self.turn(tasks, &mut states) => moved_some,
            };
            if applied.has_changed().is_err() {
                return;
            }
            if moved_some {
                tokio::task::yield_now().await;
                continue;
            }
            let pause = if idle { until_tick(INTERVAL) } else { TICK };
            tokio::select! {
                _ = stop.wait_for(|stop| *stop) => return,
                changed = applied.changed(), if idle => {
                    if changed.is_err() {
                        return;
                    }
                }
                () = tokio::time::sleep(pause) => {}
            }
        }
    }

    /// The active tasks, if this node leads the metadata.
    fn tasks(&self) -> Vec<Task> {
        match self.control.leads() {
            Some(_) => self.group.with_machine(|machine| active(&machine.0)),
            None => Vec::new(),
        }
    }

    /// Gives every task its turn. Returns whether one has more to do at once.
    async fn turn(&self, tasks: Vec<Task>, states: &mut BTreeMap<MoveTaskId, TaskState>) -> bool {
        let turns = tasks.into_iter().map(|task| {
            let state = states.remove(&task.id).unwrap_or_else(TaskState::new);
            self.task_turn(task, state)
        });
        let turns: Vec<_> = turns.collect();
        let mut turns = futures_util::stream::iter(turns).buffer_unordered(TASKS_AT_ONCE);
        let mut moved_some = false;
        while let Some((id, state, more)) = turns.next().await {
            moved_some |= more;
            states.insert(id, state);
        }
        moved_some
    }

    async fn task_turn(&self, task: Task, mut state: TaskState) -> (MoveTaskId, TaskState, bool) {
        let now = Instant::now();
        if let Some(rate) = task.rate.filter(|_| task.runs) {
            if now < state.rate.turn_at + TICK {
                return (task.id, state, false);
            }
            state.rate.earn(u64::from(rate), now);
        }
        let places = task.partitions.len().max(1);
        state.turns = (state.turns + 1) % places;
        let mut moved_some = false;
        let (front, back) = task
            .partitions
            .split_at(state.turns.min(task.partitions.len()));
        for (partition, _) in back.iter().chain(front) {
            moved_some |= self.partition_turn(&task, &mut state, *partition).await;
        }
        self.report(&task, &mut state).await;
        let more = moved_some && task.rate.is_none() && task.runs;
        (task.id, state, more)
    }

    /// Lets one partition move what it may. Returns whether it moved something.
    async fn partition_turn(&self, task: &Task, state: &mut TaskState, at: PartitionId) -> bool {
        let rests = |(until, _): &(Instant, Backoff)| Instant::now() < *until;
        if state.resting.get(&at).is_some_and(rests) {
            return false;
        }
        let mut moved_some = false;
        for _ in 0..STEPS_IN_A_TURN {
            let max = state.rate.allowance(task);
            if max == 0 && task.runs {
                break;
            }
            match self.step(task, state, at, max).await {
                Step::Moved { messages, done } => {
                    state.resting.remove(&at);
                    moved_some |= messages > 0;
                    if done {
                        break;
                    }
                }
                Step::Nothing => {
                    state.rest(at);
                    break;
                }
            }
        }
        moved_some
    }

    async fn step(&self, task: &Task, state: &mut TaskState, at: PartitionId, max: u8) -> Step {
        let request = Request {
            descriptor_version: task.version,
            ..Request::new(at, task.queue, Operation::MoveBack { task: task.id, max })
        };
        state.rate.spend(task, max);
        let called = tokio::time::timeout(STEP_LIMIT, self.router.call(&request))
            .await
            .unwrap_or(Err(CallError::Unavailable { no_effect: false }))
            .map(|routed| routed.reply);
        state.rate.refund(task, max - moved_at_most(&called, max));
        match called {
            Ok(Reply::MovedBack { now, total, done }) => {
                let progress = MoveProgress { moved: total, done };
                state.answers.insert(at, progress);
                if now == 0 && !done {
                    Step::Nothing
                } else {
                    Step::Moved {
                        messages: now,
                        done,
                    }
                }
            }
            Ok(Reply::MoveBlocked(obstacle)) => {
                self.remove_obstacle(task, at, obstacle).await;
                Step::Nothing
            }
            // The task or the queue has changed meanwhile.
            Ok(_) | Err(CallError::QueueGone) => Step::Nothing,
            Err(error) => {
                tracing::warn!(
                    queue = ?task.queue, partition = at.0, %error,
                    "failed to move messages for a move task; retrying"
                );
                Step::Nothing
            }
        }
    }

    /// Tells the metadata what a partition cannot move its next message to, and with it the queues that later
    /// messages may go back to. Each of them would be an obstacle, and a pause, of its own.
    async fn remove_obstacle(&self, task: &Task, at: PartitionId, obstacle: MoveObstacle) {
        let mut obstacles = vec![obstacle];
        if let MoveObstacle::NoPlace { source: Some(name) } = &obstacles[0] {
            let others = self.group.with_machine(|machine| {
                let known = machine.0.sources_to_order(task.queue, at, SOURCES_AT_ONCE);
                let others = known.into_iter().filter(|other| *other != &**name);
                others.map(Arc::from).collect::<Vec<Arc<str>>>()
            });
            let no_place = |name| MoveObstacle::NoPlace { source: Some(name) };
            obstacles.extend(others.into_iter().map(no_place));
        }
        let blocked = obstacles.into_iter().map(|obstacle| {
            self.execute(Command::MoveTaskBlocked(MoveTaskBlocked {
                queue: task.queue,
                task: task.id,
                partition: at,
                obstacle,
            }))
        });
        join_all(blocked).await;
    }

    /// Reports the answers of partitions to the metadata: at once when a partition is done, otherwise at
    /// intervals.
    async fn report(&self, task: &Task, state: &mut TaskState) {
        let known = |(at, answer): (&PartitionId, &MoveProgress)| {
            let before = task
                .partitions
                .iter()
                .find(|(partition, _)| partition == at);
            !answer.done && before.is_some_and(|(_, moved)| *moved == answer.moved)
        };
        let done = state.answers.values().any(|answer| answer.done);
        let late = self
            .control
            .now_ms()
            .is_some_and(|now| now >= task.ends_at_ms);
        let due = Instant::now() >= state.reported_at + REPORT_INTERVAL;
        let changed = !state.answers.iter().all(known) || (late && task.runs);
        if done || (due && changed) {
            state.reported_at = Instant::now();
            let answers = std::mem::take(&mut state.answers);
            let reported = MoveTaskReported {
                queue: task.queue,
                task: task.id,
                progress: answers.into_iter().collect(),
            };
            self.execute(Command::MoveTaskReported(reported)).await;
        }
    }

    /// If this fails, another leader has the duty.
    async fn execute(&self, command: Command) {
        let Some(now_ms) = self.control.now_ms() else {
            return;
        };
        let envelope = Envelope {
            request_id: RequestId(self.entropy.draw_u128()),
            not_after: now_ms + BUDGET_MS,
            command,
        };
        if self.control.execute_here(&envelope).await.is_err() {
            tracing::debug!("lost metadata leadership during a move task");
        }
    }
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

fn active(metadata: &Metadata) -> Vec<Task> {
    let tasks = metadata.moving().filter_map(|record| {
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
        Some(Task {
            queue: record.descriptor.id,
            version: record.descriptor.version,
            id: task.id,
            rate: task.rate,
            runs: task.status == MoveStatus::Running,
            ends_at_ms: task.started_at_ms.saturating_add(MOVE_TASK_LIFE_MS),
            partitions: partitions.map(|(at, it)| (at, it.moved)).collect(),
        })
    });
    tasks.collect()
}

impl TaskState {
    fn new() -> Self {
        let now = Instant::now();
        Self {
            rate: MoveRate::new(now),
            resting: BTreeMap::new(),
            answers: BTreeMap::new(),
            reported_at: now,
            turns: 0,
        }
    }

    fn rest(&mut self, at: PartitionId) {
        let first = (Instant::now(), Backoff::new(FIRST_PAUSE, LAST_PAUSE));
        let (until, backoff) = self.resting.entry(at).or_insert(first);
        *until = Instant::now() + backoff.next_pause();
    }
}

impl MoveRate {
    fn new(now: Instant) -> Self {
        Self {
            turn_at: now,
            credit: 0,
        }
    }

    /// Adds what the rate has allowed since the last turn.
    fn earn(&mut self, rate: u64, now: Instant) {
        let since = now.saturating_duration_since(self.turn_at);
        let since_ms = u64::try_from(since.as_millis()).unwrap_or(BURST_MS);
        self.turn_at = now;
        self.credit += since_ms.min(BURST_MS) * rate;
        // At least one message, or a slow task would never move any.
        self.credit = self.credit.min(rate * BURST_MS);
    }

    fn allowance(&self, task: &Task) -> u8 {
        match task.rate {
            _ if !task.runs => 0,
            None => STEP,
            Some(_) => u8::try_from(self.credit / 1_000)
                .unwrap_or(u8::MAX)
                .min(STEP),
        }
    }

    fn spend(&mut self, task: &Task, messages: u8) {
        if task.rate.is_some() {
            self.credit = self.credit.saturating_sub(u64::from(messages) * 1_000);
        }
    }

    /// Refunds messages that were not moved.
    fn refund(&mut self, task: &Task, messages: u8) {
        if task.rate.is_some() {
            self.credit += u64::from(messages) * 1_000;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn task(rate: Option<u16>) -> Task {
        Task {
            queue: QueueId(1),
            version: 1,
            id: MoveTaskId(1),
            rate,
            runs: true,
            ends_at_ms: 0,
            partitions: Vec::new(),
        }
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_rate_is_earned_with_time_and_not_saved_up() {
        let (task, mut rate) = (task(Some(3)), MoveRate::new(Instant::now()));
        let mut moved = 0;
        for _ in 0..100 {
            tokio::time::advance(TICK).await;
            rate.earn(3, Instant::now());
            let may = rate.allowance(&task);
            rate.spend(&task, may);
            moved += u32::from(may);
        }
        assert_eq!(moved, 30, "three a second for ten seconds");
        tokio::time::advance(Duration::from_secs(3_600)).await;
        rate.earn(3, Instant::now());
        assert_eq!(rate.allowance(&task), 3);
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_task_without_a_rate_moves_a_step_at_a_time_and_a_halted_one_nothing() {
        let mut task = task(None);
        assert_eq!(MoveRate::new(Instant::now()).allowance(&task), STEP);
        task.runs = false;
        assert_eq!(MoveRate::new(Instant::now()).allowance(&task), 0);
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

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn what_is_refunded_may_be_spent_again_and_no_more() {
        let (task, mut rate) = (task(Some(50)), MoveRate::new(Instant::now()));
        tokio::time::advance(Duration::from_secs(1)).await;
        rate.earn(50, Instant::now());
        rate.spend(&task, 50);
        assert_eq!(rate.allowance(&task), 0);
        rate.refund(&task, 20);
        assert_eq!(rate.allowance(&task), 20);
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_partition_with_nothing_to_move_is_asked_more_and_more_seldom() {
        let (at, mut state) = (PartitionId(1), TaskState::new());
        let mut pauses = Vec::new();
        for _ in 0..8 {
            state.rest(at);
            pauses.push(state.resting[&at].0 - Instant::now());
        }
        assert!(pauses.is_sorted());
        assert_eq!((pauses[0], pauses[7]), (FIRST_PAUSE, LAST_PAUSE));
    }
}
