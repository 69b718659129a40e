//! What a catalogue copy knew that the metadata lost in a recovery or a restore.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use hikyaku_metadata::{
    AccessKeyState, ChangeAccessKey, Command, QueueRecord, SetTenantState, TenantRecord,
    TenantState,
};
use hikyaku_queue::QueueId;

use super::catalogue_state::CatalogueState;

/// Kept in memory when the copy is replaced.
#[derive(Default)]
pub struct LostHistory {
    /// Queues with ids above all that the metadata has, until they are recreated.
    pub queues: BTreeMap<QueueId, Arc<QueueRecord>>,
    /// Commands that repeat undone revocations, until they are executed.
    pub revocations: VecDeque<Command>,
}

impl LostHistory {
    /// Records what `old` had and its replacement lacks.
    pub fn record(&mut self, old: CatalogueState, new: &CatalogueState) {
        let cluster_id =
            |state: &CatalogueState| state.records.cluster.as_ref().map(|it| it.cluster_id);
        if cluster_id(&old) != cluster_id(new) {
            return;
        }
        let first_unknown = QueueId(new.highest_queue().0 + 1);
        for (id, queue) in old.records.queues.by_key().range(first_unknown..) {
            let (tenant, name) = (queue.tenant, &queue.name);
            tracing::warn!(%tenant, name, "a recent queue is missing from the reloaded catalogue");
            self.queues.insert(*id, Arc::clone(queue));
        }
        for (tenant, before) in old.records.tenants.by_key() {
            match new.records.tenants.get(tenant) {
                Some(now) if now.revision < before.revision => {
                    self.revocations.extend(revocations(before, now));
                }
                Some(_) => {}
                None => tracing::warn!(%tenant, "the metadata lost a tenant and its access keys"),
            }
        }
    }

    /// Drops the queues whose ids the metadata has reached again.
    pub fn forget_up_to(&mut self, highest: QueueId) {
        if !self.queues.is_empty() {
            self.queues = self.queues.split_off(&QueueId(highest.0 + 1));
        }
    }
}

/// Takes away the access that `now` grants and `before` did not. Nothing is deleted, since undoing a deletion may be
/// the purpose of a restore.
fn revocations(before: &TenantRecord, now: &TenantRecord) -> Vec<Command> {
    let mut commands = Vec::new();
    if now.state == TenantState::Active && before.state != TenantState::Active {
        let (tenant, state) = (now.tenant, TenantState::Suspended);
        commands.push(Command::SetTenantState(SetTenantState { tenant, state }));
    }
    let is_active = |record: &TenantRecord, key: &str| {
        let key = record.keys.get(key);
        key.is_some_and(|key| key.state == AccessKeyState::Active)
    };
    for key in now.keys.keys() {
        if is_active(now, key) && !is_active(before, key) {
            let (key, state) = (key.clone(), Some(AccessKeyState::Disabled));
            commands.push(Command::ChangeAccessKey(ChangeAccessKey { key, state }));
        }
    }
    commands
}
