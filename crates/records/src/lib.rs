//! The cluster's own records: usage, the audit log, and the console's time series.
//!
//! Usage and audit records are entries of a `journal`, which is an internal queue. Time series are only in memory.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod audit;
mod journal;
mod time_series;
mod usage;

use std::sync::Arc;

use hikyaku_cluster::Node;
use hikyaku_tasks::Task;

use audit::buffer::AuditBuffer;
use usage::history::History;

pub use audit::buffer::AuditStats;
pub use audit::reader::{AuditCursor, AuditPage, AuditQuery, AuditReadError};
pub use audit::record::{AUDIT_OK, AuditActor, AuditRecord};
pub use audit::rule::AuditRule;
pub use audit::trail::{AuditError, AuditTrail};
pub use journal::restore::{JournalSource, RestoredEntry};
pub use journal::{
    InvalidJournalPosition, JOURNAL_APPEND_BODIES_MAX, JOURNAL_APPEND_BYTES_MAX, JournalEntry,
    JournalError, JournalId, JournalPosition, PositionMap, RestoredJournal,
};
pub use time_series::reader::{Chart, SeriesSubject, TenantTraffic};
pub use time_series::sampler::{Resources, Sampling};
pub use time_series::service::TimeSeries;
pub use time_series::slots::SeriesRange;
pub use time_series::traffic::{RequestFailure, ServedRequest};
pub use usage::counts::{HOUR_MS, Quantities, Usage, UsageKey};
pub use usage::entry::UsageEntry;
pub use usage::meter::{Charge, Meter, UsageTotals};
pub use usage::query::{UsageQuery, UsageRow};
pub use usage::store::UsageError;
pub use usage::tasks::Metering;

/// This process's part in the records.
pub struct Records {
    node: Arc<Node>,
    meter: Arc<Meter>,
    audit_buffer: Arc<AuditBuffer>,
    /// The cluster's usage, as far as this process has read it. The lock lets one reader at a time advance it.
    usage_history: tokio::sync::Mutex<History>,
    time_series: Arc<TimeSeries>,
    _audit_writer: Task,
}

impl Records {
    /// The node that stores them.
    pub fn node(&self) -> &Arc<Node> {
        &self.node
    }

    /// Counts the billed requests of this process.
    pub fn meter(&self) -> &Arc<Meter> {
        &self.meter
    }

    /// The console's time series.
    pub fn time_series(&self) -> &Arc<TimeSeries> {
        &self.time_series
    }
}
