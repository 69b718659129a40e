//! What a backup reads from the cluster, and the time of the latest one.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use hikyaku_metadata::{
    Attributes, CreateQueue, EncodedChange, Feature, RestorePolicy, TagQueue, TenantId,
};
use hikyaku_proto::node as wire;
use hikyaku_queue::PartitionId;
use hikyaku_raft::PeerError;
use tokio::time::Instant;

use crate::metadata::control_plane::ControlUnavailable;
use crate::metadata::held_snapshots::SnapshotPage;
use crate::node::Node;
use crate::state_machines::METADATA_GROUP;

/// How long a leader may send nothing.
const ATTEMPT_LIMIT: Duration = Duration::from_secs(15);

/// How long a read tries to reach a leader. Longer than an election.
const LEADER_WAIT: Duration = Duration::from_secs(5);
const LEADER_PAUSE: Duration = Duration::from_millis(100);

/// An empty internal queue with a tag for the time of the latest backup, so that every catalogue copy has it.
const BACKUPS: &str = "backups";
const LAST_SUCCESS: &str = "last-success-ms";
const BACKUPS_RETENTION_MS: u64 = 60_000;

/// No leader of the partition served a read.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("partition {0} has no reachable leader, or its leader runs a release older than 0.9.0")]
pub struct NoLeader(PartitionId);

impl Node {
    /// A page of all records except those of nodes and replicas, which `encode` turns into a snapshot. The first page
    /// sees every acknowledged change.
    pub async fn read_catalogue(
        &self,
        (offset, version): (u64, u64),
        encode: impl FnOnce(Vec<EncodedChange>) -> Bytes,
    ) -> Result<SnapshotPage, ControlUnavailable> {
        let (held, page_bytes) = (&self.view().snapshots, self.view().page_bytes());
        if offset > 0 {
            return Ok(held.resume((METADATA_GROUP, version), offset, page_bytes));
        }
        self.control().barrier().await?;
        let (revision, records) = self.catalogue().records();
        let mut encoded = Vec::new();
        for record in records {
            let record = record.encode();
            if record.kind.restore_policy() != RestorePolicy::Never {
                encoded.push(record);
            }
            tokio::task::consume_budget().await;
        }
        Ok(held.begin((METADATA_GROUP, revision), encode(encoded), page_bytes))
    }

    /// A page of a partition's state.
    pub async fn read_snapshot(
        &self,
        request: wire::BackupSnapshotRequest,
    ) -> Result<SnapshotPage, NoLeader> {
        let view = self.view();
        let attempt = |leader| async move {
            let response = match leader == view.node {
                true => view.snapshot_here(request).await,
                false => {
                    view.peers
                        .read_snapshot(leader, request, ATTEMPT_LIMIT)
                        .await?
                }
            };
            Ok(response.served.then_some(SnapshotPage {
                version: response.version,
                size: response.size,
                data: response.data,
            }))
        };
        self.at_leader(PartitionId(request.partition), attempt)
            .await
    }

    /// Stored bodies of a partition.
    pub async fn read_bodies(
        &self,
        request: &wire::BackupBodiesRequest,
    ) -> Result<wire::BackupBodiesResponse, NoLeader> {
        let view = self.view();
        let attempt = |leader| async move {
            let response = match leader == view.node {
                true => view.bodies_here(request.clone()).await,
                false => {
                    view.peers
                        .read_bodies(leader, request.clone(), ATTEMPT_LIMIT)
                        .await?
                }
            };
            Ok(Some(response).filter(|it| it.served))
        };
        self.at_leader(PartitionId(request.partition), attempt)
            .await
    }

    async fn at_leader<T, F: Future<Output = Result<Option<T>, PeerError>>>(
        &self,
        partition: PartitionId,
        attempt: impl Fn(u64) -> F,
    ) -> Result<T, NoLeader> {
        let route = self.router().route(partition).ok_or(NoLeader(partition))?;
        let deadline = Instant::now() + LEADER_WAIT;
        while Instant::now() < deadline {
            if let Some(leader) = route.leader().node
                && let Some(Ok(Some(response))) = route
                    .unless_replaced(leader, Box::pin(attempt(leader)))
                    .await
            {
                return Ok(response);
            }
            tokio::time::sleep(LEADER_PAUSE).await;
        }
        Err(NoLeader(partition))
    }

    /// Records that a backup has just completed. Returns false in a cluster below the level of internal queues.
    pub async fn record_backup(&self) -> Result<bool, ControlUnavailable> {
        if !self.confirm_level(Feature::Journals.level()).await? {
            return Ok(false);
        }
        let create = CreateQueue {
            tenant: TenantId::SYSTEM,
            name: BACKUPS.to_owned(),
            fifo: false,
            attributes: Attributes::internal(BACKUPS_RETENTION_MS),
            tags: BTreeMap::new(),
        };
        let queue = self
            .create_queue(create)
            .await
            .map_err(|_| ControlUnavailable)?;
        let tags = [(LAST_SUCCESS.to_owned(), self.clock().wall_ms().to_string())].into();
        let tagged = self.tag_queue(TagQueue { queue, tags }).await;
        tagged.map(|()| true).map_err(|_| ControlUnavailable)
    }

    /// When the latest backup of the cluster completed, in ms since the epoch.
    pub fn last_backup_ms(&self) -> Option<u64> {
        let record = self.catalogue().find(TenantId::SYSTEM, BACKUPS)?;
        record.tags.get(LAST_SUCCESS)?.parse().ok()
    }
}
