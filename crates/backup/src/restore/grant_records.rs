//! Gives the cluster the records of the grants that it gets, and of those that were revoked. Its own backups then have
//! them, and its later changes replace those that it inherited.

use std::collections::{BTreeMap, BTreeSet};

use hikyaku_metadata::{
    Feature, FormatLevel, Grant, GrantKey, GrantKind, GrantRecord, RecordKind, Records, Standing,
    TenantId,
};

use super::plan::{Plan, Sides};
use super::records::select;
use crate::access::LaterChanges;

impl Plan {
    /// Follows all other steps. `now_ms` is the cluster's time of day.
    pub fn add_grant_records(&mut self, sides: &Sides<'_>, now_ms: u64, level: FormatLevel) {
        let existing: BTreeSet<GrantKey> =
            sides.target.all_grants().iter().map(Grant::key).collect();
        let given: BTreeMap<GrantKey, Grant> = self
            .all_grants(sides)
            .into_iter()
            .map(|grant| (grant.key(), grant))
            .collect();
        let mut owners: BTreeSet<_> = given.keys().map(|key| key.owner).collect();
        owners.extend(self.is_whole.then_some(TenantId::SYSTEM));
        for (key, (record, terms)) in &sides.access.rulings.records {
            let mut record = record.clone();
            let is_due = match given.get(key) {
                _ if record.version.is_secondary() && !level.supports(Feature::TagRecords) => false,
                Some(grant) if !level.supports(grant.kind().recorded_since()) => false,
                Some(grant) => {
                    if sides.access.changes == LaterChanges::Ignored {
                        record.standing = Standing::Held;
                    }
                    // The restore itself has restricted the grant, or brings it back.
                    if *terms != Some(grant.terms()) {
                        record.version.advance(sides.target_cluster, now_ms);
                    }
                    let is_of_tenant =
                        matches!(grant.kind(), GrantKind::Tenant | GrantKind::TenantState);
                    record.standing == Standing::Held
                        && if is_of_tenant {
                            sides.is_first_arrival(key.owner, self.merges)
                        } else {
                            !existing.contains(key)
                        }
                }
                None => {
                    record.standing != Standing::Held
                        && owners.contains(&key.owner)
                        && !existing.contains(key)
                }
            };
            let is_known = sides
                .target
                .grants
                .get(key)
                .is_some_and(|known| known.version.covers(&record.version));
            if is_due && !is_known && record.version.is_recorded() {
                self.grant_records.push(record);
            }
        }
    }

    /// The records of the access that was withheld from the grants which this run has added to the catalogue `current`.
    pub fn withheld_records(&self, sides: &Sides<'_>, current: &Records) -> Vec<GrantRecord> {
        let existing: BTreeSet<GrantKey> =
            sides.target.all_grants().iter().map(Grant::key).collect();
        let stored: BTreeMap<GrantKey, u64> = current
            .all_grants()
            .iter()
            .map(|grant| (grant.key(), grant.terms()))
            .collect();
        let record_of = |grant: &Grant| {
            let key = grant.key();
            let terms = sides.access.withheld.get(&key)?;
            let record = current.grants.get(&key)?;
            // The cluster encrypts the input of a target, which changes its terms.
            let is_as_planned =
                grant.kind() == GrantKind::RuleTarget || stored.get(&key) == Some(&grant.terms());
            (is_as_planned && record.standing == Standing::Held && !existing.contains(&key))
                .then(|| record.to_withheld(*terms))
        };
        // A rule comes after its targets, so that it stays disabled if their records are not written.
        self.all_grants(sides)
            .iter()
            .rev()
            .filter_map(record_of)
            .collect()
    }

    /// Those in the records that it sends.
    pub fn all_grants(&self, sides: &Sides<'_>) -> Vec<Grant> {
        let same_ids = self
            .queues
            .iter()
            .map(|queue| (queue.descriptor.id, queue.descriptor.id.0))
            .collect();
        let mut records = Records::default();
        for (_, record) in RecordKind::ALL
            .iter()
            .flat_map(|kind| select(*kind, self, sides, &same_ids))
        {
            records.apply(record);
        }
        records.all_grants()
    }
}
