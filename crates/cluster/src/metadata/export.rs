//! Serves the state and the bodies of this node's partitions to a backup.

use bytes::Bytes;
use hikyaku_proto::node as wire;
use hikyaku_queue::PartitionId;
use hikyaku_raft::{DropInBackground, ReadError};

use super::cluster_view::ClusterView;
use super::inventory::INVENTORY_LIMIT;
use crate::partition::{up_to, without_digest};
use crate::state_machines::group_of;

/// About the most bytes in one response. Small ones delay other traffic less.
const PAGE_BYTES: usize = 256 << 10;

/// The most bodies in one response.
const BODIES_MAX: usize = 1_024;

impl ClusterView {
    pub(crate) fn page_bytes(&self) -> usize {
        PAGE_BYTES.min(self.peers.message_bytes_max() / 4)
    }

    /// A page of the state of a partition that this node leads.
    pub async fn snapshot_here(
        &self,
        request: wire::BackupSnapshotRequest,
    ) -> wire::BackupSnapshotResponse {
        let partition = PartitionId(request.partition);
        let (group, page_bytes) = (group_of(partition), self.page_bytes());
        let page = if request.offset > 0 {
            self.snapshots
                .resume((group, request.version), request.offset, page_bytes)
        } else {
            let Some(handle) = self.router.partition(partition) else {
                return wire::BackupSnapshotResponse::default();
            };
            let barrier = tokio::time::timeout(INVENTORY_LIMIT, handle.group().read_barrier());
            if !matches!(barrier.await, Ok(Ok(_))) {
                return wire::BackupSnapshotResponse::default();
            }
            let encoded = handle.group().encode_with(move |machine| {
                let is_wanted = !request.only_with_outboxes || !machine.0.outboxes().is_empty();
                let state = is_wanted.then(|| machine.0.encode());
                (machine.0.applied().index, state.unwrap_or_default())
            });
            let (index, state) = encoded.await;
            let state = Bytes::from_owner(DropInBackground::new(state));
            self.snapshots.begin((group, index), state, page_bytes)
        };
        wire::BackupSnapshotResponse {
            served: true,
            version: page.version,
            size: page.size,
            data: page.data,
        }
    }

    /// Bodies of a local replica. One that is behind the snapshot serves none: it could not distinguish a body that it
    /// lacks from a deleted one.
    pub async fn bodies_here(
        &self,
        request: wire::BackupBodiesRequest,
    ) -> wire::BackupBodiesResponse {
        let mut response = wire::BackupBodiesResponse::default();
        let handle = self.router.partition(PartitionId(request.partition));
        let is_current = |index| index >= request.applied_index;
        let Some(handle) = handle.filter(|it| is_current(it.applied_index())) else {
            return response;
        };
        let names = request.names.iter().take(BODIES_MAX);
        let names: Vec<_> = names.map(|it| (it >> 16, (it & 0xffff) as u32)).collect();
        let read = handle
            .group()
            .read_bodies_while(&names, up_to(self.page_bytes()));
        for (position, body) in (0..).zip(read.await.bodies) {
            response.bodies.push(match body {
                // This replica got the body empty, because it was beyond repair.
                Ok((body, ())) if body.is_empty() => {
                    response.corrupted.push(position);
                    body
                }
                Ok((body, ())) => without_digest(body),
                Err(ReadError::Gone { .. }) => Bytes::new(),
                Err(error) => {
                    tracing::error!(partition = request.partition, %error, "failed to read a message body");
                    response.corrupted.push(position);
                    Bytes::new()
                }
            });
        }
        // A replica that was dropped or replaced meanwhile reports every body as deleted.
        let now = self.router.partition(handle.partition());
        response.served =
            handle.leadership().serving && now.is_some_and(|it| is_current(it.applied_index()));
        response
    }
}
