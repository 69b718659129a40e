//! The message bodies that a replica could neither read nor fetch from another replica.
//!
//! The list is only in memory: after a restart, readers and the scrub fill it again. It may name deleted messages, so the
//! owner of the state machine prunes it.

use std::collections::BTreeMap;
use std::time::Duration;

use hikyaku_tasks::Mutex;
use tokio::time::Instant;

/// The most bodies that are listed. Others are listed when they are read after these are gone.
const LISTED_MAX: usize = 4_096;

/// Unreadable bodies by log index and ordinal, each with the time since which all other members are known to lack it.
#[derive(Default)]
pub struct UnreadableBodies(Mutex<BTreeMap<(u64, u32), Option<Instant>>>);

impl UnreadableBodies {
    /// Lists a body whose read has failed. A node that did not respond may still have it.
    pub fn note(&self, name: (u64, u32)) {
        self.insert(name, None);
    }

    /// Lists a body that all other members lack too.
    pub(crate) fn note_lost(&self, name: (u64, u32)) {
        self.insert(name, Some(Instant::now()));
    }

    /// Stops counting a body as lost, because an intact copy may exist.
    pub(crate) fn note_uncertain(&self, name: (u64, u32)) {
        if let Some(since) = self.0.lock().get_mut(&name) {
            *since = None;
        }
    }

    fn insert(&self, name: (u64, u32), lost_at: Option<Instant>) {
        let mut bodies = self.0.lock();
        let since = bodies.entry(name).or_default();
        *since = since.or(lost_at);
        // The oldest stay, because later messages wait for them.
        if bodies.len() > LISTED_MAX {
            bodies.pop_last();
        }
    }

    /// Removes a body that is readable again, or no longer needed.
    pub fn forget(&self, name: (u64, u32)) {
        self.0.lock().remove(&name);
    }

    /// The listed bodies, oldest first.
    pub fn names(&self) -> Vec<(u64, u32)> {
        self.0.lock().keys().copied().collect()
    }

    /// Whether every read for at least this long has found that all members lack a body.
    pub fn is_lost_for(&self, name: (u64, u32), duration: Duration) -> bool {
        let since = self.0.lock().get(&name).copied().flatten();
        since.is_some_and(|since| since.elapsed() >= duration)
    }
}
