//! Checks that all nodes and routers wrap keys as this one does, before the cluster comes to depend on that.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::StreamExt;
use hikyaku_proto::node as wire;
use tokio::time::{Instant, sleep};

use super::status::{ANSWER_LIMIT, ASKED_AT_ONCE};
use crate::node::Node;

/// How long a process that was just reconfigured may take to try its key service and report that.
const REPORT_DELAY: Duration = Duration::from_secs(3);

/// The pause between two rounds of queries.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The processes that did not pass the check, each as a clause that names it and the cause.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyCheck {
    /// Those with other keys.
    pub different: Vec<String>,
    /// Those whose keys are unknown.
    pub unchecked: Vec<String>,
}

impl Node {
    /// Compares the wrapping keys of all members, and of the routers that follow them, with those of this process.
    pub async fn compare_wrapping_keys(&self) -> KeyCheck {
        let deadline = Instant::now() + REPORT_DELAY;
        loop {
            let check = self.compare_reports(self.key_reports().await);
            if check.different.is_empty() || Instant::now() >= deadline {
                return check;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// The reports by the names of their processes; `None` for a member that does not respond.
    async fn key_reports(&self) -> BTreeMap<String, Option<wire::KeyReport>> {
        let nodes = self
            .catalogue()
            .cluster()
            .map_or_else(Vec::new, |cluster| cluster.nodes);
        let members: Vec<(u64, String)> = nodes
            .iter()
            .filter(|record| record.is_member())
            .map(|record| (record.node, record.address.clone()))
            .collect();
        let responses: Vec<_> = futures_util::stream::iter(members)
            .map(|(node, address)| async move {
                let response = self.dissemination().progress_of(node, ANSWER_LIMIT).await;
                (node, address, response.map(|response| response.keys))
            })
            .buffered(ASKED_AT_ONCE)
            .collect()
            .await;
        let mut named = BTreeMap::new();
        for (node, address, reports) in responses {
            for report in reports.iter().flatten() {
                if nodes.iter().all(|record| record.node != report.node) {
                    named.insert(format!("router {:016x}", report.node), Some(*report));
                }
            }
            let own = reports.map(|all| {
                all.into_iter()
                    .rfind(|report| report.node == node)
                    .unwrap_or_default()
            });
            named.insert(format!("node {node:016x} at {address}"), own);
        }
        named
    }

    fn compare_reports(&self, reports: BTreeMap<String, Option<wire::KeyReport>>) -> KeyCheck {
        let keys = &self.view().keys;
        let (own, is_moving) = (keys.report(self.id()), keys.is_moving_to_service());
        let with_secrets = self
            .catalogue()
            .tenants_after(None, 1, |tenant| !tenant.keys.is_empty());
        let sealing_key = own
            .sealing_key
            .filter(|_| !own.has_service || !with_secrets.is_empty());
        let difference = |report: wire::KeyReport| match (sealing_key, report.sealing_key) {
            (Some(_), None) => Some("has no auth.sealing_key_file".to_owned()),
            (Some(ours), Some(theirs)) if ours != theirs => {
                Some(format!("seals with key {theirs:08x} instead of {ours:08x}"))
            }
            _ if own.has_service && !report.has_service => {
                Some("has no encryption.transit.address".to_owned())
            }
            _ if is_moving && !report.service_works => Some("cannot use Transit".to_owned()),
            _ => None,
        };
        let mut check = KeyCheck::default();
        for (name, report) in reports {
            match report {
                None => check.unchecked.push(format!("{name} does not respond")),
                Some(report) if report.node == own.node => {}
                Some(report) if report.is_known => {
                    check
                        .different
                        .extend(difference(report).map(|cause| format!("{name} {cause}")));
                }
                Some(_) => check
                    .unchecked
                    .push(format!("{name} runs a release before 0.10.0")),
            }
        }
        check
    }
}
