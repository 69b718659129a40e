//! Chooses between the grants of a backup and their latest known states.
//!
//! An old backup is often restored because the later state is not trusted. So by default a later change only takes
//! access away.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hikyaku_metadata::{
    Grant, GrantKey, GrantKind, Inheritable, Origin, RecordChange, Records, TenantRecord, Update,
};

use super::choice::{Baseline, Difference, LaterChanges};
use super::relatives::same_key;
use super::replacement::{put, put_restricted};
use super::rulings::{CONFLICTING_TAGS, disabled_text};
use super::update::Access;

fn by_key(records: &Records) -> BTreeMap<GrantKey, Grant> {
    records
        .all_grants()
        .into_iter()
        .map(|grant| (grant.key(), grant))
        .collect()
}

impl Access {
    /// Undoes the unwanted changes in `saved`, which has the latest state of each grant.
    pub(super) fn choose(&mut self, saved: &mut Records, baseline: &Baseline<'_>) {
        let changes = self.changes;
        if changes == LaterChanges::Ignored {
            self.list_revocations(saved, baseline.original);
            return self.revert(saved, baseline);
        }
        let original = by_key(baseline.original);
        let latest_grants = saved.all_grants();
        for latest in latest_grants.iter().cloned() {
            let earlier = original.get(&latest.key());
            let common = earlier
                .and_then(|earlier| earlier.restricted_by(&latest, &[saved, baseline.target]));
            let is_state_of_new_key = earlier.is_none() && latest.kind() == GrantKind::KeyState;
            if is_state_of_new_key || common.as_ref().map(Grant::terms) == Some(latest.terms()) {
                continue;
            }
            let is_disabled = common.is_none()
                || latest.kind().is_switch()
                || matches!(&common, Some(Grant::Rule(rule) | Grant::RuleTarget(rule, _)) if !rule.is_enabled);
            let has_conflict = earlier.zip(latest.tags()).is_some_and(|(earlier, tags)| {
                earlier.conflicts_with_tags(tags, &[saved, baseline.target])
            });
            let outcome = match earlier {
                _ if changes == LaterChanges::All => "is restored with that access",
                None => "is not restored",
                Some(_) if has_conflict => CONFLICTING_TAGS,
                Some(_) if latest.tags().is_some() => {
                    "is restored without the changes that add access; check it"
                }
                Some(_) if is_disabled => disabled_text(&latest),
                Some(_) => "gives only the access that both states give",
            };
            let event = if earlier.is_some() {
                "changed"
            } else {
                "added"
            };
            if changes == LaterChanges::Revocations {
                if common.is_none() {
                    self.withhold_records(&latest);
                }
                put_restricted(saved, earlier.unwrap_or(&latest), common);
            }
            self.differences.insert(
                latest.key(),
                Difference {
                    grant: latest,
                    event,
                    outcome,
                },
            );
        }
        if changes == LaterChanges::Revocations {
            self.note_withheld(&latest_grants, saved);
            self.rulings
                .warnings
                .retain(|(grant, _)| !self.differences.contains_key(&grant.key()));
            for difference in self.differences.values() {
                if let Grant::Policy(queue) = &difference.grant {
                    self.policies.remove(&queue.descriptor.id);
                }
            }
        }
    }

    fn note_withheld(&mut self, latest_grants: &[Grant], saved: &Records) {
        let chosen = by_key(saved);
        for latest in latest_grants {
            let key = latest.key();
            if chosen
                .get(&key)
                .is_some_and(|grant| grant.terms() != latest.terms())
            {
                self.withheld.insert(key, latest.terms());
            }
        }
    }

    /// Keeps the cluster from taking a grant that it does not get for one that it has deleted or approved.
    fn withhold_records(&mut self, grant: &Grant) {
        match grant {
            Grant::Issuer(issuer) => _ = self.provenance.remove(&issuer.provenance_key()),
            Grant::IamRole(role) => _ = self.provenance.remove(&role.provenance_key()),
            Grant::Subscription(_) => _ = self.rulings.records.remove(&grant.key()),
            _ => {}
        }
    }

    fn list_revocations(&mut self, latest: &Records, original: &Records) {
        let latest = by_key(latest);
        let reported: BTreeSet<_> = self
            .rulings
            .warnings
            .drain(..)
            .map(|(grant, _)| grant.key())
            .collect();
        for (key, grant) in by_key(original) {
            let event = match latest.get(&key) {
                None if grant.kind().is_part() => continue,
                None => "deleted",
                Some(later) if later.terms() != grant.terms() || reported.contains(&key) => {
                    "changed"
                }
                Some(_) => continue,
            };
            let outcome = "returns as it was";
            self.differences.insert(
                key,
                Difference {
                    grant,
                    event,
                    outcome,
                },
            );
        }
    }

    /// Gives `saved` the grants of the backup. It keeps the later wrappings, and the later keys of unchanged issuers.
    fn revert(&mut self, saved: &mut Records, baseline: &Baseline<'_>) {
        let latest = std::mem::replace(saved, baseline.original.clone());
        let original = by_key(baseline.original);
        for grant in latest.all_grants() {
            match original.get(&grant.key()) {
                None => self.withhold_records(&grant),
                Some(earlier @ Grant::Issuer(_)) if earlier.terms() == grant.terms() => {
                    put(saved, earlier, Some(grant))
                }
                Some(_) => {}
            }
        }
        for earlier in baseline.original.tenants.values() {
            let record =
                self.revert_tenant(earlier, &latest.tenants[&earlier.tenant], baseline.cluster);
            saved.apply(RecordChange::Tenant(Update::Put(Arc::new(record))));
        }
        self.policies.clear();
        self.rulings
            .records
            .append(&mut self.rulings.doubtful_subscriptions);
    }

    fn revert_tenant(
        &mut self,
        earlier: &TenantRecord,
        latest: &TenantRecord,
        cluster: u128,
    ) -> TenantRecord {
        let access = self.tenants.entry(earlier.tenant).or_default();
        let mut keys = earlier.keys.clone();
        for (id, key) in &mut keys {
            if let Some(later) = same_key(latest, id, key) {
                key.sealed = later.sealed.clone();
                continue;
            }
            let identity = (id.clone(), key.created_at_ms);
            let inherited = access.deleted_keys.remove(&identity);
            let origin = inherited.unwrap_or(Origin {
                cluster,
                revision: earlier.revision,
            });
            access.lineage.keys.insert(identity, origin);
            // No reseal has covered the deleted key.
            access.wrappings.optional_access_keys.insert(id.clone());
        }
        TenantRecord {
            state: earlier.state,
            keys,
            ..latest.clone()
        }
    }
}
