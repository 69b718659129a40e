//! Routes around broken links, and raises a condition for as long as that is necessary or certificates do not match.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_raft::until_tick;

use crate::health::ConditionKind;
use crate::metadata::cluster_view::ClusterView;

/// How often the conditions are updated.
const INTERVAL: Duration = Duration::from_secs(1);

/// A tunnel is reported once so many consecutive updates have seen one. After a single lost probe it is in use for up to four.
const UPDATES_TO_RAISE: u32 = 6;

/// Runs until it is dropped.
pub async fn maintain_connectivity(view: Arc<ClusterView>) {
    tokio::join!(view.peers.maintain_routes(), report(&view));
}

async fn report(view: &ClusterView) {
    let (mut times_relayed, mut times_reversed) = (0, 0);
    loop {
        tokio::time::sleep(until_tick(INTERVAL)).await;
        let mismatches = view.peers.certificate_mismatches();
        if mismatches.is_empty() {
            view.conditions.clear(ConditionKind::CertificateMismatch);
        } else {
            view.conditions
                .raise(ConditionKind::CertificateMismatch, mismatches.join("; "));
        }
        let relayed = list(&view.peers.relayed_nodes())
            .map(|nodes| format!("cannot connect to {nodes}; another node relays the traffic"));
        let reversed = list(&view.peers.reverse_connected_nodes()).map(|nodes| {
            format!("{nodes} cannot connect to it; it uses outbound connections instead")
        });
        for (kind, detail, times) in [
            (ConditionKind::PeerUnreachable, relayed, &mut times_relayed),
            (
                ConditionKind::InboundUnreachable,
                reversed,
                &mut times_reversed,
            ),
        ] {
            *times = detail
                .as_ref()
                .map_or(0, |_| UPDATES_TO_RAISE.min(*times + 1));
            match detail.filter(|_| *times == UPDATES_TO_RAISE) {
                Some(detail) => view.conditions.raise(kind, detail),
                None => view.conditions.clear(kind),
            }
        }
    }
}

fn list(nodes: &[u64]) -> Option<String> {
    let names: Vec<String> = nodes
        .iter()
        .map(|node| format!("node {node:016x}"))
        .collect();
    (!names.is_empty()).then(|| names.join(", "))
}
