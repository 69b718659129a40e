//! The conditions raised in this process, and those that other processes recently reported to it.
//!
//! A router has no peer port, so it cannot be queried. It sends its conditions with each Watch request, and nodes
//! relay them to whoever collects the cluster status.

use std::collections::BTreeMap;
use std::sync::MutexGuard;
use std::time::Duration;

use hikyaku_proto::node as wire;
use hikyaku_tasks::Mutex;
use tokio::time::Instant;

use super::kind::ConditionKind;

/// How long a report is kept. A running router renews it every second.
pub(crate) const REPORT_LIFETIME: Duration = Duration::from_secs(10);

/// Most conditions of other processes that are kept. With [`TEXT_BYTES_MAX`] it bounds a Watch response.
const REPORTED_MAX: usize = 64;

/// Longer details are truncated.
const TEXT_BYTES_MAX: usize = 512;

/// The conditions of one node or router.
#[derive(Default)]
pub struct Conditions(Mutex<State>);

/// A raised condition of some node or router.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Condition {
    /// The node or router that raised it.
    pub node: u64,
    /// A [`ConditionKind::name`], possibly of a later release.
    pub kind: String,
    /// What is affected, for people.
    pub detail: String,
}

#[derive(Default)]
struct State {
    raised: BTreeMap<ConditionKind, String>,
    /// When the conditions of [`Conditions::raise_for`] end.
    expiries: BTreeMap<ConditionKind, Instant>,
    reported: Vec<(Instant, wire::Condition)>,
}

impl Conditions {
    /// Raises a condition, or replaces its detail. Only the first call logs, so a periodic check may repeat it.
    pub fn raise(&self, kind: ConditionKind, detail: impl Into<String>) {
        let detail = printable(&detail.into());
        if self.state().raised.insert(kind, detail.clone()).is_none() {
            let (condition, remedy) = (kind.name(), kind.remedy());
            tracing::warn!(condition, detail, remedy, "health condition raised");
        }
    }

    /// Raises a condition that ends after `lifetime` unless it is raised again, because its reporter may disappear.
    pub fn raise_for(&self, kind: ConditionKind, detail: impl Into<String>, lifetime: Duration) {
        self.state()
            .expiries
            .insert(kind, Instant::now() + lifetime);
        self.raise(kind, detail);
    }

    /// Clears a condition, if it is raised.
    pub fn clear(&self, kind: ConditionKind) {
        self.state().clear(kind);
    }

    /// Whether a condition is raised in this process.
    pub fn is_raised(&self, kind: ConditionKind) -> bool {
        self.state().raised.contains_key(&kind)
    }

    /// The detail of a condition; `None` unless it is raised in this process.
    pub fn detail(&self, kind: ConditionKind) -> Option<String> {
        self.state().raised.get(&kind).cloned()
    }

    /// Whether another node has recently reported to this one that its disk stalls.
    pub(crate) fn has_stalled_disk(&self, node: u64) -> bool {
        self.state().reported.iter().any(|(at, condition)| {
            condition.node == node
                && condition.kind == ConditionKind::DiskStalled.name()
                && at.elapsed() < REPORT_LIFETIME
        })
    }

    /// The conditions of this process, whose id is `node`, for a Watch request.
    pub(crate) fn report(&self, node: u64) -> wire::HealthReport {
        let state = self.state();
        let conditions = state.raised.iter().map(|(kind, detail)| wire::Condition {
            node,
            kind: kind.name().to_owned(),
            detail: detail.clone(),
        });
        wire::HealthReport {
            node,
            conditions: conditions.collect(),
        }
    }

    /// Records the report in a Watch request. Returns the conditions for the response: all that `node` knows of if the
    /// request is for the cluster status, otherwise none.
    pub(crate) fn exchange(&self, node: u64, request: &wire::WatchRequest) -> Vec<wire::Condition> {
        self.state()
            .reported
            .retain(|(at, _)| at.elapsed() < REPORT_LIFETIME);
        if let Some(report) = &request.health {
            self.record(report);
        }
        if !request.progress {
            return Vec::new();
        }
        let mut known = self.report(node).conditions;
        known.extend(self.state().reported.iter().map(|(_, it)| it.clone()));
        known
    }

    fn record(&self, report: &wire::HealthReport) {
        let reported = &mut self.state().reported;
        reported.retain(|(_, it)| it.node != report.node);
        for condition in report.conditions.iter().take(REPORTED_MAX - reported.len()) {
            let condition = wire::Condition {
                node: report.node,
                kind: printable(&condition.kind),
                detail: printable(&condition.detail),
            };
            reported.push((Instant::now(), condition));
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        let mut state = self.0.lock();
        while let Some((&kind, _)) = state.expiries.iter().find(|(_, at)| **at <= Instant::now()) {
            state.clear(kind);
        }
        state
    }
}

impl State {
    fn clear(&mut self, kind: ConditionKind) {
        self.expiries.remove(&kind);
        if self.raised.remove(&kind).is_some() {
            tracing::info!(condition = kind.name(), "health condition cleared");
        }
    }
}

/// One bounded line that is safe to print on a terminal.
pub(crate) fn printable(text: &str) -> String {
    text.char_indices()
        .take_while(|(at, it)| at + it.len_utf8() <= TEXT_BYTES_MAX)
        .map(|(_, it)| if it.is_control() { ' ' } else { it })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_condition_with_a_lifetime_ends_unless_it_is_renewed() {
        let (conditions, kind) = (Conditions::default(), ConditionKind::ControllerBlocked);
        for _ in 0..2 {
            conditions.raise_for(kind, "detail", Duration::from_secs(3));
            tokio::time::advance(Duration::from_secs(2)).await;
            assert!(conditions.is_raised(kind));
        }
        tokio::time::advance(Duration::from_secs(1)).await;
        assert!(!conditions.is_raised(kind));
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn reports_are_bounded_in_number_size_and_age() {
        let (node, router) = (Conditions::default(), Conditions::default());
        router.raise(ConditionKind::CatalogueStale, "é\n".repeat(1_000));
        for id in 2..1_000 {
            let watch = wire::WatchRequest {
                health: Some(router.report(id)),
                ..wire::WatchRequest::default()
            };
            assert_eq!(node.exchange(1, &watch), []);
        }
        let status = wire::WatchRequest {
            progress: true,
            ..wire::WatchRequest::default()
        };
        let known = node.exchange(1, &status);
        assert_eq!(known.len(), REPORTED_MAX);
        assert_eq!(known[0].detail, "é ".repeat(170) + "é");
        tokio::time::advance(REPORT_LIFETIME).await;
        assert_eq!(node.exchange(1, &status), []);
    }
}
