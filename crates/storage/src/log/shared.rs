//! What the readers and the workers of a log share.
//!
//! Locks, taken in this order and never held during file access: first the one of a worker (`Engine`),
//! then `state`, then `queue`. A submission changes the state that its group reads back and joins the
//! queue under one hold of `state`, so both have the same order.

use crate::config::LogConfig;
use crate::disk::Disk;
use crate::disk::space::DiskSpace;
use crate::extent::ExtentFile;
use crate::integrity::damage::{DamageLedger, Finding};
use crate::log::flush_time::FlushTime;
use crate::log::signal::Signal;
use crate::log::state::{Change, Pending, Queue, State};
use crate::segment::files::Files;
use crate::segment::{Heat, SectionCache};
use crate::stats::{Counters, DamageCounts, LogStats};
use crate::types::{Done, GroupId, LogId, Work};
use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::sync::watch;

/// How far unwritten entries may exceed the cache, in bytes. A leader commits with its followers' disks, so nothing else
/// makes it wait for its own.
const BACKLOG_BYTES_MAX: usize = 64 << 20;

/// What readers and workers share.
pub(crate) struct Shared {
    pub(crate) files: Files,
    pub(crate) extent: ExtentFile,
    pub(crate) config: LogConfig,
    pub(crate) work: Work,
    pub(crate) counters: Counters,
    pub(crate) flush_time: Mutex<FlushTime>,
    pub(crate) damage: DamageLedger,
    /// Whether the volume has the file of `integrity::loss_marker`.
    pub(crate) has_loss_marker: AtomicBool,
    /// What was in quarantine when the log was opened.
    pub(crate) quarantined_files: Vec<String>,
    /// Whether a check found bodies missing, by group and incarnation. Held during a check, and taken before `state`.
    pub(crate) missing_bodies: Mutex<BTreeMap<(GroupId, u64), bool>>,
    pub(crate) sections: SectionCache,
    pub(crate) writer_signal: Arc<Signal>,
    pub(crate) reclaim_signal: Signal,
    pub(crate) scrub_signal: Signal,
    pub(crate) wanted: watch::Sender<Vec<GroupId>>,
    /// Notifies when the level changes.
    pub(crate) space: watch::Sender<DiskSpace>,
    pub(crate) unpurged_bytes: AtomicU64,
    /// Whether entries are kept for followers that were away.
    pub(crate) has_followers: AtomicBool,
    /// Whether [`BACKLOG_BYTES_MAX`] is exceeded. Changed only under `state`.
    pub(crate) is_backlogged: AtomicBool,
    pub(crate) stopping: AtomicBool,
    /// The active segment is to be sealed: something in it is damaged, and the next one restates what
    /// may be.
    pub(crate) rotate: AtomicBool,
    dead: AtomicBool,
    /// One checkpoint is written at a time: they compete for the same disk as the log.
    pub(crate) checkpointing: Mutex<()>,
    state: Mutex<State>,
    queue: Mutex<Queue>,
}

/// Takes a lock. A poisoned lock guards state that may be half changed, so it stops the process, as a failed write does.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(|_| {
        tracing::error!("an earlier panic poisoned a lock of the log; exiting");
        std::process::abort()
    })
}

impl Shared {
    pub(crate) fn new(
        files: Files,
        extent: ExtentFile,
        config: LogConfig,
        work: Work,
        state: State,
        findings: Vec<Finding>,
    ) -> Shared {
        let damage = DamageLedger::default();
        damage.take_in(findings);
        Shared {
            sections: SectionCache::new(config.footer_cache_bytes),
            files,
            extent,
            config,
            work,
            counters: Counters::default(),
            flush_time: Mutex::default(),
            damage,
            has_loss_marker: AtomicBool::new(false),
            quarantined_files: Vec::new(),
            missing_bodies: Mutex::default(),
            writer_signal: Arc::default(),
            reclaim_signal: Signal::default(),
            scrub_signal: Signal::default(),
            wanted: watch::Sender::new(Vec::new()),
            space: watch::Sender::default(),
            unpurged_bytes: AtomicU64::new(0),
            has_followers: AtomicBool::new(true),
            is_backlogged: AtomicBool::new(false),
            stopping: AtomicBool::new(false),
            rotate: AtomicBool::new(false),
            dead: AtomicBool::new(false),
            checkpointing: Mutex::default(),
            state: Mutex::new(state),
            queue: Mutex::default(),
        }
    }

    pub(crate) fn disk(&self) -> &dyn Disk {
        &*self.files.disk
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    pub(crate) fn queue(&self) -> MutexGuard<'_, Queue> {
        lock(&self.queue)
    }

    pub(crate) fn is_dead(&self) -> bool {
        self.dead.load(Ordering::Acquire)
    }

    /// Stops the log after a failed write or sync: what is on the disk is unknown. A real process ends
    /// here; a simulated one answers nothing more.
    pub(crate) fn die(&self, reason: &str, error: &io::Error) {
        if !self.dead.swap(true, Ordering::AcqRel) {
            self.disk().abort(&format!("{reason}: {error}"));
        }
        self.close_queue();
        self.writer_signal.raise();
        self.reclaim_signal.raise();
        self.scrub_signal.raise();
    }

