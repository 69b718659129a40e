//! Counts the rare paths that a run reaches, and crashes machines at the points at which a fault aims.
//!
//! The product marks both with trace events. A run is a process of its own, so the state is global.

mod names;

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Debug;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use hikyaku_storage::SimDisk;
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use tokio::runtime::{self, Handle};
use tracing::field::Field;
use tracing::{Event, Level};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::Context;
use tracing_subscriber::{Layer, Registry};

use names::{CRASH_POINTS, RARE_PATHS};

const RARE_PATH: &str = "rare_path";
const CRASH_POINT: &str = "crash_point";

/// The share of aimed crashes that interrupt an append, because few of those tear it.
const APPEND_SHARE: f64 = 0.15;

/// The share of aimed crashes that interrupt a handover, in a run that has many handovers.
const HANDOVER_SHARE: f64 = 0.7;

static STATE: Mutex<State> = Mutex::new(State {
    counts: BTreeMap::new(),
    aims: VecDeque::new(),
    disks: Vec::new(),
    prefers_handovers: false,
});

struct State {
    /// How often each rare path was reached, and how often a machine crashed at each point.
    counts: BTreeMap<String, u64>,
    /// The oldest is first. `None` has hit.
    aims: VecDeque<Option<&'static str>>,
    /// Each process has a runtime of its own.
    disks: Vec<(runtime::Id, Weak<SimDisk>)>,
    prefers_handovers: bool,
}

struct Markers;

fn state() -> MutexGuard<'static, State> {
    STATE.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Receives the product's markers.
pub fn layer() -> impl Layer<Registry> {
    let targets = [RARE_PATH, CRASH_POINT].map(|target| (target, Level::TRACE));
    Markers.with_filter(Targets::new().with_targets(targets))
}

/// Tells which disk the calling process uses.
pub fn register_disk(disk: &Arc<SimDisk>) {
    let process = Handle::current().id();
    state().disks.push((process, Arc::downgrade(disk)));
}

/// Aims most crashes at the steps of handovers.
pub fn prefer_handovers() {
    state().prefers_handovers = true;
}

/// Draws a crash point, at which the disk of the next machine to reach it halts.
pub fn aim_crash(rng: &mut StdRng) -> &'static str {
    let prefers_handovers = state().prefers_handovers;
    let point = if prefers_handovers && rng.random_bool(HANDOVER_SHARE) {
        let steps = Vec::from_iter(
            CRASH_POINTS
                .iter()
                .filter(|point| point.starts_with("handover_")),
        );
        **steps.choose(rng).expect("a handover has steps")
    } else if rng.random_bool(APPEND_SHARE) {
        "append_written"
    } else {
        *CRASH_POINTS.choose(rng).expect("there are crash points")
    };
    state().aims.push_back(Some(point));
    point
}

/// Ends the oldest aim, whether it has hit or not.
pub fn end_oldest_aim() {
    state().aims.pop_front();
}

/// Prints a line for each rare path and crash point, which the long runs add up.
pub fn print_counts() {
    let state = state();
    for (prefix, names) in [("", RARE_PATHS), ("crash_at_", CRASH_POINTS)] {
        for name in names {
            let count = state.counts.get(*name).unwrap_or(&0);
            println!("reached {prefix}{name} {count}");
        }
    }
}

impl State {
    /// Halts the calling process's disk if a crash is aimed at this point; `None` otherwise.
    fn crash_at(&mut self, point: &str) -> Option<()> {
        let aim = self.aims.iter_mut().find(|aim| **aim == Some(point))?;
        let process = Handle::try_current().ok()?.id();
        let (_, disk) = self.disks.iter().find(|(other, _)| *other == process)?;
        let disk = disk.upgrade().filter(|disk| !disk.is_dead())?;
        disk.halt(point);
        *aim = None;
        Some(())
    }
}

impl Layer<Registry> for Markers {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, Registry>) {
        let mut name = String::new();
        event.record(&mut |_: &Field, message: &dyn Debug| name = format!("{message:?}"));
        let is_rare_path = event.metadata().target() == RARE_PATH;
        let listed = if is_rare_path {
            RARE_PATHS
        } else {
            CRASH_POINTS
        };
        assert!(listed.contains(&&*name), "names.rs does not list {name}");
        let mut state = state();
        if is_rare_path || state.crash_at(&name).is_some() {
            *state.counts.entry(name).or_default() += 1;
        }
    }
}
