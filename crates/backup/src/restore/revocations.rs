//! Brings the catalogue of a backup up to the cluster's later backups, so that a restore gives no access that was revoked.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hikyaku_metadata::{RecordChange, Records, TenantId, TenantRecord, Update};
use hikyaku_queue::QueueId;

use crate::catalogue;
use crate::error::{BackupError, Result};
use crate::manifest::Backup;
use crate::repository::Repository;

/// What the later backups show.
#[derive(Default)]
pub(super) struct Revocations {
    /// The tenants that were deleted since, as they were last recorded.
    pub deleted: BTreeMap<TenantId, TenantRecord>,
    /// The queues and topics whose policies were replaced.
    pub policies: BTreeSet<QueueId>,
    pub warnings: Vec<String>,
}

impl Revocations {
    /// Updates each tenant and each policy in `saved` from the latest backup that has it.
    pub async fn apply(
        repository: &Repository,
        backup: &Backup,
        saved: &mut Records,
    ) -> Result<Self> {
        let living = saved.tenants.values().filter(|it| !it.state.is_gone());
        let mut tenants: BTreeSet<_> = living.map(|it| it.tenant).collect();
        let mut queues: BTreeSet<_> = saved.queues.values().map(|it| it.descriptor.id).collect();
        let mut found = Self::default();
        let (all, corrupted) = repository.backups().await?;
        for (id, corruption) in corrupted {
            if Backup::second_of(&id) >= Backup::second_of(&backup.id) {
                found.warn(&id, &corruption.into());
            }
        }
        let later = all.iter().rev().take_while(|it| it.id != backup.id);
        for later in later.filter(|it| it.manifest.cluster == backup.manifest.cluster) {
            if tenants.is_empty() && queues.is_empty() {
                break;
            }
            match catalogue::of_backup(repository, &later.manifest).await {
                Ok(records) => {
                    found.take_tenants(saved, &records, &mut tenants);
                    found.take_policies(saved, &records, &mut queues);
                }
                Err(error @ BackupError::Store(_)) => return Err(error),
                Err(error) => found.warn(&later.id, &error),
            }
        }
        Ok(found)
    }

    fn warn(&mut self, backup: &str, error: &BackupError) {
        self.warnings.push(format!(
            "keys, tenants and permissions that were revoked before backup {backup} may be valid again: {error}"
        ));
    }

    /// Keys are sealed again after a rotation, and neither a revoked key nor a suspended tenant must become usable. Removes
    /// the living tenants from `pending`.
    fn take_tenants(
        &mut self,
        saved: &mut Records,
        later: &Records,
        pending: &mut BTreeSet<TenantId>,
    ) {
        for later in later.tenants.values() {
            let record = saved.tenants.get(&later.tenant);
            let Some(mut record) = record.filter(|it| pending.contains(&it.tenant)).cloned() else {
                continue;
            };
            if later.state.is_gone() {
                self.deleted
                    .entry(later.tenant)
                    .or_insert_with(|| later.clone());
                continue;
            }
            pending.remove(&later.tenant);
            let kept = |id: &String| Some((id.clone(), later.keys.get(id)?.clone()));
            record.keys = record.keys.keys().filter_map(kept).collect();
            record.ring.take_newer_wrappings(&later.ring);
            record.state = later.state;
            saved.apply(RecordChange::Tenant(Update::Put(Arc::new(record))));
        }
    }

    fn take_policies(
        &mut self,
        saved: &mut Records,
        later: &Records,
        pending: &mut BTreeSet<QueueId>,
    ) {
        for later in later.queues.values() {
            let id = later.descriptor.id;
            // A forced recovery can give an id to another queue.
            let record = saved.queues.get(&id);
            let record = record.filter(|it| (it.tenant, &it.name) == (later.tenant, &later.name));
            if let Some(record) = record
                && pending.remove(&id)
                && record.settings.policy != later.settings.policy
            {
                let mut record = record.clone();
                record.settings.policy.clone_from(&later.settings.policy);
                saved.apply(RecordChange::Queue(Update::Put(Arc::new(record))));
                self.policies.insert(id);
            }
        }
    }
}
