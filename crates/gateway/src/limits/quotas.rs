//! Quotas on what a tenant stores. A tenant at its quota can still receive, delete, purge and move messages.

use hikyaku_metadata::TenantId;

use crate::context::RequestContext;

/// The quota that a request would exceed, with its value. Each service converts it to its own error.
#[derive(Clone, Copy, Debug)]
pub(crate) enum QuotaExceeded {
    Queues(usize),
    StoredBytes(u64),
}

/// Checks that the caller may create another queue, by this node's copy of the metadata. Concurrent requests may
/// exceed the quota.
pub(crate) fn admit_queue<A, G>(context: &RequestContext<'_, A, G>) -> Result<(), QuotaExceeded> {
    let Some(limit) = context.limits.tenant_queues else {
        return Ok(());
    };
    let limit = usize::try_from(limit.get()).unwrap_or(usize::MAX);
    let queues = context
        .node
        .catalogue()
        .list(context.tenant.id, "", None, limit);
    if queues.len() < limit {
        Ok(())
    } else {
        Err(QuotaExceeded::Queues(limit))
    }
}

/// Checks that `owner` may store messages of these sizes in bytes, whoever sends them. Returns one result per message.
pub(crate) async fn admit_messages<A, G>(
    context: &RequestContext<'_, A, G>,
    owner: TenantId,
    sizes: impl ExactSizeIterator<Item = u64>,
) -> Vec<Result<(), QuotaExceeded>> {
    let Some(limit) = context.limits.tenant_stored_bytes else {
        return vec![Ok(()); sizes.len()];
    };
    let admitted = context.node.admit_bytes(owner, sizes, limit.get()).await;
    admitted
        .into_iter()
        .map(|result| result.map_err(|full| QuotaExceeded::StoredBytes(full.limit)))
        .collect()
}
