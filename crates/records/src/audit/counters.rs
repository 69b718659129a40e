//! Counts the requests that have run but cannot have a record each, because of their quota or a full buffer.
//!
//! Equal requests share a counter. Its first request is due for storing at once, and the others at the end of each
//! period. A caller's counters have limited room for each affected tenant. As that room fills, new counters keep fewer
//! details, so that more requests are equal.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::account::Account;
use super::record::AuditRecord;

/// The room is one of this many parts of the caller's quota.
const QUOTA_PARTS: u64 = 1_024;

/// The smallest room, in bytes of encoded records: about 1,000 counters.
const ROOM_BYTES_MIN: u64 = 256 << 10;

/// The largest room, which bounds the memory of a tenant with a large quota.
const ROOM_BYTES_MAX: u64 = 4 << 20;

/// Counters with all details may fill one of this many parts of the room.
const DETAILED_PARTS: usize = 4;

/// More than a record grows by between its intent and its outcome.
const OUTCOME_BYTES: usize = 128;

/// The detail with the number of requests that a record stands for.
const COUNT: &str = "count";

#[derive(Default)]
pub(super) struct Counters {
    /// By the encoded record without its id and time.
    counters: BTreeMap<Bytes, Counter>,
    /// The keys of the counters that wait to be stored.
    due: BTreeSet<Bytes>,
    /// For each resource, the key of the counter that has last replaced its policy or state.
    last_by_resource: BTreeMap<Bytes, Bytes>,
    /// The size of the keys in each room, once for each time that they became due in this period.
    bytes_by_room: BTreeMap<Room, usize>,
}

/// What the record of a counted request keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kept {
    Everything,
    /// The names of the caller and of the resource, but no parameters.
    Names,
    /// The action, its outcome, the tenants, and the name of another tenant's resource.
    Action,
}

#[derive(Default)]
struct Counter {
    /// The latest request.
    record: AuditRecord,
    /// The requests that no stored record stands for yet.
    count: u64,
}

/// The caller, and the affected tenant.
type Room = (Account, Option<String>);

impl Counters {
    /// Counts a request with as many details as fit.
    pub(super) fn count(&mut self, mut record: AuditRecord, quota_bytes: u64) -> Kept {
        let room_bytes = room_bytes(quota_bytes);
        let resource = record.replaced_resource();
        if self.count_within(&record, resource.as_ref(), room_bytes / DETAILED_PARTS) {
            return Kept::Everything;
        }
        record.omit_parameters();
        if self.count_within(&record, resource.as_ref(), room_bytes) {
            return Kept::Names;
        }
        // These counters need no limit, because the caller cannot add actions, outcomes or resources of others.
        record.omit_names();
        self.count_within(&record, None, usize::MAX);
        Kept::Action
    }

    /// Whether a request for a resource of `owner` that is about to run could be counted with all its details.
    pub(super) fn has_detailed_room(
        &self,
        intent: &AuditRecord,
        owner: &str,
        quota_bytes: u64,
    ) -> bool {
        let room = (Account::of(&intent.actor), Some(owner.to_owned()));
        let used_bytes = self.bytes_by_room.get(&room).copied().unwrap_or(0);
        used_bytes + key_of(intent).len() + OUTCOME_BYTES
            <= room_bytes(quota_bytes) / DETAILED_PARTS
    }

    /// Returns false if the request is no repeat, and would fill its room beyond `bytes_max`.
    fn count_within(
        &mut self,
        record: &AuditRecord,
        resource: Option<&Bytes>,
        bytes_max: usize,
    ) -> bool {
        let key = key_of(record);
        // A return to an earlier policy is no repeat, or the log would end with a policy that no longer applies.
        let is_repeat = self.counters.contains_key(&key)
            && resource.is_none_or(|resource| self.last_by_resource.get(resource) == Some(&key));
        if !is_repeat {
            let bytes = self.bytes_by_room.entry(room_of(record)).or_default();
            if *bytes + key.len() > bytes_max {
                return false;
            }
            *bytes += key.len();
            self.due.insert(key.clone());
            if let Some(resource) = resource {
                self.last_by_resource.insert(resource.clone(), key.clone());
            }
        }
        let counter = self.counters.entry(key).or_default();
        counter.record.clone_from(record);
        counter.count += 1;
        true
    }

    /// Makes all counts due, and removes the counters that have none.
    pub(super) fn end_period(&mut self) {
        self.counters.retain(|_, counter| counter.count > 0);
        self.last_by_resource
            .retain(|_, key| self.counters.contains_key(key));
        self.due = self.counters.keys().cloned().collect();
        self.bytes_by_room.clear();
        for (key, counter) in &self.counters {
            let room = room_of(&counter.record);
            *self.bytes_by_room.entry(room).or_default() += key.len();
        }
    }

    /// The number of records that wait to be taken.
    pub(super) fn due(&self) -> usize {
        self.due.len()
    }

    /// Takes the record of a counter that is due.
    pub(super) fn take_due(&mut self) -> Option<AuditRecord> {
        let key = self.due.pop_first()?;
        let counter = self.counters.get_mut(&key).expect("a due counter exists");
        let count = std::mem::take(&mut counter.count);
        let mut record = counter.record.clone();
        record.details.insert(COUNT.to_owned(), count.to_string());
        Some(record)
    }
}

