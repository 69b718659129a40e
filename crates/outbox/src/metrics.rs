//! The relay's metrics and its readiness.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use hikyaku_prometheus::write_metrics;

use crate::database::Backlog;
use crate::row::Outcome;

/// How long an inspection of the table stays valid. There is one each second, unless the database hangs.
const INSPECTION_VALIDITY: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(crate) struct Metrics {
    is_active: AtomicBool,
    is_connected: AtomicBool,
    sent: AtomicU64,
    retries: AtomicU64,
    table: Mutex<Table>,
}

#[derive(Clone, Copy, Debug)]
struct Table {
    /// The latest measurement and its time.
    backlog: Option<(Backlog, Instant)>,
    /// Whether the latest inspection found that the relay sees all rows.
    is_visible: bool,
    /// When that was last so, or else the relay's start.
    visible_at: Instant,
}

impl Metrics {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            is_active: AtomicBool::new(false),
            is_connected: AtomicBool::new(false),
            sent: AtomicU64::new(0),
            retries: AtomicU64::new(0),
            table: Mutex::new(Table {
                backlog: None,
                is_visible: false,
                visible_at: now,
            }),
        }
    }

    pub(crate) fn set_active(&self, is_active: bool) {
        self.is_active.store(is_active, Relaxed);
    }

    pub(crate) fn set_connected(&self, is_connected: bool) {
        self.is_connected.store(is_connected, Relaxed);
    }

    pub(crate) fn set_backlog(&self, backlog: Backlog) {
        self.table().backlog = Some((backlog, Instant::now()));
    }

    /// Records that the table has a row of unknown age.
    pub(crate) fn assume_backlog(&self) {
        let mut table = self.table();
        let (backlog, _) = table
            .backlog
            .get_or_insert((Backlog::default(), Instant::now()));
        backlog.oldest_age_seconds.get_or_insert(0.0);
    }

    pub(crate) fn set_visible(&self, is_visible: bool) {
        let mut table = self.table();
        table.is_visible = is_visible;
        if is_visible {
            table.visible_at = Instant::now();
        }
    }

    /// A standby is ready too, or a rolling update would wait for it without end.
    pub(crate) fn readiness(&self) -> Result<(), &'static str> {
        match (self.is_connected.load(Relaxed), self.table().is_visible) {
            (false, _) => Err("not connected to the database"),
            (true, false) => Err("row-level security can hide rows"),
            (true, true) => Ok(()),
        }
    }

    pub(crate) fn count(&self, outcome: &Outcome) {
        let counter = match outcome {
            Outcome::Sent => &self.sent,
            Outcome::Retry(_) => &self.retries,
            Outcome::Failed(_) => return,
        };
        counter.fetch_add(1, Relaxed);
    }

    /// Prometheus's text format. While the relay cannot see all rows, the age is that which an unseen row may have.
    pub(crate) fn render(&self, now: Instant) -> String {
        let mut text = String::new();
        let flag = |flag: &AtomicBool| u8::from(flag.load(Relaxed));
        write_metrics! { &mut text;
            gauge hikyaku_outbox_active "Whether this relay is the active one." => flag(&self.is_active);
            gauge hikyaku_outbox_database_up "Whether this relay is connected to the database." => flag(&self.is_connected);
            counter hikyaku_outbox_sent_total "Rows that this relay has sent." => self.sent.load(Relaxed);
            counter hikyaku_outbox_retries_total "Sends of a row that failed and are retried." => self.retries.load(Relaxed);
        }
        let table = *self.table();
        let unseen = now.saturating_duration_since(table.visible_at);
        let is_current = self.readiness().is_ok() && unseen < INSPECTION_VALIDITY;
        let mut age = if is_current {
            0.0
        } else {
            unseen.as_secs_f64()
        };
        if let Some((backlog, measured_at)) = table.backlog {
            let since = now.saturating_duration_since(measured_at).as_secs_f64();
            age = f64::max(
                age,
                backlog.oldest_age_seconds.map_or(0.0, |age| age + since),
            );
            write_metrics! { &mut text;
                gauge hikyaku_outbox_failed_rows "Rows that cannot be sent until they are corrected." => backlog.failed_rows;
            }
        }
        write_metrics! { &mut text;
            gauge hikyaku_outbox_oldest_row_age_seconds "The age of the oldest row, or the time since the relay saw all rows."
                => format!("{age:.3}");
        }
        text
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::{Backlog, Metrics};

    #[test]
    fn the_age_grows_unless_the_table_is_known_to_be_empty() {
        for (is_connected, is_visible, oldest_age_seconds, seconds, shown) in [
            (true, true, None, 2, "0.000"),
            (true, true, Some(1.5), 2, "3.500"),
            (false, true, Some(1.5), 60, "61.500"),
            (false, true, None, 2, "2.000"),
            (true, false, None, 2, "2.000"),
            (true, true, None, 60, "60.000"),
        ] {
            let start = Instant::now();
            let metrics = Metrics::new(start);
            let backlog = Backlog {
                oldest_age_seconds,
                failed_rows: 0,
            };
            metrics.set_connected(is_connected);
            metrics.table().is_visible = is_visible;
            metrics.table().backlog = Some((backlog, start));
            let text = metrics.render(start + Duration::from_secs(seconds));
            let line = format!("\nhikyaku_outbox_oldest_row_age_seconds {shown}\n");
            assert!(text.contains(&line), "{text}");
        }
    }
}
