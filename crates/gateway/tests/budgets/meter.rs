//! Counts memory whenever a task yields, and the steps between two yields.
//!
//! A step is an allocation, 256 allocated bytes, the test of a condition, or 32 steps of a policy. Work that a server moves
//! off the threads of its runtime has none.

use std::alloc::System;
use std::cell::{Cell, RefCell};
use std::sync::{Arc, Mutex, PoisonError};

use hikyaku_delivery::Delivery;
use hikyaku_storage::SimDisk;
use stats_alloc::{INSTRUMENTED_SYSTEM, Stats, StatsAlloc};

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

/// The allocator counts every thread, so tests run one at a time.
static MEASURING: Mutex<()> = Mutex::new(());

const BYTES_PER_STEP: usize = 256;
const POLICY_STEPS_PER_STEP: usize = 32;

/// The highest values since [`take_peaks`].
#[derive(Clone, Copy, Default)]
pub struct Peaks {
    pub held_bytes: usize,
    pub reserved_bytes: usize,
    pub steps: usize,
    /// What one job outside the runtime has allocated without a memory slot. A server runs any number of them at once.
    pub unbounded_job_bytes: usize,
}

/// What spawned tasks have done. The test's own future is no such task, so the work of its clients is left out.
#[derive(Clone, Copy, Default)]
pub struct TaskWork {
    pub polls: usize,
    pub allocations: usize,
    /// Without the growth of the disks.
    pub allocated_bytes: usize,
}

type Disks = Vec<Arc<SimDisk>>;

thread_local! {
    static PEAKS: Cell<Peaks> = Cell::default();
    static SERVER: RefCell<Option<(Disks, Arc<Delivery>)>> = RefCell::default();
    /// The steps of the running task so far, and the total at which they were last counted.
    static POLL: Cell<(usize, usize)> = Cell::default();
    static DISK_BEFORE: Cell<usize> = Cell::default();
    static OFF_THREAD_DEPTH: Cell<usize> = Cell::default();
    static ALLOCATED_BEFORE_JOB: Cell<usize> = Cell::default();
    static STATS_BEFORE_POLL: Cell<Stats> = Cell::default();
    static TASK_WORK: Cell<TaskWork> = Cell::default();
}

/// Runs a test on a paused clock, with the meter attached to each poll of a task.
pub fn run(test: impl Future<Output = ()>) {
    let _alone = MEASURING.lock().unwrap_or_else(PoisonError::into_inner);
    hikyaku_delivery::cpu_bound::observe(|begins| {
        count_steps();
        count_job(begins);
        OFF_THREAD_DEPTH.set(if begins {
            OFF_THREAD_DEPTH.get() + 1
        } else {
            OFF_THREAD_DEPTH.get() - 1
        });
    });
    let mut builder = seeded::runtime::Builder::new_current_thread();
    builder.enable_all().start_paused(true);
    builder.on_before_task_poll(|_| {
        DISK_BEFORE.set(disk_bytes());
        POLL.set((0, total_steps()));
        STATS_BEFORE_POLL.set(ALLOCATOR.stats());
    });
    builder.on_after_task_poll(|_| after_poll());
    builder.build().unwrap().block_on(test);
    SERVER.take();
}

/// Names the disks, whose files are not the server's memory, and what has the budgets.
pub fn attach(disks: Disks, delivery: Arc<Delivery>) {
    SERVER.set(Some((disks, delivery)));
}

/// The memory of the process, without the disk.
pub fn held_bytes() -> usize {
    let stats = ALLOCATOR.stats();
    (stats.bytes_allocated - stats.bytes_deallocated).saturating_sub(disk_bytes())
}

/// How often the process has allocated or reallocated.
pub fn allocations() -> usize {
    let stats = ALLOCATOR.stats();
    stats.allocations + stats.reallocations
}

pub fn take_peaks() -> Peaks {
    PEAKS.take()
}

/// The work since the last call.
pub fn take_task_work() -> TaskWork {
    TASK_WORK.take()
}

fn disk_bytes() -> usize {
    SERVER.with_borrow(|server| {
        server.as_ref().map_or(0, |(disks, _)| {
            disks.iter().map(|disk| disk.heap_bytes()).sum()
        })
    })
}

fn total_steps() -> usize {
    let stats = ALLOCATOR.stats();
    stats.allocations
        + stats.bytes_allocated / BYTES_PER_STEP
        + hikyaku_pattern::tests_on_this_thread() as usize
        + hikyaku_aws::policy::steps_on_this_thread() as usize / POLICY_STEPS_PER_STEP
}

fn count_steps() {
    let ((steps, counted), total) = (POLL.get(), total_steps());
    let more = if OFF_THREAD_DEPTH.get() == 0 {
        total - counted
    } else {
        0
    };
    POLL.set((steps + more, total));
}

fn count_job(begins: bool) {
    let allocated = ALLOCATOR.stats().bytes_allocated;
    let bytes = allocated - ALLOCATED_BEFORE_JOB.replace(allocated);
    let has_slot = SERVER.with_borrow(|server| {
        server.as_ref().is_some_and(|(_, delivery)| {
            delivery.event_memory.is_in_use() || delivery.filter_memory.is_in_use()
        })
    });
    if !begins && !has_slot {
        let peaks = PEAKS.get();
        PEAKS.set(Peaks {
            unbounded_job_bytes: peaks.unbounded_job_bytes.max(bytes),
            ..peaks
        });
    }
}

fn count_task_work() {
    let stats = ALLOCATOR.stats() - STATS_BEFORE_POLL.get();
    let disk_growth = disk_bytes().saturating_sub(DISK_BEFORE.get());
    let mut work = TASK_WORK.get();
    work.polls += 1;
    work.allocations += stats.allocations + stats.reallocations;
    work.allocated_bytes += stats.bytes_allocated.saturating_sub(disk_growth);
    TASK_WORK.set(work);
}

fn after_poll() {
    count_task_work();
    count_steps();
    let reserved = SERVER.with_borrow(|server| {
        server.as_ref().map_or(0, |(_, delivery)| {
            delivery.node().router().body_memory().used_bytes()
        })
    });
    let disk_steps = disk_bytes().saturating_sub(DISK_BEFORE.get()) / BYTES_PER_STEP;
    let peaks = PEAKS.get();
    PEAKS.set(Peaks {
        held_bytes: peaks.held_bytes.max(held_bytes()),
        reserved_bytes: peaks.reserved_bytes.max(reserved),
        steps: peaks.steps.max(POLL.get().0.saturating_sub(disk_steps)),
        ..peaks
    });
}
