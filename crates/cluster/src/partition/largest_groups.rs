//! The message groups of a queue that have the most waiting messages, for operators.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use hikyaku_queue::{GroupBacklog, Limit, QueueId};

use super::handle::PartitionHandle;
use crate::state_machines::PartitionMachine;

/// The most groups in a list. They take under 16 KiB of a peer's response.
const GROUPS_MAX: usize = 100;

/// Up to this many messages, visiting their groups holds the machine's lock no longer than a filtered peek does.
const LOCKED_MESSAGES_MAX: u64 = 4_096;

/// The largest message groups of a queue, and the limits that hold them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LargestGroups {
    /// By waiting messages, most first, and then by id.
    pub groups: Vec<GroupBacklog>,
    /// The limit of the whole queue that is reached.
    pub queue_held_by: Option<Limit>,
}

impl LargestGroups {
    /// Adds up the lists of a queue's partitions. A group counts only in those that list it.
    pub(crate) fn merge(lists: Vec<Self>) -> Self {
        let queue_held_by = lists.iter().find_map(|list| list.queue_held_by);
        let mut by_id = BTreeMap::<String, GroupBacklog>::new();
        for mut group in lists.into_iter().flat_map(|list| list.groups) {
            if let Some(earlier) = by_id.get(&group.id) {
                group.waiting += earlier.waiting;
                group.in_flight += earlier.in_flight;
                group.held_by = earlier.held_by.or(group.held_by);
            }
            by_id.insert(group.id.clone(), group);
        }
        let mut groups: Vec<_> = by_id.into_values().collect();
        groups.sort_by_key(|group| Reverse(group.waiting));
        groups.truncate(GROUPS_MAX);
        Self {
            groups,
            queue_held_by,
        }
    }
}

impl PartitionHandle {
    /// The largest groups of a queue here. Every group is visited, so a long queue is read from a clone, on a blocking thread.
    pub async fn largest_groups(&self, queue: QueueId) -> LargestGroups {
        let read = move |machine: &PartitionMachine, now: u64| LargestGroups {
            groups: machine.0.largest_groups(queue, GROUPS_MAX, now),
            queue_held_by: machine.0.reached_limit(queue, None, now),
        };
        let counts = self.counts(queue);
        if counts.visible + counts.in_flight + counts.delayed <= LOCKED_MESSAGES_MAX {
            let now = self.now_ms().unwrap_or(0);
            return self.group.with_machine(|machine| read(machine, now));
        }
        let guard = Arc::clone(&self.group_scan).lock_owned().await;
        let now = self.now_ms().unwrap_or(0);
        let scan = self.group.encode_with(move |machine| {
            // The thread outlives a cancelled request.
            let _guard = guard;
            read(machine, now)
        });
        scan.await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group(id: &str, waiting: u64, in_flight: u64, held_by: Option<Limit>) -> GroupBacklog {
        GroupBacklog {
            id: id.to_owned(),
            waiting,
            in_flight,
            held_by,
        }
    }

    #[test]
    fn a_group_in_several_partitions_is_ranked_by_its_sum() {
        let rate = Some(Limit::Rate);
        let small = (0..GROUPS_MAX).map(|id| group(&id.to_string(), 1, 0, None));
        let lists = [
            (small.collect(), None),
            (vec![group("a", 5, 0, rate), group("b", 3, 1, rate)], rate),
            (vec![group("b", 4, 2, None)], None),
        ];
        let lists = lists.map(|(groups, queue_held_by)| LargestGroups {
            groups,
            queue_held_by,
        });
        let merged = LargestGroups::merge(lists.into());
        assert_eq!(
            merged.groups[..2],
            [group("b", 7, 3, rate), group("a", 5, 0, rate)]
        );
        assert_eq!(
            (merged.groups.len(), merged.queue_held_by),
            (GROUPS_MAX, rate)
        );
    }
}
