//! The copies of one tenant in related clusters, and the access that they leave it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hikyaku_metadata::{
    AccessKeyRecord, AccessKeyState, Grant, KeyRing, Origin, TenantId, TenantRecord, TenantState,
    Wrapper,
};

use super::cluster_history::ClusterHistory;
use super::evidence::{Ruling, judge};
use super::rulings::Rulings;
use super::tenant::TenantAccess;

/// A tenant in the clusters that count for a restore.
pub(super) struct Relatives<'a> {
    /// In the cluster of the backup.
    own: Relative<'a>,
    /// That one first, and then the others, latest first.
    all: Vec<Relative<'a>>,
}

#[derive(Clone, Copy)]
struct Relative<'a> {
    cluster: &'a ClusterHistory,
    record: &'a TenantRecord,
}

impl<'a> Relatives<'a> {
    /// Finds a tenant in `own`, and its relatives in `others`.
    pub fn find(
        tenant: TenantId,
        own: &'a ClusterHistory,
        others: &[&'a ClusterHistory],
    ) -> Option<Self> {
        let relative = |cluster: &'a ClusterHistory| {
            let record = cluster
                .tenant(tenant)
                .or(cluster.current.get(&tenant).map(Arc::as_ref))?;
            Some(Relative { cluster, record })
        };
        let own = relative(own)?;
        let others = others.iter().copied().filter_map(relative);
        let mut all = vec![own];
        all.extend(others.filter(|other| own.is_related_to(*other)));
        Some(Self { own, all })
    }

    /// Updates the state and the keys of a backup's record, and notes in `access` where they come from.
    pub fn update(
        &self,
        record: &mut TenantRecord,
        access: &mut TenantAccess,
        rulings: &mut Rulings,
    ) {
        for relative in self
            .all
            .iter()
            .filter(|relative| relative.cluster.tenant(record.tenant).is_some())
        {
            access.note_applied(relative.recorded());
        }
        self.update_state(record, access, rulings);
        self.update_access_keys(record, access, rulings);
        if !record.ring.is_empty() {
            self.add_data_keys(&mut record.ring, access);
        }
    }

    /// With the data keys of related backups too, a rotation in the restored cluster keeps those backups readable.
    fn add_data_keys(&self, ring: &mut KeyRing, access: &mut TenantAccess) {
        for relative in self.living() {
            let (theirs, is_own) = (
                &relative.record.ring,
                relative.cluster.id == self.own.cluster.id,
            );
            for (id, key) in &theirs.keys {
                // Another cluster's Transit key may be destroyed with that cluster, which would block the tenant here.
                let is_sealed = matches!(key.wrapped.wrapper, Wrapper::Sealing(_));
                let is_taken = is_own || (is_sealed && !ring.keys.contains_key(id));
                if is_taken && ring.keys.insert(*id, key.clone()).is_none() {
                    ring.wrappers.insert(key.wrapped.wrapper.clone());
                    access.wrappings.optional_data_keys.insert(*id);
                }
            }
            if is_own {
                ring.wrappers.extend(theirs.wrappers.iter().cloned());
            }
        }
    }

