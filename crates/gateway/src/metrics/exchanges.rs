//! Counts token exchanges: for metrics, and to bound what a flood adds to the server log and the audit log.

use std::collections::BTreeMap;
use std::sync::MutexGuard;

use hikyaku_prometheus::write_metrics;
use hikyaku_tasks::Mutex;

/// The rejections for one reason that are logged in a minute.
const LOGGED_PER_MINUTE: u64 = 20;

/// The sessions of one role that are audited in an hour.
const AUDITED_PER_HOUR: u64 = 10_000;

/// The counts of this process.
#[derive(Default)]
pub(crate) struct ExchangeMetrics(Mutex<Counts>);

#[derive(Default)]
struct Counts {
    rejected: BTreeMap<&'static str, u64>,
    unaudited: u64,
    by_reason: Window<&'static str>,
    by_role: Window<u128>,
}

/// Counts that restart in each period.
#[derive(Default)]
struct Window<K> {
    period: u64,
    counts: BTreeMap<K, u64>,
}

impl ExchangeMetrics {
    /// Counts a rejection, and returns whether to log it.
    pub(crate) fn count_rejection(&self, reason: &'static str, now_ms: u64) -> bool {
        let mut counts = self.lock();
        *counts.rejected.entry(reason).or_default() += 1;
        counts.by_reason.increment(reason, now_ms / 60_000) <= LOGGED_PER_MINUTE
    }

    /// Counts a new session, and returns whether to audit it.
    pub(crate) fn count_session(&self, role_id: u128, now_ms: u64) -> bool {
        let mut counts = self.lock();
        let is_audited = counts.by_role.increment(role_id, now_ms / 3_600_000) <= AUDITED_PER_HOUR;
        counts.unaudited += u64::from(!is_audited);
        is_audited
    }

    pub(crate) fn write(&self, page: &mut String) {
        let counts = self.lock();
        write_metrics! { page;
            counter hikyaku_web_identity_rejections_total[reason]
                "Web identity tokens that were not exchanged for a session." => &counts.rejected;
            counter hikyaku_web_identity_unaudited_sessions_total
                "Sessions whose start is not in the audit log, because their role exceeded its hourly limit of records." =>
                counts.unaudited;
        }
    }

    fn lock(&self) -> MutexGuard<'_, Counts> {
        self.0.lock()
    }
}

impl<K: Ord> Window<K> {
    fn increment(&mut self, key: K, period: u64) -> u64 {
        if std::mem::replace(&mut self.period, period) != period {
            self.counts.clear();
        }
        let count = self.counts.entry(key).or_default();
        *count += 1;
        *count
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_hides_no_other_reason_and_no_later_rejection() {
        let metrics = ExchangeMetrics::default();
        let logged = (0..100).filter(|now_ms| metrics.count_rejection("signature", *now_ms));
        assert_eq!(logged.count() as u64, LOGGED_PER_MINUTE);
        assert!(metrics.count_rejection("subject", 100));
        assert!(metrics.count_rejection("signature", 60_000));
    }
}