    /// Makes the recorded end of the log durable.
    pub(crate) fn sync_extent(&self) {
        if !self.is_dead()
            && let Err(error) = self.extent.sync()
        {
            self.die("cannot sync the extent of the log", &error);
        }
    }

    /// Takes nothing any longer, and answers nothing that waits.
    pub(crate) fn close_queue(&self) {
        let mut queue = self.queue();
        queue.closed = true;
        let unanswered = std::mem::take(&mut queue.pending);
        drop(queue);
        // Callbacks run foreign code when they are dropped: not under the lock.
        drop(unanswered);
    }

    /// Changes what the group reads back and queues the change for the writer. Refused when the
    /// replica was dropped whose handle this comes from.
    pub(crate) fn submit(
        &self,
        group: GroupId,
        incarnation: u64,
        change: Change,
        done: Option<Done>,
    ) {
        let state = self.state();
        if state.incarnation(group) == incarnation {
            self.enqueue(state, group, change, done);
            return;
        }
        drop(state);
        if let Some(done) = done {
            done(Err(dropped_error()));
        }
    }

    pub(crate) fn enqueue(
        &self,
        mut state: MutexGuard<'_, State>,
        group: GroupId,
        change: Change,
        done: Option<Done>,
    ) {
        let mut queue = self.queue();
        if queue.closed {
            drop((queue, state));
            // After a disk failure nothing is answered; after an orderly end this error is.
            if let Some(done) = done.filter(|_| !self.is_dead()) {
                done(Err(io::Error::new(
                    io::ErrorKind::BrokenPipe,
                    "the log is closed",
                )));
            }
            return;
        }
        state.submitted(group, &change);
        self.note_backlog(&state);
        if matches!(change, Change::Forget) {
            queue.committed.remove(&group);
            self.damage.forget(group);
        }
        let sequence = state.cache.next_sequence();
        let is_append = matches!(change, Change::Append(_));
        queue.pending.push_back(Pending {
            group,
            change,
            done,
            sequence,
        });
        drop((queue, state));
        if is_append {
            // Other groups may be about to append too, and can share the flush.
            self.writer_signal.raise_after_ready_tasks();
        } else {
            self.writer_signal.raise();
        }
    }

    /// Updates `is_backlogged`. The cache exceeds its limit only with entries that are not written yet.
    pub(crate) fn note_backlog(&self, state: &State) {
        let excess = state.cache.bytes().saturating_sub(self.config.cache_bytes);
        self.is_backlogged
            .store(excess > BACKLOG_BYTES_MAX, Ordering::Relaxed);
    }

    /// Remembers the committed mark; the next batch writes it.
    pub(crate) fn submit_committed(
        &self,
        group: GroupId,
        incarnation: u64,
        committed: Option<LogId>,
    ) {
        let mut state = self.state();
        if state.incarnation(group) != incarnation {
            return;
        }
        let markers = &mut state.groups.entry(group).or_default().markers;
        markers.commit(committed);
        self.queue().committed.insert(group, markers.committed);
    }

    /// The numbers of this moment.
    pub(crate) fn stats(&self) -> LogStats {
        let state = self.state();
        let hot = state
            .sealed
            .values()
            .filter(|segment| segment.heat == Heat::Hot);
        let hot = hot.count() as u64 + 1;
        let flushes = self.counters.flushes.each_ref().map(|count| count.get());
        LogStats {
            batches: flushes.iter().sum(),
            flushes,
            flush_us: self.counters.flush_us.get(),
            syncs: self.counters.syncs.get(),
            operations: self.counters.operations.get(),
            bytes_appended: self.counters.bytes_appended.get(),
            bytes_compacted: self.counters.bytes_compacted.get(),
            segments_freed: self.counters.segments_freed.get(),
            segments_hot: hot,
            segments_cold: state.sealed.len() as u64 + 1 - hot,
            segments_spare: self.files.spare_count() as u64,
            disk_bytes: state.log_bytes() + self.files.unused_bytes(),
            space: *self.space.borrow(),
            unpurged_bytes: self.unpurged_bytes.load(Ordering::Relaxed),
            cache_bytes: state.cache.bytes() as u64,
            cache_hits: self.counters.cache_hits.get(),
            cache_misses: self.counters.cache_misses.get(),
            scrubbed_bytes: self.counters.scrubbed_bytes.get(),
            damage: DamageCounts::of(&self.damage),
            checkpoints: self.counters.checkpoints.get(),
            full_disk_waits: self.counters.full_disk_waits.get(),
        }
    }
}

pub(crate) fn dead_error() -> io::Error {
    io::Error::other("the log stopped after a disk failure")
}

/// The answer to a handle whose replica was dropped.
pub(crate) fn dropped_error() -> io::Error {
    io::Error::new(io::ErrorKind::NotFound, "the replica was dropped")
}
