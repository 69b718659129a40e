//! The store's connection, and whether its table is bloated with deleted rows.

use std::time::Duration;

use tokio::time::Instant;
use tracing::info;

use crate::database::bounds::Bounds;
use crate::database::catalog::Health;
use crate::database::transaction::Transactions;

/// From this many dead rows, passing them takes about a millisecond.
const DEAD_ROWS_MIN: i64 = 5_000;

/// Bloat has ended when the vacuum horizon has moved in this many consecutive inspections.
const RECOVERY_INSPECTIONS: u32 = 10;

/// Locked for each transaction, so that the bounds change in the order of the transactions.
pub(super) struct State {
    pub(super) database: Transactions,
    pub(super) bloat: Option<Bloat>,
    /// The vacuum horizon at the latest inspection.
    pub(super) horizon: Option<String>,
}

/// The state while a snapshot keeps many deleted rows in the table.
#[derive(Debug)]
pub(super) struct Bloat {
    pub(super) bounds: Option<Bounds>,
    pub(super) full_scan_at: Instant,
    /// The durations of the latest polls. A single slow one causes no pause.
    pub(super) polls: [Duration; 3],
    recovered_inspections: u32,
}

impl State {
    pub(super) fn update_bloat(&mut self, health: &Health) {
        let is_stalled = health.horizon.is_some() && health.horizon == self.horizon;
        let is_bloated = is_stalled && health.dead_rows >= DEAD_ROWS_MIN;
        self.horizon.clone_from(&health.horizon);
        match &mut self.bloat {
            None if is_bloated => {
                info!(
                    dead_rows = health.dead_rows,
                    "an old snapshot keeps deleted rows in the table"
                );
                self.bloat = Some(Bloat {
                    bounds: None,
                    full_scan_at: Instant::now(),
                    polls: Default::default(),
                    recovered_inspections: 0,
                });
            }
            None => {}
            Some(bloat) if is_bloated => bloat.recovered_inspections = 0,
            Some(bloat) if bloat.recovered_inspections < RECOVERY_INSPECTIONS => {
                bloat.recovered_inspections += 1
            }
            Some(_) => {
                info!("deleted rows can be vacuumed again");
                self.bloat = None;
            }
        }
    }
}
