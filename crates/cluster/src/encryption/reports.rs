//! The wrapping keys that other processes recently reported to this node.
//!
//! Routers cannot be queried, so the reports travel with Watch requests and responses, as conditions do.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use hikyaku_proto::node as wire;
use hikyaku_tasks::Mutex;
use tokio::time::Instant;

use crate::health::REPORT_LIFETIME;

/// The most reports that are kept, which add 25 KB to a Watch response.
const REPORTS_MAX: usize = 1_024;

/// The latest report of each process that follows this node.
#[derive(Default)]
pub struct KeyReports(Mutex<BTreeMap<u64, (Instant, wire::KeyReport)>>);

impl KeyReports {
    /// The processes whose latest Watch request is more recent than `age`.
    pub fn senders_within(&self, age: Duration) -> BTreeSet<u64> {
        let reports = self.0.lock();
        let recent = reports.iter().filter(|(_, (at, _))| at.elapsed() < age);
        recent.map(|(node, _)| *node).collect()
    }

    /// Records the report in a Watch request. Returns all reports and `own` if the request is for the cluster status.
    pub fn exchange(
        &self,
        own: wire::KeyReport,
        request: &wire::WatchRequest,
    ) -> Vec<wire::KeyReport> {
        let mut reports = self.0.lock();
        if request.progress || reports.len() == REPORTS_MAX {
            reports.retain(|_, (at, _)| at.elapsed() < REPORT_LIFETIME);
        }
        if let Some(sender) = &request.health
            && (reports.len() < REPORTS_MAX || reports.contains_key(&sender.node))
        {
            let report = wire::KeyReport {
                node: sender.node,
                ..request.keys.unwrap_or_default()
            };
            reports.insert(sender.node, (Instant::now(), report));
        }
        if !request.progress {
            return Vec::new();
        }
        let others = reports.values().map(|(_, report)| *report);
        others.chain([own]).collect()
    }
}
