//! Keeps the warnings that tenants can cause from flooding the log.

use std::collections::BTreeMap;
use std::time::Duration;

use hikyaku_metadata::TenantId;
use hikyaku_tasks::Mutex;
use tokio::time::Instant;

/// A tenant gets so many lines in each period.
const LINES_MAX: u32 = 20;
const PERIOD: Duration = Duration::from_secs(60);

/// The start of the period, and the lines of each tenant since.
#[derive(Debug, Default)]
pub struct LogLimit(Mutex<(Option<Instant>, BTreeMap<TenantId, u32>)>);

impl LogLimit {
    /// Counts a line, and returns whether it may be written.
    pub fn allows(&self, tenant: TenantId) -> bool {
        let (started, lines) = &mut *self.0.lock();
        if started.is_none_or(|started| started.elapsed() >= PERIOD) {
            (*started, *lines) = (Some(Instant::now()), BTreeMap::new());
        }
        let count = lines.entry(tenant).or_default();
        *count = count.saturating_add(1);
        *count <= LINES_MAX
    }
}
