//! Finds the message groups with the largest backlogs, for operators.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use super::Slice;
use crate::ids::PackedName;
use crate::limits::Limit;
use crate::slice::messages::Messages;

/// The messages of one message group in one partition, without scheduled ones.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupBacklog {
    /// Its `MessageGroupId`.
    pub id: String,
    /// Its messages that are not in flight, including delayed ones.
    pub waiting: u64,
    /// Its messages in flight.
    pub in_flight: u64,
    /// The limit that it or its queue has reached.
    pub held_by: Option<Limit>,
}

impl Slice {
    /// See [`crate::Partition::largest_groups`].
    pub fn largest_groups(&self, max: usize, now: u64) -> Vec<GroupBacklog> {
        let fair = self
            .by_priority()
            .filter_map(|messages| Some(messages.fair()?.at(messages.tracked(), now)));
        let of_standard = fair.flat_map(|groups| groups.backlogs());
        let of_leases = self
            .leases_after(PackedName::BEFORE_ALL, now)
            .filter_map(|(_, lease)| Some((lease.group.as_deref()?, 0, 1)));
        let has_one_part = self.by_priority().count() == 1 && self.lease_count(now) == 0;
        let mut groups = match &self.messages {
            Messages::Fifo(fifo) => largest(fifo.backlogs(now), max),
            Messages::Standard(_) if has_one_part => largest(of_standard, max),
            Messages::Standard(_) => largest(summed(of_standard.chain(of_leases)), max),
        };
        for group in &mut groups {
            group.held_by = self.reached_limit(Some(&group.id), now);
        }
        groups
    }
}

/// Adds up the parts that a group has in each priority, and its leases.
fn summed<'a>(
    parts: impl Iterator<Item = (&'a str, u64, u64)>,
) -> impl Iterator<Item = (&'a str, u64, u64)> {
    let mut sums: BTreeMap<&str, (u64, u64)> = BTreeMap::new();
    for (key, waiting, in_flight) in parts {
        let sum = sums.entry(key).or_default();
        *sum = (sum.0 + waiting, sum.1 + in_flight);
    }
    sums.into_iter()
        .map(|(key, (waiting, in_flight))| (key, waiting, in_flight))
}

fn largest<'a>(groups: impl Iterator<Item = (&'a str, u64, u64)>, max: usize) -> Vec<GroupBacklog> {
    let mut kept = BinaryHeap::new();
    for (key, waiting, in_flight) in groups {
        let group = (Reverse(waiting), key, in_flight);
        if kept.len() < max {
            kept.push(group);
        } else if let Some(mut last) = kept.peek_mut()
            && group < *last
        {
            *last = group;
        }
    }
    let sorted = kept.into_sorted_vec().into_iter();
    let backlogs = sorted.map(|(Reverse(waiting), key, in_flight)| GroupBacklog {
        id: key.to_owned(),
        waiting,
        in_flight,
        held_by: None,
    });
    backlogs.collect()
}
