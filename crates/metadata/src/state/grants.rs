//! Records what each command did to grants, and drops the oldest records of former grants.

use std::collections::BTreeMap;
use std::sync::Arc;

use hikyaku_queue::{Feature, STEP_MS_MAX};

use super::ClusterState;
use crate::catalogue::table::Removal;
use crate::grant::{Grant, GrantKind};
use crate::record::grant::{GrantKey, GrantRecord, GrantVersion, Standing};
use crate::record::hidden::QueueRole;
use crate::record::queue::QueueRecord;

impl ClusterState {
    /// Compares the records that were replaced since the last call with those that replaced them. So no command can forget it.
    pub(crate) fn record_grant_changes(&mut self) {
        let (mut before, mut after) = self.records.take_changed_grants();
        if !self.formats.supports(Feature::GrantRecords) {
            return;
        }
        for grants in [&mut before, &mut after] {
            grants.retain(|grant| self.formats.supports(grant.kind().recorded_since()));
        }
        let mut before: BTreeMap<GrantKey, Grant> = before
            .into_iter()
            .map(|grant| (grant.key(), grant))
            .collect();
        for grant in after {
            let key = grant.key();
            let earlier_terms = before.remove(&key).map(|earlier| earlier.terms());
            // An outdated subscription is restored as paused, which is not among its terms. Its record keeps the doubt.
            let is_outdated = |record: &GrantRecord| {
                grant.kind() == GrantKind::Subscription
                    && matches!(record.standing, Standing::Orphaned(terms) if terms != grant.terms())
            };
            let has_returned = earlier_terms.is_none()
                && self
                    .records
                    .grants
                    .get(&key)
                    .is_some_and(|record| !is_outdated(record));
            if has_returned || earlier_terms.is_some_and(|terms| terms != grant.terms()) {
                self.record_change(key, earlier_terms.unwrap_or(0), Standing::Held);
            }
        }
        // These records come first, so they are dropped before those of the topics' subscriptions.
        for (key, grant) in &before {
            if matches!(grant, Grant::Policy(queue) if queue.role() == QueueRole::Topic) {
                self.put_secondary_record(key.of_deletion_with_topic(), 0, grant);
            }
        }
        for (key, grant) in before {
            self.record_under_name(&grant);
            if let Grant::Subscription(subscription) = &grant
                && self
                    .records
                    .grants
                    .get(&subscription.repetition_key())
                    .is_some()
            {
                self.remove_grant_record(subscription.repetition_key());
            }
            if !grant.kind().is_part() && self.records.has_parent(grant.parent()) {
                self.record_change_at(
                    key,
                    grant.terms(),
                    Standing::Revoked,
                    self.removal_date(&grant),
                );
            } else if let Some(record) = self.records.grants.get(&key)
                && !matches!(record.standing, Standing::Orphaned(_))
            {
                let mut record = record.clone();
                record.standing = Standing::Orphaned(grant.terms());
                if grant.tags().is_some() {
                    record.version.mark_secondary();
                }
                self.put_grant_record(record);
            }
        }
        self.forget_excess_grants();
        // The records that were just written are no grants.
        self.records.take_changed_grants();
    }

    /// Lets a restore of an earlier queue or topic with the same name find a removed grant, and a rollback
    /// recognise the subscriptions of a deleted topic.
    fn record_under_name(&mut self, grant: &Grant) {
        let named = match grant {
            Grant::Policy(queue) | Grant::Tags(queue) => {
                let has_record = |key: &GrantKey| self.records.grants.get(key).is_some();
                let is_telling = |name_key: &GrantKey| {
                    !queue.settings.policy.is_empty()
                        || has_record(&grant.key())
                        || (self.formats.supports(Feature::EffectiveTime)
                            && queue.created_at_ms > self.time_of_day())
                        || (self.formats.supports(Feature::BlankNamesakes)
                            && (grant.terms() != 0 || has_record(name_key)))
                };
                grant
                    .name_key()
                    .filter(is_telling)
                    .map(|key| (key, queue.created_at_ms))
            }
            Grant::Subscription(subscription) => {
                let topic = self
                    .records
                    .queues
                    .get(&subscription.key.topic)
                    .filter(|_| self.records.has_parent(grant.parent()));
                Some(match topic {
                    Some(topic) => (subscription.name_key(topic), topic.created_at_ms),
                    None => (grant.key().of_deletion_with_topic(), 0),
                })
            }
            _ => None,
        };
        if let Some((key, base)) = named {
            self.put_secondary_record(key, base, grant);
        }
    }

    fn put_secondary_record(&mut self, key: GrantKey, base: u64, grant: &Grant) {
        if self.formats.supports(Feature::TagRecords) {
            let known = self.records.grants.get(&key);
            let mut version = known.map(|known| known.version.clone()).unwrap_or_default();
            version.advance(self.cluster_id(), self.removal_date(grant));
            version.mark_secondary();
            self.put_grant_record(GrantRecord {
                key,
                version,
                base,
                standing: Standing::Orphaned(grant.terms()),
                revision: 0,
            });
        }
    }

    /// `base` has the terms before the change.
    pub(crate) fn record_change(&mut self, key: GrantKey, base: u64, standing: Standing) {
        self.record_change_at(key, base, standing, self.effective_time());
    }

