//! Runs the writer, the reclaimer and the scrubber: as threads, or as tasks of a simulation.
//!
//! `Log` owns them through `Workers`: closing waits for all, dropping asks them to stop.

use crate::disk::fault::Operation;
use crate::log::engine::Engine;
use crate::log::shared::{Shared, lock};
use crate::log::writer::Step;
use crate::read::expiry::CacheExpiry;
use crate::types::Work;
use std::cell::Cell;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// The longest wait for a signal when no other work is due.
const LONG: Duration = Duration::from_secs(3600);

/// The shortest pause of the compactor.
const PAUSE: Duration = Duration::from_millis(2);

/// Steps of freeing in each reclaim interval, which by default frees 80 MiB per second.
const FREE_STEPS_PER_INTERVAL: u32 = 20;

/// The running writer, reclaimer and scrubber.
pub(crate) struct Workers {
    engine: Arc<Engine>,
    /// Dropped by a worker when it ends.
    ended: Mutex<Vec<oneshot::Receiver<()>>>,
}

impl Workers {
    pub(crate) fn start(engine: Arc<Engine>) -> io::Result<Workers> {
        let (write_ended, writing) = oneshot::channel();
        let (reclaim_ended, reclaiming) = oneshot::channel();
        let (scrub_ended, scrubbing) = oneshot::channel();
        match engine.shared.work {
            Work::Thread => {
                spawn("hikyaku-log", &engine, write_loop, write_ended)?;
                spawn("hikyaku-reclaim", &engine, reclaim_loop, reclaim_ended)?;
                spawn("hikyaku-scrub", &engine, scrub_loop, scrub_ended)?;
            }
            Work::Task => {
                let [for_writer, for_reclaimer, for_scrub] = [(); 3].map(|()| engine.clone());
                tokio::spawn(async move {
                    write_task(&for_writer).await;
                    drop(for_writer);
                    drop(write_ended);
                });
                tokio::spawn(async move {
                    reclaim_task(&for_reclaimer).await;
                    drop(for_reclaimer);
                    drop(reclaim_ended);
                });
                tokio::spawn(async move {
                    scrub_task(&for_scrub).await;
                    drop(for_scrub);
                    drop(scrub_ended);
                });
            }
        }
        Ok(Workers {
            engine,
            ended: Mutex::new(vec![writing, reclaiming, scrubbing]),
        })
    }

    /// Writes what waits, leaves a closing mark, and waits until all have ended.
    pub(crate) async fn stop(&self) {
        self.request_stop();
        let ended = std::mem::take(&mut *self.ended.lock().unwrap_or_else(PoisonError::into_inner));
        for receiver in ended {
            // The sender is dropped, not used: the error reports the end.
            let _ = receiver.await;
        }
    }

    fn request_stop(&self) {
        self.engine.shared.stopping.store(true, Ordering::Release);
        self.engine.shared.writer_signal.raise();
        self.engine.shared.reclaim_signal.raise();
        self.engine.shared.scrub_signal.raise();
    }
}

impl Drop for Workers {
    fn drop(&mut self) {
        self.request_stop();
    }
}

/// Starts a thread whose panic stops the process, as a failed write does.
fn spawn(
    name: &'static str,
    engine: &Arc<Engine>,
    work: fn(&Engine),
    ended: oneshot::Sender<()>,
) -> io::Result<()> {
    let engine = Arc::clone(engine);
    let run = move || {
        if catch_unwind(AssertUnwindSafe(|| work(&engine))).is_err() {
            engine
                .shared
                .die(name, &io::Error::other("the thread panicked"));
        }
        // The disk has to be free for another log as soon as the end is reported.
        drop(engine);
        drop(ended);
    };
    std::thread::Builder::new()
        .name(name.to_owned())
        .spawn(run)
        .map(drop)
}

/// What the writer does next.
enum Next {
    Again,
    /// Wait so long for work; then leave a mark if `mark`.
    Wait {
        limit: Duration,
        mark: bool,
    },
    End,
}

fn write_step(engine: &Engine) -> Next {
    let shared = &engine.shared;
    let mut writer = lock(&engine.writer);
    let stopping = shared.stopping.load(Ordering::Acquire);
    shared.files.watchdog.begin_write();
    let step = writer.step(shared);
    shared.files.watchdog.end_write();
    match step {
        Step::Wrote => Next::Again,
        Step::Dead => Next::End,
        Step::Full if stopping => {
            writer.give_up();
            shared.close_queue();
            Next::End
        }
        Step::Full => {
            let limit = Duration::from_millis(shared.config.full_disk_retry_ms);
            Next::Wait { limit, mark: false }
        }
        Step::Idle if stopping => {
            {
                let mut queue = shared.queue();
                if !queue.pending.is_empty() {
                    return Next::Again;
                }
                queue.closed = true;
            }
            writer.mark(shared, true);
            shared.sync_extent();
            Next::End
        }
        Step::Idle if writer.is_marked() => Next::Wait {
            limit: LONG,
            mark: false,
        },
        Step::Idle => {
            let limit = Duration::from_millis(shared.config.idle_mark_ms);
            Next::Wait { limit, mark: true }
        }
    }
}

fn write_loop(engine: &Engine) {
    let shared = &engine.shared;
    loop {
        match write_step(engine) {
            Next::Again => {}
            Next::End => return,
            Next::Wait { limit, mark } => {
                if !shared.writer_signal.wait_blocking(limit) && mark {
                    shared.files.watchdog.begin_write();
                    lock(&engine.writer).mark(shared, false);
                }
            }
        }
    }
}

