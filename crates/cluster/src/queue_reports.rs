//! What this node has done with the copies for a queue, until it is reported to that queue.

use std::collections::BTreeMap;

use hikyaku_queue::{QueueId, Report, SKIPPED_COPIES};
use hikyaku_tasks::Mutex;
use tokio::sync::Notify;

/// The reports by queue.
#[derive(Default)]
pub struct QueueReports {
    reports: Mutex<BTreeMap<QueueId, Report>>,
    added: Notify,
}

impl QueueReports {
    /// Counts a copy that was skipped for each of these full queues.
    pub fn add_skipped(&self, queues: &[QueueId]) {
        for queue in queues {
            self.change(*queue, |report| {
                report.failed = report.failed.saturating_add(1)
            });
        }
    }

    pub(crate) fn add_dead_letters(&self, queue: QueueId, count: u32) {
        self.change(queue, |report| {
            report.dead_lettered = report.dead_lettered.saturating_add(count)
        });
    }

    /// Keeps a failed report for the next attempt. Dead letters only mark their queue, so they may be reported twice; skipped
    /// copies must not.
    pub fn put_back(&self, queue: QueueId, failed: &Report, may_have_counted: bool) {
        let skipped = if may_have_counted { 0 } else { failed.failed };
        if skipped > 0 || failed.dead_lettered > 0 {
            self.change(queue, |report| {
                report.failed = report.failed.saturating_add(skipped);
                report.dead_lettered = report.dead_lettered.saturating_add(failed.dead_lettered);
            });
        }
    }

    /// Waits for some, and takes them.
    pub async fn take(&self) -> BTreeMap<QueueId, Report> {
        self.added.notified().await;
        std::mem::take(&mut self.reports.lock())
    }

    fn change(&self, queue: QueueId, change: impl FnOnce(&mut Report)) {
        let mut reports = self.reports.lock();
        change(
            reports
                .entry(queue)
                .or_insert_with(|| Report::new(SKIPPED_COPIES)),
        );
        self.added.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(crate = "seeded")]
    async fn a_failed_report_is_repeated_without_counting_a_skipped_copy_twice() {
        let (reports, queue) = (QueueReports::default(), QueueId(1));
        reports.add_skipped(&[queue]);
        reports.add_dead_letters(queue, 1);
        let mut report = reports.take().await.remove(&queue).unwrap();
        for (may_have_counted, skipped) in [(false, 1), (true, 0)] {
            reports.put_back(queue, &report, may_have_counted);
            report = reports.take().await.remove(&queue).unwrap();
            assert_eq!((report.dead_lettered, report.failed), (1, skipped));
        }
    }
}
