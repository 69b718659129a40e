//! Reports what partitions and the catalogue copy really hold, for comparison with metadata that may be older.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use hikyaku_metadata::GroupKey;
use hikyaku_proto::node as wire;
use hikyaku_queue::{PartitionId, QueueId};
use hikyaku_raft::PeerError;

use super::cluster_view::ClusterView;

/// How long a node may take to respond.
pub const INVENTORY_LIMIT: Duration = Duration::from_secs(5);

/// Bytes of descriptors in one response.
const PAGE_BYTES: usize = 16 << 10;

impl ClusterView {
    /// The voters and a page of the descriptors of a partition that this node leads.
    pub async fn inventory_here(&self, request: wire::InventoryRequest) -> wire::InventoryResponse {
        let mut response = wire::InventoryResponse::default();
        let Some(handle) = self.router.partition(PartitionId(request.partition)) else {
            return response;
        };
        let barrier = tokio::time::timeout(INVENTORY_LIMIT, handle.group().read_barrier());
        if !matches!(barrier.await, Ok(Ok(_))) {
            return response;
        }
        response.leads = true;
        let voters = handle.group().voters().into_iter();
        response.voters = voters
            .map(|(replica, node)| wire::Placed { replica, node })
            .collect();
        handle.group().with_machine(|machine| {
            let (mut after, mut bytes) = (QueueId(request.after_queue), 0);
            while let Some(descriptor) = machine.0.descriptor_after(after) {
                if bytes >= PAGE_BYTES {
                    response.more = true;
                    break;
                }
                let encoded = descriptor.encode();
                (after, bytes) = (descriptor.id, bytes + encoded.len());
                response.descriptors.push(encoded.into());
            }
        });
        response
    }

    /// Requests [`Self::inventory_here`] from any node.
    pub async fn inventory(
        &self,
        node: u64,
        partition: PartitionId,
        after: QueueId,
    ) -> Result<wire::InventoryResponse, PeerError> {
        let request = wire::InventoryRequest {
            partition: partition.0,
            after_queue: after.0,
        };
        if node == self.node {
            return Ok(self.inventory_here(request).await);
        }
        self.peers.inventory(node, request, INVENTORY_LIMIT).await
    }

    /// Whether a group may still count on a local replica that the metadata does not list. Metadata that was rolled
    /// back lacks the replicas added since, so the group's leader has to confirm the removal. That also holds for a
    /// learner, from which a forced recovery may continue.
    pub async fn may_still_be_needed(&self, group: GroupKey, replica: u64) -> bool {
        let GroupKey::Partition(partition) = group else {
            return false;
        };
        // A failed replica is closed, and has no handle.
        let handle = self.router.partition(partition);
        let voters = handle
            .map(|handle| handle.group().voters())
            .unwrap_or_default();
        let placed = self.catalogue.replicas(group).into_iter();
        let placed = placed.flat_map(|it| it.members.into_values().map(|member| member.node));
        let nodes: BTreeSet<u64> = voters.into_values().chain(placed).collect();
        let mut responses: FuturesUnordered<_> = nodes
            .into_iter()
            .map(|node| self.inventory(node, partition, QueueId(u64::MAX)))
            .collect();
        let mut all_can_confirm = true;
        while let Some(response) = responses.next().await {
            match response {
                Ok(it) if it.leads => return it.voters.iter().any(|it| it.replica == replica),
                Err(PeerError::Unsupported(_)) => all_can_confirm = false,
                Ok(_) | Err(_) => {}
            }
        }
        all_can_confirm
    }

    /// The first queue from an id on that the catalogue copy has, or had before it was reloaded.
    pub fn lost_queue_here(&self, request: wire::LostQueueRequest) -> wire::LostQueueResponse {
        let record = self.catalogue.first_known_from(QueueId(request.from_queue));
        wire::LostQueueResponse {
            record: record.map(|record| record.encode().into()),
        }
    }

    /// How far the metadata replica and the catalogue copy here are, and the copy's records after a revision.
    pub fn newer_records_here(
        &self,
        request: wire::NewerRecordsRequest,
    ) -> wire::NewerRecordsResponse {
        use wire::record_name::Kind;
        let name = |kind: Kind, tenant: hikyaku_metadata::TenantId, name: &str| wire::RecordName {
            kind: kind.into(),
            tenant: tenant.to_string(),
            name: name.to_owned(),
        };
        let mut records = Vec::new();
        if let Some(after) = request.after_revision {
            let tenants = self.catalogue.tenants().into_iter();
            for (it, _) in tenants.filter(|(it, _)| it.revision > after) {
                records.push(name(Kind::Tenant, it.tenant, &it.name));
                records.extend(it.keys.keys().map(|key| name(Kind::Key, it.tenant, key)));
            }
            let queues = self
                .catalogue
                .all()
                .into_iter()
                .filter(|it| it.revision > after);
            records.extend(queues.map(|it| name(Kind::Queue, it.tenant, &it.name)));
        }
        let total = records.len();
        // A name with its tenant has fewer than 256 bytes.
        records.truncate(self.peers.message_bytes_max() / 256);
        wire::NewerRecordsResponse {
            revision: self.catalogue.revision(),
            omitted: (total - records.len()) as u64,
            records,
            replica: self.control.with_metadata(|metadata| wire::MetadataState {
                revision: metadata.revision(),
                written_at_ms: metadata
                    .now()
                    .saturating_add_signed(metadata.day_offset_ms()),
                later_queues: self
                    .control
                    .fence()
                    .first_unseen()
                    .0
                    .saturating_sub(metadata.next_queue().0),
                reconciled: self.control.fence().is_open(metadata),
            }),
        }
    }
}