async fn write_task(engine: &Engine) {
    let shared = &engine.shared;
    loop {
        let flush_time = shared.disk().simulated_flush_time();
        let is_slow = !flush_time.is_zero() || shared.disk().simulates_hang(Operation::Sync);
        if is_slow && lock(&engine.writer).take_pending(shared) {
            shared.files.watchdog.begin_write();
            tokio::time::sleep(flush_time).await;
            shared.wait_out_hang(Operation::Sync).await;
        }
        match write_step(engine) {
            Next::Again => tokio::task::yield_now().await,
            Next::End => return,
            Next::Wait { limit, mark } => {
                if !shared.writer_signal.wait(limit).await && mark {
                    lock(&engine.writer).mark(shared, false);
                }
            }
        }
    }
}

/// Syncs the extent at most once in each reclaim interval, however often it is called.
fn extent_syncer(shared: &Shared) -> impl Fn() + Send {
    let interval = Duration::from_millis(shared.config.reclaim_interval_ms);
    let synced_at = Cell::new(Instant::now());
    move || {
        if synced_at.get().elapsed() >= interval {
            synced_at.set(Instant::now());
            shared.sync_extent();
        }
    }
}

/// How long the reclaimer waits after a run.
fn reclaim_pause(shared: &Shared, is_freeing: bool) -> Duration {
    let interval = Duration::from_millis(shared.config.reclaim_interval_ms);
    match is_freeing {
        true => interval / FREE_STEPS_PER_INTERVAL,
        false => interval,
    }
}

fn reclaim_loop(engine: &Engine) {
    let shared = &engine.shared;
    let rate = shared.config.compaction_bytes_per_second;
    let sync_extent_if_due = extent_syncer(shared);
    // Small sleeps are imprecise: bytes are gathered until they are worth one.
    let owed = Cell::new(0);
    let pace = |bytes: u64| {
        sync_extent_if_due();
        owed.set(owed.get() + bytes);
        let pause = Duration::from_nanos(owed.get().saturating_mul(1_000_000_000) / rate);
        // On a full disk, and during a stop, compaction runs at full speed.
        let hurry = !shared.has_room() || shared.stopping.load(Ordering::Acquire);
        if pause >= PAUSE && !hurry {
            owed.set(0);
            std::thread::sleep(pause);
        }
    };
    let mut cache_expiry = CacheExpiry::new();
    while !shared.stopping.load(Ordering::Acquire) && !shared.is_dead() {
        sync_extent_if_due();
        let is_freeing = lock(&engine.reclaimer).run(shared, &pace);
        cache_expiry.poll(shared);
        shared
            .reclaim_signal
            .wait_blocking(reclaim_pause(shared, is_freeing));
    }
}

async fn reclaim_task(engine: &Engine) {
    let shared = &engine.shared;
    let sync_extent_if_due = extent_syncer(shared);
    let mut cache_expiry = CacheExpiry::new();
    while !shared.stopping.load(Ordering::Acquire) && !shared.is_dead() {
        sync_extent_if_due();
        let is_freeing = lock(&engine.reclaimer).run(shared, &|_| {});
        cache_expiry.poll(shared);
        shared
            .reclaim_signal
            .wait(reclaim_pause(shared, is_freeing))
            .await;
    }
}

/// Pauses of the scrub are cut into pieces of this length, so that an end need not wait for them.
const SCRUB_PAUSE: Duration = Duration::from_millis(50);

fn ends(engine: &Engine) -> bool {
    let shared = &engine.shared;
    shared.stopping.load(Ordering::Acquire) || shared.is_dead()
}

fn scrub_loop(engine: &Engine) {
    let shared = &engine.shared;
    let rate = shared.config.scrub_bytes_per_second;
    let pace = |bytes: u64| {
        let mut rest = Duration::from_nanos(bytes.saturating_mul(1_000_000_000) / rate.max(1));
        while !rest.is_zero() && !ends(engine) {
            let piece = rest.min(SCRUB_PAUSE);
            std::thread::sleep(piece);
            rest -= piece;
        }
    };
    let pause = Duration::from_millis(shared.config.scrub_pause_ms);
    while rate > 0 && !ends(engine) {
        lock(&engine.scrubber).pass(shared, &pace);
        shared.scrub_signal.wait_blocking(pause);
    }
}

async fn scrub_task(engine: &Engine) {
    let shared = &engine.shared;
    let rate = shared.config.scrub_bytes_per_second;
    let pause = Duration::from_millis(shared.config.scrub_pause_ms);
    while rate > 0 && !ends(engine) {
        // Nothing sleeps in the middle of a file here: the pause comes after the whole pass.
        let read = Cell::new(0);
        lock(&engine.scrubber).pass(shared, &|bytes| read.set(read.get() + bytes));
        let owed = Duration::from_nanos(read.get().saturating_mul(1_000_000_000) / rate);
        shared.scrub_signal.wait(pause + owed).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{LogConfig, SimDisk};

    #[tokio::test(crate = "seeded")]
    async fn a_thread_that_panics_stops_the_process() {
        let disk = Arc::new(SimDisk::new(1));
        let log = crate::Log::open(disk.clone(), LogConfig::small(), Work::Task).unwrap();
        let (ended, end) = oneshot::channel();

        spawn("faulty", &log.workers.engine, |_| panic!("injected"), ended).unwrap();

        end.await.unwrap_err();
        assert_eq!(disk.aborted().unwrap(), "faulty: the thread panicked");
    }
}
