//! What a tenant stores, and whether it may store more.

use std::collections::BTreeMap;

use hikyaku_metadata::TenantId;
use hikyaku_queue::QueueId;

use crate::node::Node;
use crate::partition::StorageCharge;
use crate::router::stored_bytes::TooManyBytes;

impl Node {
    /// The stored bytes of a tenant by queue record. Those at a leader of a release before 0.10.0 have the id 0, and those
    /// at a leader that does not respond are missing.
    pub async fn storage_of(&self, tenant: TenantId) -> BTreeMap<QueueId, StorageCharge> {
        self.router().storage_of(tenant, self.catalogue()).await
    }

    /// Admits messages of these sizes, in bytes, for a tenant that may store `limit` bytes: one result each,
    /// in their order. The limit holds approximately (see `router/stored_bytes.rs`).
    pub async fn admit_bytes(
        &self,
        tenant: TenantId,
        messages: impl IntoIterator<Item = u64>,
        limit: u64,
    ) -> Vec<Result<(), TooManyBytes>> {
        let stored = self.stored_bytes();
        stored
            .refresh(|freshness| {
                self.router()
                    .stored_bytes_everywhere(freshness, self.catalogue())
            })
            .await;
        let messages = messages.into_iter();
        messages
            .map(|bytes| stored.admit(tenant, bytes, limit))
            .collect()
    }
}
