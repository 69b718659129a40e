//! Routes around broken links, and raises a condition for as long as that is necessary.

use std::sync::Arc;
use std::time::Duration;

use crate::health::ConditionKind;
use crate::metadata::cluster_view::ClusterView;

/// How often the conditions are updated.
const INTERVAL: Duration = Duration::from_secs(1);

/// Runs until it is dropped.
pub async fn maintain_connectivity(view: Arc<ClusterView>) {
    tokio::join!(view.peers.maintain_routes(), report(&view));
}

async fn report(view: &ClusterView) {
    loop {
        tokio::time::sleep(INTERVAL).await;
        let relayed = list(&view.peers.relayed_nodes())
            .map(|nodes| format!("cannot connect to {nodes}; another node relays the traffic"));
        let reversed = list(&view.peers.reverse_connected_nodes())
            .map(|nodes| format!("{nodes} cannot connect to it; it opens the connections instead"));
        for (kind, detail) in [
            (ConditionKind::PeerUnreachable, relayed),
            (ConditionKind::InboundUnreachable, reversed),
        ] {
            match detail {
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
