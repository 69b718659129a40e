//! Finds the destinations that have rows, and runs a lane for each.

use std::collections::{HashMap, HashSet, VecDeque};
use std::panic::resume_unwind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use hikyaku_backoff::Backoff;
use tokio::sync::watch;
use tokio::task::{JoinError, JoinSet};
use tokio::time::{Instant, sleep_until};

use crate::database::DatabaseError;
use crate::lane::{self, Progress};
use crate::session::Session;

/// The most lanes of each pool, which bounds memory and connections. Further destinations take turns.
const LANES_MAX: [usize; 2] = [64, 16];

/// The destinations of one query.
const PAGE_DESTINATIONS: usize = 1_000;

/// No further destinations are queried while this many have a lane or wait for one.
const SCHEDULED_MAX: usize = 100_000;

/// The pauses after consecutive failures.
pub(crate) const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), BACKOFF_MAX);
const BACKOFF_MAX: Duration = Duration::from_secs(5);

/// The state of a destination is dropped this long after its pause has ended.
const STATE_RETENTION: Duration = Duration::from_secs(60);

struct Dispatcher<'a> {
    session: &'a Arc<Session>,
    stop: &'a watch::Sender<bool>,
    lanes: JoinSet<EndedLane>,
    /// For working destinations and for failing ones, so that the latter cannot take all lanes.
    pools: [Pool; 2],
    /// The destinations that have a lane or wait for one.
    scheduled: HashSet<String>,
    /// The other recent destinations, with the earliest start of their next lane.
    paused: HashMap<String, (Progress, Instant)>,
    /// The last destination of the previous page.
    cursor: Option<String>,
}

#[derive(Default)]
struct Pool {
    lanes: usize,
    waiting: VecDeque<(String, Progress)>,
    /// Whether destinations are waiting, for the lanes to see.
    is_crowded: Arc<AtomicBool>,
}

struct EndedLane {
    pool_index: usize,
    destination: String,
    progress: Progress,
    duration: Duration,
    result: Result<(), DatabaseError>,
}

/// Relays rows until `stop` is true, and sets it if the database fails. Returns after all lanes have ended.
pub(crate) async fn dispatch(
    session: &Arc<Session>,
    stop: &watch::Sender<bool>,
) -> Result<(), DatabaseError> {
    let mut dispatcher = Dispatcher {
        session,
        stop,
        lanes: JoinSet::new(),
        pools: Default::default(),
        scheduled: HashSet::new(),
        paused: HashMap::new(),
        cursor: None,
    };
    let mut result = dispatcher.run().await;
    stop.send_replace(true);
    while let Some(ended) = dispatcher.lanes.join_next().await {
        result = result.and(dispatcher.pause(ended));
    }
    result
}

impl Dispatcher<'_> {
    async fn run(&mut self) -> Result<(), DatabaseError> {
        let mut stop = self.stop.subscribe();
        let mut poll_at = Instant::now();
        while !*stop.borrow_and_update() {
            self.start_lanes();
            tokio::select! {
                _ = stop.changed() => {}
                Some(ended) = self.lanes.join_next() => self.pause(ended)?,
                () = sleep_until(poll_at), if self.scheduled.len() < SCHEDULED_MAX => {
                    let pause = self.discover().await?;
                    poll_at = Instant::now() + pause;
                }
            }
        }
        Ok(())
    }

    /// Returns the pause before the next call.
    async fn discover(&mut self) -> Result<Duration, DatabaseError> {
        let (store, after) = (&self.session.store, self.cursor.as_deref());
        let found = store.discover(after, PAGE_DESTINATIONS).await?;
        self.cursor = found.destinations.get(PAGE_DESTINATIONS - 1).cloned();
        let now = Instant::now();
        for destination in found.destinations {
            let paused = self.paused.get(&destination);
            let is_due = paused.is_none_or(|(_, until)| *until <= now);
            if is_due && self.scheduled.insert(destination.clone()) {
                let paused = self.paused.remove(&destination);
                let progress = paused.map(|(it, _)| it).unwrap_or_default();
                let pool = &mut self.pools[usize::from(progress.failures > 0)];
                pool.waiting.push_back((destination, progress));
            }
        }
        self.paused
            .retain(|_, (_, until)| now < *until + STATE_RETENTION);
        Ok(found.pause.max(self.session.shared.settings.poll_interval))
    }

    fn start_lanes(&mut self) {
        for (pool_index, pool) in self.pools.iter_mut().enumerate() {
            while pool.lanes < LANES_MAX[pool_index]
                && let Some((destination, mut progress)) = pool.waiting.pop_front()
            {
                pool.lanes += 1;
                let (session, stop) = (Arc::clone(self.session), self.stop.subscribe());
                let is_crowded = Arc::clone(&pool.is_crowded);
                self.lanes.spawn(async move {
                    let started_at = Instant::now();
                    let lane = lane::run(&session, &destination, &mut progress, &is_crowded, stop);
                    let result = lane.await;
                    EndedLane {
                        pool_index,
                        destination,
                        progress,
                        duration: started_at.elapsed(),
                        result,
                    }
                });
            }
            let is_crowded = !pool.waiting.is_empty();
            pool.is_crowded.store(is_crowded, Ordering::Relaxed);
        }
    }

    fn pause(&mut self, ended: Result<EndedLane, JoinError>) -> Result<(), DatabaseError> {
        // Lanes are cancelled only by dropping the set, so the error is a panic.
        let ended = ended.unwrap_or_else(|error| resume_unwind(error.into_panic()));
        let pause = match ended.progress.failures {
            0 if ended.progress.found_rows => Duration::ZERO,
            // All its groups are held back. Rereading them must not occupy the database.
            0 => ended.duration.min(BACKOFF_MAX),
            failures => BACKOFF.pause_after(failures),
        };
        self.pools[ended.pool_index].lanes -= 1;
        self.scheduled.remove(&ended.destination);
        self.paused
            .insert(ended.destination, (ended.progress, Instant::now() + pause));
        ended.result
    }
}
