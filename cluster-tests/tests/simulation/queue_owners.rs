//! What the owners of queues do while others produce and consume.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::ensure;
use hikyaku_chaos::history::ListedTask;
use hikyaku_chaos::recorder::Target;
use hikyaku_chaos::spread_changes::fifo_change;
use hikyaku_chaos::workload::Dial;
use hikyaku_cluster_tests::owner_calls;
use tokio::time::sleep;

use super::queues::{Dialer, Kind, create_queue};
use super::retry::Retry;

/// The numbers of partitions that an owner sets, one after the other.
const WIDTHS: [u32; 4] = [2, 1, 3, 1];

/// Between two changes of them.
const SPREAD_INTERVAL: Duration = Duration::from_secs(3);

/// Between two steps of an owner of dead letters.
const STEP_INTERVAL: Duration = Duration::from_millis(1_200);

/// Of a task that is not to be over at once, messages a second.
const RATE: u32 = 10;

/// Fewer tasks than one listing shows, so that it shows all of them.
const TASKS_MAX: usize = 8;

/// What the owner of a dead-letter queue does with it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeadLetterOwner {
    /// Starts move tasks, lists and cancels them.
    Moves,
    /// Purges the queue, deletes it and makes it again, and moves what is there in between.
    Ends,
}

/// What the owner of a dead-letter queue does next.
#[derive(Debug, Clone, Copy)]
enum Step {
    Start(Option<u32>),
    Cancel,
    List,
    Purge,
    Delete,
}

const MOVES: [Step; 6] = [
    Step::Start(None),
    Step::List,
    Step::Start(Some(RATE)),
    Step::List,
    Step::Cancel,
    Step::Start(Some(RATE)),
];

const ENDS: [Step; 6] = [
    Step::Start(Some(RATE)),
    Step::Purge,
    Step::Start(None),
    Step::Delete,
    Step::Start(Some(RATE)),
    Step::Delete,
];

/// Changes the number of a queue's partitions until `done` is set.
pub async fn spread(dialer: Dialer, target: Target, done: Arc<AtomicBool>) {
    for step in 0.. {
        if done.load(Ordering::Relaxed) {
            return;
        }
        if let Ok(mut connection) = dialer.dial().await {
            let attributes = if target.queue.ends_with(".fifo") {
                fifo_change(step)
            } else {
                vec![("Hikyaku.Spread", WIDTHS[step % WIDTHS.len()].to_string())]
            };
            // A failure does not matter: the next change follows soon.
            let _ = target.set_attributes(&mut connection, &attributes).await;
        }
        sleep(SPREAD_INTERVAL).await;
    }
}

/// A dead-letter queue and its owner.
pub struct DeadLetterQueue {
    /// The way to the servers.
    pub dialer: Dialer,
    /// The queue.
    pub dead: Target,
    /// Of what kind it is made again.
    pub kind: Kind,
    /// When to stop.
    pub done: Arc<AtomicBool>,
}

impl DeadLetterQueue {
    /// Does one step after the other until `done` is set; the queue exists at the end.
    pub async fn run(self, owner: DeadLetterOwner) {
        let steps = match owner {
            DeadLetterOwner::Moves => MOVES,
            DeadLetterOwner::Ends => ENDS,
        };
        let mut handle = None;
        let mut started = 0;
        for step in steps.into_iter().cycle() {
            if self.done.load(Ordering::Relaxed) {
                return;
            }
            started += usize::from(matches!(step, Step::Start(_)));
            if started < TASKS_MAX || !matches!(step, Step::Start(_)) {
                self.take(step, &mut handle).await;
            }
            sleep(STEP_INTERVAL).await;
        }
    }

    /// Does one step. A failure does not matter: the next step follows soon.
    async fn take(&self, step: Step, handle: &mut Option<String>) {
        let Ok(mut connection) = self.dialer.dial().await else {
            return;
        };
        let (dead, connection) = (&self.dead, &mut connection);
        match step {
            Step::Start(rate) => {
                *handle = owner_calls::start_moves(dead, connection, rate).await.ok()
            }
            Step::Cancel => {
                if let Some(handle) = handle.take() {
                    let _ = owner_calls::cancel_moves(dead, connection, &handle).await;
                }
            }
            Step::List => {
                let _ = owner_calls::list_moves(dead, connection).await;
            }
            Step::Purge => {
                let _ = owner_calls::purge(dead, connection).await;
            }
            Step::Delete => {
                let _ = owner_calls::delete_queue(dead, connection).await;
                sleep(STEP_INTERVAL).await;
                create_queue(&self.dialer, self.kind, "dead", None, &dead.recorder).await;
            }
        }
    }
}

/// Waits until a listing shows that the queue's move tasks have ended.
///
/// # Panics
/// When that does not happen within `deadline`.
pub async fn settle(dialer: &Dialer, dead: &Target, deadline: Duration) {
    let pause = Duration::from_millis(500);
    let have_ended = async || {
        let tasks = owner_calls::list_moves(dead, &mut dialer.dial().await?).await?;
        ensure!(tasks.iter().all(ListedTask::has_ended), "{tasks:?}");
        Ok(())
    };
    let retry = Retry::with_backoff("move tasks still run", deadline, pause, pause);
    retry.run(have_ended).await;
}