    fn record_change_at(&mut self, key: GrantKey, base: u64, standing: Standing, at_ms: u64) {
        let known = self.records.grants.get(&key);
        let (mut version, base) = known.map_or((GrantVersion::default(), base), |known| {
            (known.version.clone(), known.base)
        });
        version.advance(self.cluster_id(), at_ms);
        if self.formats.supports(Feature::EffectiveTime) {
            self.latest_change_ms = self
                .latest_change_ms
                .max(version.changed_at_ms().unwrap_or(0));
        }
        let record = GrantRecord {
            key,
            version,
            base,
            standing,
            revision: 0,
        };
        if let Some(future_date) = self.future_date_of(&record) {
            self.put_grant_record(future_date);
        }
        self.put_grant_record(record);
    }

    /// Keeps a date that may be wrong from outranking a later revocation. A removal adds no access, so it needs no such record.
    fn future_date_of(&self, record: &GrantRecord) -> Option<GrantRecord> {
        let now_ms = self.time_of_day();
        let is_needed = self.formats.supports(Feature::EffectiveTime)
            && record.standing != Standing::Revoked
            && record.version.changed_at_ms() > Some(now_ms.saturating_add(STEP_MS_MAX));
        is_needed.then(|| record.to_future_date(now_ms))
    }

    /// After the time of day was set back, records which dates are now in the future.
    pub(crate) fn record_future_dates(&mut self) {
        let future_dates: Vec<GrantRecord> = self
            .records
            .grants
            .values()
            .filter_map(|record| self.future_date_of(record))
            .collect();
        for future_date in future_dates {
            self.put_grant_record(future_date);
        }
    }

    pub(crate) fn put_grant_record(&mut self, mut record: GrantRecord) {
        record.revision = self.next_revision();
        self.former_grants.add(&record);
        match record.is_role_deletion() {
            true => self.role_deletions.insert(record.key),
            false => self.role_deletions.remove(&record.key),
        };
        if let Some(replaced) = self.records.grants.put(record) {
            self.former_grants.remove(&replaced);
        }
    }

    pub(super) fn remove_grant_record(&mut self, key: GrantKey) -> Arc<GrantRecord> {
        let record = self
            .records
            .grants
            .remove(&key)
            .expect("an indexed record exists");
        self.former_grants.remove(&record);
        self.role_deletions.remove(&key);
        let revision = self.next_revision();
        let removal = Removal::new(key, self.now);
        self.records.grants.removals.insert(revision, removal);
        record
    }

    fn forget_excess_grants(&mut self) {
        while let Some(key) = self.former_grants.excess() {
            let dropped = self.remove_grant_record(key);
            let key = match dropped.version.is_secondary() {
                true => GrantKey::of_forgotten_secondary(key.owner),
                false => GrantKey::of_forgotten(key.owner),
            };
            let known = self.records.grants.get(&key);
            let until_ms = dropped
                .version
                .changed_at_ms()
                .max(known.and_then(|known| known.version.changed_at_ms()));
            self.put_forgotten_date(key, until_ms.unwrap_or(0));
        }
    }

    /// A date in the future becomes the present. Otherwise a rollback would take later revocations for dropped ones.
    fn put_forgotten_date(&mut self, key: GrantKey, mut until_ms: u64) {
        if self.is_misdated(until_ms) {
            until_ms = self.effective_time();
        }
        self.put_grant_record(GrantRecord {
            key,
            version: GrantVersion::at(self.cluster_id(), until_ms),
            base: 0,
            standing: Standing::Held,
            revision: 0,
        });
    }

    /// After a correction of the clocks, moves back the dates up to which records were dropped.
    pub(crate) fn correct_forgotten_dates(&mut self) {
        let misdated: Vec<GrantKey> = self
            .records
            .grants
            .values()
            .filter(|record| self.is_misdated(record.version.changed_at_ms().unwrap_or(0)))
            .map(|record| record.key)
            .collect();
        for key in misdated {
            if key == GrantKey::of_forgotten(key.owner)
                || key == GrantKey::of_forgotten_secondary(key.owner)
            {
                self.put_forgotten_date(key, self.effective_time());
            }
        }
    }

    /// Whether a date is from clocks that were ahead.
    fn is_misdated(&self, at_ms: u64) -> bool {
        self.formats.supports(Feature::EffectiveTime)
            && at_ms > self.effective_time().saturating_add(STEP_MS_MAX)
    }

    /// A removal must not rank before the earlier changes that it is compared with.
    /// For a role those are changes of policies, and for a subscription they are repetitions of `Subscribe`.
    fn removal_date(&self, grant: &Grant) -> u64 {
        let earlier_ms = match grant {
            Grant::IamRole(_) => Some(self.latest_change_ms),
            Grant::Subscription(subscription) => self.records.repeated_at_ms(subscription),
            _ => None,
        };
        earlier_ms
            .filter(|at_ms| self.is_misdated(*at_ms))
            .unwrap_or_else(|| self.effective_time())
    }

    /// Restores and rollbacks order namesakes by their creation. So a new queue gets the effective time, which follows
    /// the namesakes that older disk images lack. It also follows a namesake that wrong clocks have dated in the future.
    pub(crate) fn date_after_namesakes(&self, queue: &mut QueueRecord) {
        if !self.formats.supports(Feature::EffectiveTime) {
            return;
        }
        for grant in Grant::of_queue(&Arc::new(queue.clone())) {
            queue.created_at_ms = queue.created_at_ms.max(self.effective_time());
            if let Some(key) = grant.name_key()
                && let Some(namesake) = self.records.grants.get(&key)
                && namesake.base > queue.created_at_ms
            {
                queue.created_at_ms = namesake.base.saturating_add(1);
            }
        }
        queue.modified_at_ms = queue.created_at_ms;
    }

    fn cluster_id(&self) -> u128 {
        self.cluster().map_or(0, |cluster| cluster.cluster_id)
    }
}
