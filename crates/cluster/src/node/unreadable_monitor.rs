//! Raises a condition while a partition that this node leads has messages whose body cannot be read.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use hikyaku_metadata::{QueueRole, TenantId};
use hikyaku_queue::{BodyUse, Name};
use hikyaku_raft::until_tick;
use tokio::time::Instant;

use crate::health::ConditionKind;
use crate::metadata::cluster_view::ClusterView;
use crate::partition::{PartitionHandle, UnreadableMessage};

/// How often the condition is updated.
const INTERVAL: Duration = Duration::from_secs(1);

/// A check visits all messages of the affected partitions, so the next one waits this many times as long as it took.
const PAUSE_FACTOR: u32 = 10;

/// The longest such wait, since a check may also have waited for a peer.
const PAUSE_MAX: Duration = Duration::from_secs(20);

/// The most messages that the condition names. More might not fit into its detail.
const NAMED_MAX: usize = 2;

/// Runs until it is dropped.
pub async fn monitor_unreadable(view: Arc<ClusterView>) {
    loop {
        tokio::time::sleep(until_tick(INTERVAL)).await;
        let began = Instant::now();
        let mut messages = Vec::new();
        for route in view.router.routes() {
            if let Some(partition) = route
                .replica()
                .filter(|replica| replica.leadership().serving)
            {
                messages.extend(check(&view, &partition).await);
            }
        }
        if messages.is_empty() {
            view.conditions.clear(ConditionKind::MessageUnreadable);
            continue;
        }
        let more = messages.len().saturating_sub(NAMED_MAX);
        messages.truncate(NAMED_MAX);
        messages.extend((more > 0).then(|| format!("and {more} more")));
        let detail = format!("no reachable replica can read {}", messages.join(", "));
        view.conditions
            .raise(ConditionKind::MessageUnreadable, detail);
        tokio::time::sleep(PAUSE_MAX.min(began.elapsed() * PAUSE_FACTOR)).await;
    }
}

/// Describes the unreadable messages of a partition, and prunes its list of unreadable bodies.
async fn check(view: &ClusterView, partition: &PartitionHandle) -> Vec<String> {
    let group = partition.group();
    let names = group.unreadable().names().into_iter();
    let listed: BTreeSet<Name> = names
        .map(|(index, ordinal)| Name { index, ordinal })
        .collect();
    if listed.is_empty() {
        return Vec::new();
    }
    let mut resolved = listed.clone();
    let uses = group
        .encode_with(move |machine| machine.0.uses_of(&listed))
        .await;
    let mut messages = Vec::new();
    for body_use in uses {
        let Some(place) = describe_place(view, body_use) else {
            continue;
        };
        let body = body_use.body;
        // A node with an intact copy may have returned.
        if messages.len() < NAMED_MAX
            && !partition
                .read_published(std::iter::once(body), 0)
                .await
                .is_empty()
        {
            continue;
        }
        resolved.remove(&body);
        let id = UnreadableMessage::id_of(partition.partition(), body);
        messages.push(format!("message {id} {place}"));
    }
    for body in resolved {
        group.unreadable().forget((body.index, body.ordinal));
    }
    messages
}

/// `None` for what is no message: the entries of journals, and the definitions of schedules and rules.
fn describe_place(view: &ClusterView, body_use: BodyUse) -> Option<String> {
    let Some(record) = view.catalogue.get(body_use.queue) else {
        return body_use
            .is_in_outbox
            .then(|| "for a deleted queue".to_owned());
    };
    let holder = match record.role() {
        QueueRole::Queue if record.tenant != TenantId::SYSTEM => format!("queue {}", record.name),
        // The name of a buffer has the id of its subscription, which is a secret.
        QueueRole::Buffer => "an HTTP subscription".to_owned(),
        QueueRole::Queue | QueueRole::Topic | QueueRole::Bus | QueueRole::ScheduleGroup => {
            return None;
        }
    };
    let tenant = view.catalogue.tenant_or_default(record.tenant);
    let tenant = tenant.map_or_else(|| record.tenant.to_string(), |tenant| tenant.name.clone());
    let relation = if body_use.is_in_outbox { "for" } else { "in" };
    Some(format!("{relation} {holder} of tenant {tenant}"))
}
