//! Quotas on what a tenant stores: the lower of its own limit and that of the configuration. A tenant at its quota can
//! still receive, delete, purge and move messages.

use std::num::NonZeroU64;

use hikyaku_delivery::FullSubscriber;
use hikyaku_metadata::{Limit, TenantId};

use crate::context::RequestContext;

/// The quota that a request would exceed. Each service converts it to its own error.
#[derive(Clone, Copy, Debug)]
pub(crate) enum QuotaExceeded {
    Queues(Quota),
    StoredBytes(Quota),
}

/// A limit of the tenant, or a configuration key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Quota {
    pub(crate) name: &'static str,
    pub(crate) value: u64,
}

const QUEUES_KEY: &str = "limits.tenant_queues";
const STORED_BYTES_KEY: &str = "limits.tenant_stored_bytes";

/// Checks that the caller may create another queue, by this node's copy of the metadata. The metadata leader checks it
/// again, exactly.
pub(crate) fn admit_queue<A, G>(context: &RequestContext<'_, A, G>) -> Result<(), QuotaExceeded> {
    let (catalogue, tenant) = (context.node.catalogue(), context.tenant.id);
    match context.limits.tenant_queues.map(|it| it.get().into()) {
        Some(limit) if catalogue.limited_count_of(tenant) as u64 >= limit => {
            Err(too_many_queues(context, limit))
        }
        Some(_) | None => Ok(()),
    }
}

/// Counts the rejection of a queue by a limit of this value, and returns its error.
pub(crate) fn too_many_queues<A, G>(
    context: &RequestContext<'_, A, G>,
    value: u64,
) -> QuotaExceeded {
    let rejections = context.node.limit_rejections();
    rejections.count(context.tenant.id, Limit::Queues);
    let name = match context.limits.tenant_queues {
        Some(configured) if u64::from(configured.get()) == value => QUEUES_KEY,
        Some(_) | None => Limit::Queues.name(),
    };
    QuotaExceeded::Queues(Quota { name, value })
}

/// The limit on the stored bytes of `owner`, if it has one.
pub(crate) fn storage_quota<A, G>(
    context: &RequestContext<'_, A, G>,
    owner: TenantId,
) -> Option<Quota> {
    let limit = Limit::StoredBytes;
    let own = context.node.catalogue().limits_of(owner).get(limit);
    let configured = context.limits.tenant_stored_bytes.map(NonZeroU64::get);
    let value = own.into_iter().chain(configured).min()?;
    let name = if own == Some(value) {
        limit.name()
    } else {
        STORED_BYTES_KEY
    };
    Some(Quota { name, value })
}

/// Checks that `owner` may store messages of these sizes in bytes, whoever sends them. Returns one result per message.
pub(crate) async fn admit_messages<A, G>(
    context: &RequestContext<'_, A, G>,
    owner: TenantId,
    sizes: impl ExactSizeIterator<Item = u64>,
) -> Vec<Result<(), QuotaExceeded>> {
    let Some(quota) = storage_quota(context, owner) else {
        return vec![Ok(()); sizes.len()];
    };
    let node = context.node;
    let reject = |_| {
        node.limit_rejections().count(owner, Limit::StoredBytes);
        QuotaExceeded::StoredBytes(quota)
    };
    let admitted = node.admit_bytes(owner, sizes, quota.value).await;
    admitted.into_iter().map(|it| it.map_err(reject)).collect()
}

/// The limit of `owner`, if that is why a subscriber of its topic or bus is full. For another tenant's, it counts the rejection.
pub(crate) fn own_storage_exceeded<A, G>(
    context: &RequestContext<'_, A, G>,
    full: FullSubscriber,
    owner: TenantId,
) -> Option<QuotaExceeded> {
    if full.tenant? != owner {
        context.delivery.count_throttled();
        return None;
    }
    storage_quota(context, owner).map(QuotaExceeded::StoredBytes)
}
