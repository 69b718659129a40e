//! Collects the load of all nodes, and changes the spreads of queues. Runs on the metadata leader; `load` has the rules.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_metadata::{Command, Feature, Respread, WidenSpread};
use hikyaku_proto::node as wire;
use hikyaku_raft::until_tick;
use tokio::time::Instant;

use crate::load::{ChangeKind, ClusterLoad, Planner, SpreadChange};
use crate::metadata::dissemination::Dissemination;
use crate::metadata::placement_changes::PlacementChange;

/// How often the nodes are asked for their load.
const INTERVAL: Duration = Duration::from_secs(5);

/// How long a node may take to respond.
const RESPONSE_LIMIT: Duration = Duration::from_secs(3);

/// Runs on every node with a replica of the metadata, and acts only on the leader.
#[derive(Clone)]
pub struct SpreadBalancer {
    /// Reaches the nodes.
    pub dissemination: Arc<Dissemination>,
    /// Whether spreads may change. The nodes are asked in any case, because each request also samples their CPU time.
    pub is_enabled: bool,
}

impl SpreadBalancer {
    /// Runs until it is dropped.
    pub async fn run(self) {
        let control = &self.dissemination.view.control;
        let mut leading: Option<(u64, Planner)> = None;
        loop {
            tokio::time::sleep(until_tick(INTERVAL)).await;
            let term = control.leads().map(|(term, _)| term);
            leading.take_if(|(known, _)| Some(*known) != term);
            let Some(term) = term else {
                continue;
            };
            let (_, planner) = leading.get_or_insert_with(|| (term, Planner::new(Instant::now())));
            let reports = self.collect_reports().await;
            if !self.is_enabled {
                continue;
            }
            let changes = control.with_metadata(|metadata| {
                let load = ClusterLoad::new(reports, metadata.groups());
                planner.plan(metadata, &load, Instant::now())
            });
            join_all(
                changes
                    .into_iter()
                    .flatten()
                    .map(|change| self.execute(change)),
            )
            .await;
        }
    }

    /// The reports of the nodes that respond. A node before 0.27.0 has none.
    async fn collect_reports(&self) -> BTreeMap<u64, wire::NodeLoad> {
        let cluster = self.dissemination.view.catalogue.cluster();
        let records = cluster.iter().flat_map(|cluster| &cluster.nodes);
        let members = records.filter(|record| record.storage && record.is_member());
        let reports = members.map(|record| async move {
            let request = wire::WatchRequest {
                load: true,
                ..wire::WatchRequest::default()
            };
            let response = self
                .dissemination
                .query(record.node, request, RESPONSE_LIMIT)
                .await?;
            Some((record.node, response.load?))
        });
        join_all(reports).await.into_iter().flatten().collect()
    }

    async fn execute(&self, change: SpreadChange) {
        let view = &self.dissemination.view;
        let SpreadChange {
            queue,
            version,
            spread,
            kind,
        } = change;
        let partitions: Vec<u32> = spread.iter().map(|partition| partition.0).collect();
        let command = if view.catalogue.formats().supports(Feature::LoadPlacement) {
            Command::Respread(Respread {
                queue,
                version,
                spread,
            })
        } else if kind == ChangeKind::Widen {
            // At earlier levels, the state machine can only double a spread, with partitions of its own choice.
            Command::WidenSpread(WidenSpread { queue, version })
        } else {
            return;
        };
        if view.control.execute_as_leader(command).await {
            view.placement_changes.count(PlacementChange::Spread);
            tracing::info!(
                queue = queue.0,
                ?kind,
                ?partitions,
                "changed the spread of a queue"
            );
        }
    }
}
