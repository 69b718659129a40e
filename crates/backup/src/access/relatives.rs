//! The copies of one tenant in related clusters, and the access that they leave it.

use std::collections::BTreeMap;

use hikyaku_metadata::{
    AccessKeyRecord, AccessKeyState, KeyRestrictions, KeyRing, Origin, TenantId, TenantRecord,
    TenantState, Wrapper,
};

use super::history::ClusterHistory;
use super::tenant::TenantAccess;
use super::version::{Subject, Version, flag_in_force, value_in_force};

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
            cluster
                .tenant(tenant)
                .map(|record| Relative { cluster, record })
        };
        let own = relative(own)?;
        let others = others.iter().copied().filter_map(relative);
        let mut all = vec![own];
        all.extend(others.filter(|other| own.is_related_to(*other)));
        Some(Self { own, all })
    }

    /// Updates the state and the keys of a backup's record, and notes in `access` where they come from.
    pub fn update(&self, record: &mut TenantRecord, access: &mut TenantAccess) {
        for relative in &self.all {
            access.note_applied(relative.recorded());
        }
        self.update_state(record, access);
        self.update_access_keys(record, access);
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

    fn flag(
        &self,
        subject: Subject<'_>,
        values: impl Iterator<Item = (Relative<'a>, bool)>,
    ) -> Option<Version<'a>> {
        let versions: Vec<_> = values
            .map(|(relative, is_set)| {
                Version::of_flag(
                    subject,
                    is_set,
                    relative.recorded(),
                    &relative.record.lineage,
                )
            })
            .collect();
        flag_in_force(&versions, |cleared_in, set_in| {
            set_in != self.own.cluster.id || self.may_grant(cleared_in)
        })
    }

    fn update_state(&self, record: &mut TenantRecord, access: &mut TenantAccess) {
        let is_suspended =
            |relative: &Relative<'_>| relative.record.state == TenantState::Suspended;
        let states = self
            .living()
            .map(|relative| (relative, is_suspended(&relative)));
        let suspension = self.flag(Subject::Suspension, states);
        access.note_value(Subject::Suspension, suspension);
        if let Some(version) = suspension.filter(|_| record.state == TenantState::Active) {
            access.warnings.push(format!(
                "tenant {} is restored as suspended, as it is in cluster {:032x}",
                record.name, version.recorded.cluster
            ));
        }
        record.state = suspension.map_or(TenantState::Active, |_| TenantState::Suspended);

        // A deleted tenant is restored as suspended, so only an active one undoes a deletion.
        let states = self.all.iter().filter(|relative| !is_suspended(relative));
        let states = states.map(|relative| (*relative, relative.record.state.is_gone()));
        let deletion = self.flag(Subject::Deletion, states);
        access.note_value(Subject::Deletion, deletion);
        let deleted_in = deletion.map(|version| version.recorded.cluster);
        let deleted = self
            .all
            .iter()
            .find(|relative| Some(relative.cluster.id) == deleted_in);
        access.deleted = deleted.map(|relative| relative.record.clone());
    }

    fn update_access_keys(&self, record: &mut TenantRecord, access: &mut TenantAccess) {
        let mut keys = BTreeMap::new();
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
                if keys.contains_key(id) || !(is_own || is_new) {
                    continue;
                }
                let name = &record.name;
                if let Some(revoker) = self
                    .living()
                    .find(|other| other.has_deleted(id, key, holder))
                {
                    access.warnings.extend(is_own.then(|| format!(
                        "access key {id} of tenant {name} is not restored, because it was deleted in cluster {:032x}",
                        revoker.cluster.id
                    )));
                    continue;
                }
                if !replaces_all && same_key(record, id, key).is_none() {
                    access.wrappings.optional_access_keys.insert(id.clone());
                }
                if !is_own {
                    access.warnings.push(format!(
                        "access key {id} of tenant {name} comes from cluster {:032x}",
                        holder.cluster.id
                    ));
                }
                access
                    .lineage
                    .keys
                    .insert((id.clone(), key.created_at_ms), origin);
                keys.insert(id.clone(), self.current_key(id, key, access));
            }
        }
        access.deleted_keys = inherited.clone();
        access
            .deleted_keys
            .retain(|identity, _| !access.lineage.keys.contains_key(identity));
        access.had_access_keys = !record.keys.is_empty();
        record.keys = keys;
    }

    /// A key with the state and the restrictions that are in force.
    fn current_key(
        &self,
        id: &str,
        key: &AccessKeyRecord,
        access: &mut TenantAccess,
    ) -> AccessKeyRecord {
        let copies: Vec<_> = self
            .living()
            .filter_map(|holder| Some((holder, same_key(holder.record, id, key)?)))
            .collect();
        let mut key = key.clone();
        let states = copies
            .iter()
            .map(|(holder, copy)| (*holder, copy.state == AccessKeyState::Disabled));
        let disabled = self.flag(Subject::KeyState(id), states);
        access.note_value(Subject::KeyState(id), disabled);
        key.state = disabled.map_or(AccessKeyState::Active, |_| AccessKeyState::Disabled);

        let (subject, mut versions) = (Subject::KeyRestrictions(id), Vec::new());
        for (holder, copy) in copies.into_iter().rev() {
            let text = restrictions_text(&copy.restrictions);
            let version = Version::new(subject, &text, holder.recorded(), &holder.record.lineage);
            versions.push((version, &copy.restrictions));
        }
        versions.sort_by_key(|(_, restrictions)| !restrictions.is_empty());
        if let Some((version, restrictions, is_conflict)) = value_in_force(&versions) {
            key.restrictions = restrictions.clone();
            access.note_value(subject, Some(version));
            if is_conflict {
                access.note_conflict(&format!("the policy or expiry of access key {id}"), version);
            }
        }
        key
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

/// Lineages store the digest of this text.
fn restrictions_text(restrictions: &KeyRestrictions) -> String {
    let expiry = restrictions.expires_at_ms.map(|at_ms| format!("{at_ms} "));
    expiry.unwrap_or_default() + restrictions.policy.as_deref().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use hikyaku_metadata::SealedSecret;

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
            clusters.push(cluster);
        }
        let others: Vec<_> = clusters[1..].iter().rev().collect();
        let (mut record, mut access) = (records[0].clone(), TenantAccess::default());
        let relatives = Relatives::find(record.tenant, &clusters[0], &others).unwrap();
        relatives.update(&mut record, &mut access);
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
