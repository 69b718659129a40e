//! Lists where a tenant's stored bytes are.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use hikyaku_admin_api::v1;
use hikyaku_cluster::{Catalogue, StorageCharge};
use hikyaku_metadata::{QueueRole, TenantId};
use hikyaku_queue::QueueId;
use hikyaku_sns::redaction::redacted_subscription;

/// The most rows, which keeps a response below 500 KB.
const ROWS_MAX: usize = 1_000;

/// The largest of a tenant's charges, with the names of their holders.
pub(super) fn largest(
    tenant: TenantId,
    charges: BTreeMap<QueueId, StorageCharge>,
    catalogue: &Catalogue,
) -> Vec<v1::StorageUsage> {
    let mut charges: Vec<_> = charges.into_iter().collect();
    charges.sort_by_key(|(_, charge)| Reverse(charge.total()));
    let mut webhooks = None;
    let rows = charges.into_iter().filter_map(|(queue, charge)| {
        let record = catalogue.get(queue)?;
        let (kind, name) = match record.role() {
            QueueRole::Queue => ("queue", record.name.clone()),
            QueueRole::Topic => ("topic", record.topic_name()?.to_owned()),
            QueueRole::Bus => ("bus", record.own_name().to_owned()),
            QueueRole::ScheduleGroup => ("schedule_group", record.own_name().to_owned()),
            QueueRole::Buffer => {
                let names = webhooks.get_or_insert_with(|| webhook_names(tenant, catalogue));
                ("webhook", names.remove(&queue)?)
            }
        };
        Some(v1::StorageUsage {
            kind: kind.to_owned(),
            name,
            message_bytes: charge.messages,
            history_bytes: charge.history,
            backlog_bytes: charge.backlog,
            inherited_bytes: 0,
        })
    });
    rows.take(ROWS_MAX).collect()
}

/// The names of a tenant's HTTP subscriptions, by buffer. A URL may contain a secret, so it is not used.
fn webhook_names(tenant: TenantId, catalogue: &Catalogue) -> BTreeMap<QueueId, String> {
    let subscriptions = catalogue.subscriptions_by(tenant, None, usize::MAX);
    let names = subscriptions.iter().filter_map(|subscription| {
        let buffer = catalogue.buffer_of(subscription)?;
        let topic = catalogue.get(subscription.key.topic)?;
        let name = format!("{}:{}", topic.topic_name()?, subscription.key.id);
        Some((buffer.descriptor.id, redacted_subscription(&name)))
    });
    names.collect()
}
