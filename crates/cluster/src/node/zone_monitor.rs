//! Warns when only some nodes have a zone. Placement treats each of the others as a zone of its own.
//! Also warns when no node is in the leader zone.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crate::metadata::catalogue::Catalogue;

/// How often zones are compared. The nodes of a new cluster have announced theirs before the first comparison.
const INTERVAL: Duration = Duration::from_secs(30);

/// Logs each mistake once, until it is dropped.
pub async fn monitor_zones(catalogue: Arc<Catalogue>, leader_zone: Option<String>) {
    let mut reported = Vec::new();
    let mut was_leader_zone_empty = false;
    loop {
        tokio::time::sleep(INTERVAL).await;
        let nodes = catalogue.cluster().into_iter().flat_map(|it| it.nodes);
        let nodes = nodes.filter(|it| it.keeps_replicas());
        let (without, with): (Vec<_>, Vec<_>) = nodes.partition(|it| it.zone.is_empty());
        let zones: BTreeSet<&String> = with.iter().map(|record| &record.zone).collect();
        let is_leader_zone_empty = leader_zone
            .as_ref()
            .is_some_and(|zone| !zones.contains(zone));
        if is_leader_zone_empty && !was_leader_zone_empty {
            tracing::warn!(
                leader_zone,
                ?zones,
                "no node is in cluster.leader_zone, so all nodes share the leaders"
            );
        }
        was_leader_zone_empty = is_leader_zone_empty;
        let without_zone: Vec<String> = without.into_iter().map(|it| it.address).collect();
        if !with.is_empty() && !without_zone.is_empty() && without_zone != reported {
            tracing::warn!(
                ?without_zone,
                "only some nodes have a zone, so one zone may hold a quorum; set cluster.zone on all nodes"
            );
        }
        reported = without_zone;
    }
}