    /// The records from before any deletion.
    fn living(&self) -> impl Iterator<Item = Relative<'a>> {
        self.all.iter().filter_map(|relative| relative.living())
    }

    /// Whether a cluster is that of the backup, or may have replaced it. A drill has not, once production has a later backup.
    fn may_grant(&self, cluster: u128) -> bool {
        let mut clusters = self.all.iter().map(|relative| relative.cluster);
        clusters.any(|other| other.id == cluster && other.position >= self.own.cluster.position)
    }

    /// `holder` has the grant.
    fn judge(
        &self,
        grant: &Grant,
        holder: Relative<'_>,
        access: &mut TenantAccess,
        rulings: &mut Rulings,
    ) -> Option<Ruling> {
        let clusters: Vec<_> = self.all.iter().map(|relative| relative.cluster).collect();
        let ruling = judge(grant, &clusters, |cluster| match grant {
            Grant::AccessKey(record, id) => self.living().any(|other| {
                other.cluster.id == cluster.id && other.has_deleted(id, &record.keys[id], holder)
            }),
            _ => false,
        })?;
        access.note_value(&ruling);
        rulings.add(grant, &ruling, self.own.cluster.id);
        Some(ruling)
    }

    fn update_state(
        &self,
        record: &mut TenantRecord,
        access: &mut TenantAccess,
        rulings: &mut Rulings,
    ) {
        let saved = Arc::new(record.clone());
        let mut off = |grant: Grant| {
            self.judge(&grant, self.own, access, rulings)
                .filter(|ruling| ruling.terms != Some(0))
        };
        let (suspension, deletion) = (
            off(Grant::TenantState(saved.clone())),
            off(Grant::Tenant(saved)),
        );
        record.state = suspension
            .filter(|_| record.tenant != TenantId::DEFAULT)
            .map_or(TenantState::Active, |_| TenantState::Suspended);
        access.deleted = match deletion.map(|ruling| ruling.grant) {
            Some(Grant::Tenant(deleted)) => Some(Arc::unwrap_or_clone(deleted)),
            _ => None,
        };
    }

    fn update_access_keys(
        &self,
        record: &mut TenantRecord,
        access: &mut TenantAccess,
        rulings: &mut Rulings,
    ) {
        let (mut keys, mut judged) = (BTreeMap::new(), BTreeSet::new());
        let inherited = &self.own.record.lineage.keys;
        let has_supplied_keys =
            |cluster| inherited.values().any(|origin| origin.cluster == cluster);
        for holder in self.living().filter(|holder| {
            self.may_grant(holder.cluster.id) || has_supplied_keys(holder.cluster.id)
        }) {
            let is_own = holder.cluster.id == self.own.cluster.id;
            let is_kept = |id: &String| holder.record.keys.contains_key(id);
            let replaces_all =
                is_own && !record.keys.is_empty() && !record.keys.keys().any(is_kept);
            for (id, key) in &holder.record.keys {
                let origin = holder.origin_of(id, key);
                // The holder may also have been restored from an unrelated cluster.
                let is_related = access.lineage.clusters.contains_key(&origin.cluster);
                let is_new = is_related && same_key(record, id, key).is_none();
                if keys.contains_key(id)
                    || !(is_own || is_new)
                    || !judged.insert((id, key.created_at_ms))
                {
                    continue;
                }
                let grant =
                    Grant::AccessKey(holder.cluster.living[&record.tenant].clone(), id.clone());
                let Some(current) = self.current_key(&grant, holder, access, rulings) else {
                    continue;
                };
                if !replaces_all && same_key(record, id, key).is_none() {
                    access.wrappings.optional_access_keys.insert(id.clone());
                }
                if !is_own {
                    rulings.warn(
                        &grant,
                        &format!("comes from cluster {:032x}", holder.cluster.id),
                    );
                }
                access
                    .lineage
                    .keys
                    .insert((id.clone(), key.created_at_ms), origin);
                keys.insert(id.clone(), current);
            }
        }
        access.deleted_keys = inherited.clone();
        access
            .deleted_keys
            .retain(|identity, _| !access.lineage.keys.contains_key(identity));
        access.had_access_keys = !record.keys.is_empty();
        record.keys = keys;
    }

    /// A key with the state and the restrictions that are in force; `None` if it was deleted.
    fn current_key(
        &self,
        grant: &Grant,
        holder: Relative<'_>,
        access: &mut TenantAccess,
        rulings: &mut Rulings,
    ) -> Option<AccessKeyRecord> {
        let ruling = self
            .judge(grant, holder, access, rulings)
            .filter(|ruling| ruling.terms.is_some())?;
        let (Grant::AccessKey(record, id), Grant::AccessKey(current, _)) = (grant, &ruling.grant)
        else {
            return None;
        };
        let state = self.judge(
            &Grant::KeyState(record.clone(), id.clone()),
            holder,
            access,
            rulings,
        )?;
        let is_enabled = state.terms == Some(0) && !ruling.is_doubtful;
        Some(AccessKeyRecord {
            state: if is_enabled {
                AccessKeyState::Active
            } else {
                AccessKeyState::Disabled
            },
            restrictions: current.keys[id].restrictions.clone(),
            ..record.keys[id].clone()
        })
    }
}

