//! Lists the tenants, queues and topics of a backup. It reads no bodies, and needs no key.

use std::collections::BTreeMap;

use futures_util::{StreamExt, stream};
use hikyaku_metadata::{DEFAULT_TENANT_NAME, QueueRole, TenantId};
use hikyaku_proto::admin as wire;
use serde::Serialize;

use crate::catalogue;
use crate::error::{BackupError, Corruption, Result};
use crate::manifest::{Backup, SectionKind};
use crate::repository::{CONCURRENT_READS, Repository};

/// What a backup holds, by tenant.
#[derive(Clone, Debug)]
pub struct Listing {
    /// The tenants that are not deleted, ordered by id.
    pub tenants: Vec<ListedTenant>,
    /// The lists whose messages are not counted.
    pub corrupted: Vec<Corruption>,
}

/// A tenant in a backup.
#[derive(Clone, Debug, Default, Serialize)]
pub struct ListedTenant {
    /// Its id.
    pub tenant: String,
    /// `None` for a tenant of the nodes' configuration.
    pub name: Option<String>,
    /// Its state at the time of the backup, if it has a record.
    pub state: Option<String>,
    /// The messages that wait for its HTTP subscriptions.
    pub http_messages: u64,
    /// Its queues, ordered by name.
    pub queues: Vec<ListedQueue>,
    /// Its topics, ordered by name.
    pub topics: Vec<ListedQueue>,
    /// The number of rules of each of its event buses, by name.
    pub event_buses: BTreeMap<String, u64>,
    /// The number of schedules of each of its schedule groups, by name.
    pub schedule_groups: BTreeMap<String, u64>,
}

/// A queue or topic in a backup.
#[derive(Clone, Debug, Default, Serialize)]
pub struct ListedQueue {
    /// Its name.
    pub name: String,
    /// Its messages, and the undelivered publishes for it.
    pub messages: u64,
    /// The messages of its history or archive.
    pub history: u64,
}

/// Reads the catalogue and the lists of a backup.
///
/// # Errors
/// If the store fails, or the catalogue is corrupted.
pub async fn listing(repository: &Repository, backup: &Backup) -> Result<Listing> {
    let records = catalogue::of_backup(repository, &backup.manifest).await?;
    let (mut counts, corrupted) = count_messages(repository, backup).await?;
    let mut tenants = BTreeMap::new();
    for record in records.tenants.values() {
        let tenant = ListedTenant {
            tenant: record.tenant.to_string(),
            name: Some(record.name.clone()),
            state: Some(record.state.to_string()),
            ..ListedTenant::default()
        };
        tenants.insert(record.tenant, tenant);
    }
    let mut queues: Vec<_> = records.queues.values().collect();
    queues.sort_by(|one, other| one.name.cmp(&other.name));
    for record in queues {
        let tenant = tenants
            .entry(record.tenant)
            .or_insert_with(|| ListedTenant {
                tenant: record.tenant.to_string(),
                name: (record.tenant == TenantId::DEFAULT).then(|| DEFAULT_TENANT_NAME.to_owned()),
                ..ListedTenant::default()
            });
        let queue = ListedQueue {
            name: record.own_name().to_owned(),
            ..counts.remove(&record.descriptor.id.0).unwrap_or_default()
        };
        match record.role() {
            QueueRole::Queue => tenant.queues.push(queue),
            QueueRole::Topic => tenant.topics.push(queue),
            QueueRole::Buffer => tenant.http_messages += queue.messages,
            QueueRole::Bus => {
                let rules = records.rules.of_bus(record.descriptor.id).count();
                tenant.event_buses.insert(queue.name, rules as u64);
            }
            QueueRole::ScheduleGroup => {
                _ = tenant.schedule_groups.insert(queue.name, queue.messages)
            }
        }
    }
    tenants.remove(&TenantId::SYSTEM);
    tenants.retain(|id, _| {
        records
            .tenants
            .get(id)
            .is_none_or(|record| !record.state.is_gone())
    });
    Ok(Listing {
        tenants: tenants.into_values().collect(),
        corrupted,
    })
}

/// The counts by queue id, and the corrupted lists.
async fn count_messages(
    repository: &Repository,
    backup: &Backup,
) -> Result<(BTreeMap<u64, ListedQueue>, Vec<Corruption>)> {
    let sections = backup.manifest.sections.iter();
    let lists = sections.flat_map(|section| section.lists.iter().map(|list| (section.kind, *list)));
    let mut lists = stream::iter(lists)
        .map(async |(kind, list)| (kind, repository.message::<wire::SavedMessages>(list).await))
        .buffered(CONCURRENT_READS);
    let (mut counts, mut corrupted) = (BTreeMap::<u64, ListedQueue>::new(), Vec::new());
    while let Some((kind, list)) = lists.next().await {
        let messages = match list {
            Ok(list) => list.messages,
            Err(BackupError::Corrupted(corruption)) => {
                corrupted.push(corruption);
                continue;
            }
            Err(error) => return Err(error),
        };
        for message in messages {
            let queue = counts.entry(message.queue).or_default();
            match kind {
                SectionKind::History => queue.history += 1,
                SectionKind::Messages | SectionKind::Outboxes => queue.messages += 1,
            }
        }
    }
    Ok((counts, corrupted))
}
