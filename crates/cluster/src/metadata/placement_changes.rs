//! Counts the changes of placement that the metadata leader begins.

use std::sync::atomic::{AtomicU64, Ordering};

/// What a change of placement affects.
#[derive(Clone, Copy)]
pub enum PlacementChange {
    /// A group gains or loses a replica.
    Replica,
    /// A group gets another leader.
    Leader,
    /// A queue gets other partitions.
    Spread,
}

/// The counts since the start of this process.
#[derive(Default)]
pub struct PlacementChanges([AtomicU64; 3]);

impl PlacementChanges {
    /// Counts one change.
    pub fn count(&self, change: PlacementChange) {
        self.0[change as usize].fetch_add(1, Ordering::Relaxed);
    }

    /// The counts by the label of their kind.
    pub fn by_kind(&self) -> [(&'static str, u64); 3] {
        let get = |change: PlacementChange| self.0[change as usize].load(Ordering::Relaxed);
        [
            ("replica", get(PlacementChange::Replica)),
            ("leader", get(PlacementChange::Leader)),
            ("spread", get(PlacementChange::Spread)),
        ]
    }
}
