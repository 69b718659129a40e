//! Fails a run in which a leader finds that a follower has lost acknowledged entries, unless a disk image explains the loss.
//!
//! The leader sends such entries again, so clients would rarely notice a follower that acknowledges before its flush.
//! The check misses a follower that is found stale and replaced before its log is compared.
//! A run is a process of its own, so the state is global.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use tracing::{Event, Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::Context;
use tracing_subscriber::registry::LookupSpan;

/// The only warning of this module of openraft is `follower log is reverted`.
const TARGET: &str = "openraft::progress::entry::update";

static REVERSIONS: AtomicU64 = AtomicU64::new(0);
static UNEXPLAINED_REVERSIONS: AtomicU64 = AtomicU64::new(0);
static HAS_RESTORED_IMAGE: AtomicBool = AtomicBool::new(false);

struct Warnings;

impl<S: Subscriber> Layer<S> for Warnings {
    fn on_event(&self, _: &Event<'_>, _: Context<'_, S>) {
        REVERSIONS.fetch_add(1, Ordering::Relaxed);
        if !HAS_RESTORED_IMAGE.load(Ordering::Relaxed) {
            UNEXPLAINED_REVERSIONS.fetch_add(1, Ordering::Relaxed);
        }
    }
}

/// Receives openraft's warnings about reverted logs.
pub fn layer<S: Subscriber + for<'a> LookupSpan<'a>>() -> impl Layer<S> {
    Warnings.with_filter(Targets::new().with_target(TARGET, Level::WARN))
}

/// Tolerates reverted logs for the rest of the run.
pub fn note_restored_image() {
    HAS_RESTORED_IMAGE.store(true, Ordering::Relaxed);
}

/// How often a leader has found a follower's log reverted.
pub fn count() -> u64 {
    REVERSIONS.load(Ordering::Relaxed)
}

/// # Panics
/// If a log was reverted before any image was restored.
pub fn check() {
    let unexplained = UNEXPLAINED_REVERSIONS.load(Ordering::Relaxed);
    assert!(
        unexplained == 0,
        "followers lost acknowledged entries {unexplained} times; HIKYAKU_LOG={TARGET}=warn shows when"
    );
}