impl Relative<'_> {
    fn living(self) -> Option<Self> {
        let record = self.cluster.living.get(&self.record.tenant)?;
        Some(Self { record, ..self })
    }

    fn recorded(self) -> Origin {
        Origin {
            cluster: self.cluster.id,
            revision: self.record.revision,
        }
    }

    fn descends_from(self, other: Self) -> bool {
        self.record.lineage.clusters.contains_key(&other.cluster.id)
    }

    fn is_related_to(self, other: Self) -> bool {
        if self.descends_from(other)
            || other.descends_from(self)
            || self.record.lineage.is_related_to(&other.record.lineage)
        {
            return true;
        }
        // A restore below the level of lineages leaves only the time of creation, which default tenants also share if
        // their clusters were bootstrapped together.
        let difference_ms = self
            .record
            .created_at_ms
            .abs_diff(other.record.created_at_ms);
        if self.record.tenant != TenantId::DEFAULT {
            return difference_ms == 0 && !self.record.is_other_than(other.record);
        }
        difference_ms <= 1
            && (self.copied_at_ms(other).is_some() || other.copied_at_ms(self).is_some())
    }

    /// `None` unless it was restored without a lineage.
    fn copied_at_ms(self, source: Self) -> Option<u64> {
        let copied_at_ms = self
            .cluster
            .copied_at_ms(self.record.tenant, source.cluster.id);
        copied_at_ms.filter(|_| self.record.lineage.is_empty())
    }

    fn origin_of(self, id: &str, key: &AccessKeyRecord) -> Origin {
        let inherited = self
            .record
            .lineage
            .keys
            .get(&(id.to_owned(), key.created_at_ms));
        inherited.copied().unwrap_or(self.recorded())
    }

    /// Whether it has had a key of `holder`, and no longer has it.
    fn has_deleted(self, id: &str, key: &AccessKeyRecord, holder: Self) -> bool {
        if same_key(self.record, id, key).is_some() {
            return false;
        }
        let (lineage, origin) = (&self.record.lineage, holder.origin_of(id, key));
        if origin.cluster == self.cluster.id {
            return origin.revision <= self.record.revision;
        }
        if !lineage.is_empty() {
            return lineage
                .keys
                .contains_key(&(id.to_owned(), key.created_at_ms));
        }
        // Without a lineage, the two shared the keys that existed when one was copied from the other.
        let copied_at_ms = self.copied_at_ms(holder).or(holder.copied_at_ms(self));
        let is_shared = copied_at_ms.map_or(holder.record.lineage.is_empty(), |at_ms| {
            key.created_at_ms <= at_ms
        });
        is_shared && key.created_at_ms <= self.cluster.finished_at_ms
    }
}

/// A tenant's copy of a key. The id of a deleted key can be imported again, with another secret.
pub(super) fn same_key<'a>(
    record: &'a TenantRecord,
    id: &str,
    key: &AccessKeyRecord,
) -> Option<&'a AccessKeyRecord> {
    record
        .keys
        .get(id)
        .filter(|copy| copy.created_at_ms == key.created_at_ms)
}

#[cfg(test)]
mod tests {
    use hikyaku_metadata::{KeyRestrictions, SealedSecret};

    use super::*;

    fn acme() -> TenantRecord {
        let key = AccessKeyRecord {
            sealed: SealedSecret {
                key: 1,
                bytes: Vec::new(),
            },
            state: AccessKeyState::Active,
            description: String::new(),
            created_at_ms: 0,
            restrictions: KeyRestrictions::default(),
            last_used_at_ms: None,
        };
        let mut record = TenantRecord::new(TenantId::from_number(1).unwrap(), "acme".to_owned(), 0);
        record.keys.insert("K".to_owned(), key);
        record
    }

    /// Restores the first record. Each is of another cluster, in the order of their backups.
    fn restored(records: &[&TenantRecord]) -> TenantRecord {
        let mut clusters = Vec::new();
        for (position, record) in records.iter().enumerate() {
            let mut cluster = ClusterHistory::default();
            cluster
                .living
                .insert(record.tenant, Arc::new((*record).clone()));
            (cluster.id, cluster.position) = (position as u128, position);
            cluster.add_grants_of_tenants();
            clusters.push(cluster);
        }
        let others: Vec<_> = clusters[1..].iter().rev().collect();
        let (mut record, mut access) = (records[0].clone(), TenantAccess::default());
        let relatives = Relatives::find(record.tenant, &clusters[0], &others).unwrap();
        relatives.update(&mut record, &mut access, &mut Rulings::default());
        record.lineage = access.lineage_of(&record, &[]);
        record
    }

    #[test]
    fn a_copy_without_a_lineage_is_recognised_by_its_time_of_creation() {
        let mut copy = acme();
        copy.keys.clear();
        assert!(restored(&[&acme(), &copy]).keys.is_empty());
        copy.created_at_ms += 1;
        assert_eq!(restored(&[&acme(), &copy]).keys, acme().keys);
    }

    #[test]
    fn a_key_stays_disabled_and_restricted_until_a_cluster_that_inherited_that_undoes_it() {
        let (original, sibling) = (acme(), restored(&[&acme()]));
        let mut changed = sibling.clone();
        let key = changed.keys.get_mut("K").unwrap();
        (key.state, key.restrictions.expires_at_ms) = (AccessKeyState::Disabled, Some(5));
        let mut descendant = restored(&[&original, &changed, &sibling]);
        assert_eq!(descendant.keys, changed.keys);

        descendant.keys = acme().keys;
        assert_eq!(
            restored(&[&original, &changed, &sibling, &descendant]).keys,
            original.keys
        );
    }
}