fn room_bytes(quota_bytes: u64) -> usize {
    (quota_bytes / QUOTA_PARTS).clamp(ROOM_BYTES_MIN, ROOM_BYTES_MAX) as usize
}

fn key_of(record: &AuditRecord) -> Bytes {
    let common = AuditRecord {
        id: String::new(),
        time_ms: 0,
        ..record.clone()
    };
    common.encode()
}

fn room_of(record: &AuditRecord) -> Room {
    (Account::of(&record.actor), record.tenant.clone())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::AuditActor;

    fn tagging(queue: usize, tags: &str) -> AuditRecord {
        let actor = AuditActor {
            name: Some("key".to_owned()),
            tenant: Some("caller".to_owned()),
            ..AuditActor::default()
        };
        let mut record = AuditRecord::new(actor, "TagQueue");
        record.set_detail("queue", format!("{queue:080}"));
        record.set_detail("tags", tags);
        record
    }

    fn take_counts(counters: &mut Counters) -> Vec<usize> {
        let records = std::iter::from_fn(|| counters.take_due());
        records
            .map(|record| record.details[COUNT].parse().unwrap())
            .collect()
    }

    #[test]
    fn repeats_are_due_once_per_period_and_an_idle_counter_is_removed() {
        let mut counters = Counters::default();
        counters.count(tagging(0, "heartbeat"), 0);
        assert_eq!(take_counts(&mut counters), [1]);
        for _ in 0..3 {
            for _ in 0..720 {
                counters.count(tagging(0, "heartbeat"), 0);
            }
            assert_eq!(counters.due(), 0);
            counters.end_period();
            assert_eq!(take_counts(&mut counters), [720]);
        }
        counters.end_period();
        assert!(counters.counters.is_empty() && counters.bytes_by_room.is_empty());
    }

    #[test]
    fn a_return_to_an_earlier_policy_is_due_at_once_while_there_is_room() {
        let mut counters = Counters::default();
        let mut set = |policy: &str| {
            let mut record = tagging(0, "a");
            record.set_detail("policy", policy);
            counters.count(record, 0);
            take_counts(&mut counters).len()
        };
        assert_eq!(
            ["open", "closed", "open", "open"].map(&mut set),
            [1, 1, 1, 0]
        );
        let stored: usize = (0..500).map(|_| set("closed") + set("open")).sum();
        assert!(stored < 300, "{stored}");
    }

    #[test]
    fn the_sessions_of_one_subject_share_a_counter() {
        let mut counters = Counters::default();
        for key in 0..1_500 {
            let mut record = tagging(0, "a");
            record.set_detail("session", "pod");
            record.set_detail("key", key);
            assert_ne!(counters.count(record, 0), Kept::Action);
        }
    }

    #[test]
    fn varied_parameters_do_not_hide_a_resource() {
        let mut counters = Counters::default();
        for number in 0..100 {
            counters.count(tagging(0, &format!("{number:08000}")), 0);
        }
        assert!(take_counts(&mut counters).len() < 10);
        let other = tagging(1, &"x".repeat(8_000));
        assert_eq!(counters.count(other.clone(), 0), Kept::Names);
        let stored = counters.take_due().unwrap();
        assert_eq!(stored.actor, other.actor);
        assert_eq!(stored.details["queue"], other.details["queue"]);
        assert_eq!(stored.details["truncated"], "true");
    }

    #[test]
    fn varied_resources_are_all_counted_and_hide_nothing_from_another_tenant() {
        let mut counters = Counters::default();
        let mut kept: Vec<Kept> = (0..2_000)
            .map(|queue| counters.count(tagging(queue, "a"), 0))
            .collect();
        kept.dedup();
        assert_eq!(kept, [Kept::Everything, Kept::Names, Kept::Action]);
        let counts = take_counts(&mut counters);
        assert!(counts.len() < 1_200, "{}", counts.len());
        assert_eq!(counts.iter().sum::<usize>(), 2_000);

        let mut foreign = tagging(0, "a");
        foreign.tenant = Some("owner".to_owned());
        assert_eq!(counters.count(foreign, 0), Kept::Everything);
    }

    #[test]
    fn varied_callers_do_not_hide_the_resource_of_another_tenant() {
        let mut counters = Counters::default();
        let foreign = |queue: usize, caller: usize| {
            let mut record = tagging(queue, "a");
            record.tenant = Some("owner".to_owned());
            record.actor.name = Some(format!("{caller:01000}"));
            record
        };
        for caller in 0..300 {
            counters.count(foreign(0, caller), 0);
        }
        assert!(take_counts(&mut counters).len() < 250);

        assert_eq!(counters.count(foreign(1, 0), 0), Kept::Action);

        let stored = counters.take_due().unwrap();
        assert_eq!(stored.actor.tenant.as_deref(), Some("caller"));
        assert_eq!(stored.details["queue"], foreign(1, 0).details["queue"]);
    }
}
