//! Which disks a group may fill.
//!
//! A voter whose disk is full counts as one that failed: it gets no entries any longer as long as the
//! others are enough, keeps its reserve, and catches up when it has space again. New messages are taken
//! while a majority has space for them, and refused before the reserve of a second voter is touched:
//! receives and deletes go on with it, and make space.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use hikyaku_storage::SpaceLevel;

use crate::group::GroupCore;
use crate::members::space::Spaces;
use crate::members::view::{BEHIND_MAX, View};
use crate::transport::memory_pressure::MemoryPressure;
use crate::transport::peers::Peers;

impl GroupCore {
    /// Applies the rules again, with the last reports of the other nodes and the level of this one.
    pub fn judge_space(&self, peers: &Peers, own: SpaceLevel) {
        let view = self.view();
        let level = |node| peers.space(node).map(|space| space.level);
        let spaces = if view.leads {
            let pressure = peers.memory_pressure();
            let reachable = view.heard.iter().filter_map(|it| view.nodes.get(it));
            let short = reachable.filter_map(|node| pressure.get(node));
            Spaces {
                memory_pressure: short.fold(MemoryPressure::default(), MemoryPressure::merge),
                ..view.spaces((self.replica, own), |node| level(node).unwrap_or_default())
            }
        } else {
            Spaces::default()
        };
        self.space.set(spaces);
    }
}

impl View {
    /// What follows from the level of this replica's disk and those of the other nodes.
    fn spaces(&self, own: (u64, SpaceLevel), level: impl Fn(u64) -> SpaceLevel) -> Spaces {
        let level = |replica: &u64| match self.nodes.get(replica) {
            _ if *replica == own.0 => own.1,
            Some(node) => level(*node),
            None => SpaceLevel::default(),
        };
        let heard = |replica: &u64| *replica == own.0 || self.heard.contains(replica);
        let is_short = |replica: &u64| heard(replica) && level(replica) != SpaceLevel::Enough;
        let refuses = |set: &BTreeSet<u64>| {
            let have_space = set.iter().filter(|it| heard(it) && !is_short(it));
            2 * have_space.count() <= set.len() && set.iter().any(is_short)
        };
        let refuses_messages = self.sets.iter().any(refuses);
        let behind = |replica: &u64| self.behind.get(replica).copied().unwrap_or(u64::MAX);
        let lags = |replica: &u64| behind(replica) > BEHIND_MAX;
        // Of each set of voters, the majority that costs the least to keep: it gets everything.
        let needed = self.sets.iter().flat_map(|set| {
            let mut voters: Vec<u64> = set.iter().copied().collect();
            voters.sort_by_key(|it| {
                let is_full = level(it) == SpaceLevel::Reserve;
                let lacks = if lags(it) { behind(it) } else { 0 };
                (
                    Reverse(*it == own.0),
                    Reverse(heard(it)),
                    is_full,
                    lacks,
                    *it,
                )
            });
            voters.truncate(set.len() / 2 + 1);
            voters
        });
        let needed: BTreeSet<u64> = needed.collect();
        let paused = self.nodes.keys().filter(|it| {
            // While no messages come, a replica that lacks little gets the deletes too, and makes space.
            let catches_up = refuses_messages && !lags(it);
            level(it) == SpaceLevel::Reserve && !needed.contains(it) && !catches_up
        });
        Spaces {
            refuses_messages,
            is_short: self.nodes.keys().any(is_short),
            paused: paused.copied().collect(),
            ..Spaces::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use SpaceLevel::{Enough, Low, Reserve};
    use std::collections::BTreeMap;

    /// Three voters, each on the node of its number, that are heard and have everything.
    fn three() -> View {
        View {
            sets: vec![BTreeSet::from([1, 2, 3])],
            nodes: BTreeMap::from([(1, 1), (2, 2), (3, 3)]),
            heard: BTreeSet::from([1, 2, 3]),
            behind: BTreeMap::from([(1, 0), (2, 0), (3, 0)]),
            leads: true,
            ..View::default()
        }
    }

    /// As the first of them sees it, which leads.
    fn spaces(view: &View, levels: [SpaceLevel; 3]) -> Spaces {
        view.spaces((1, levels[0]), |node| levels[node as usize - 1])
    }

    #[test]
    fn one_full_disk_counts_as_a_failed_node() {
        assert_eq!(spaces(&three(), [Enough; 3]), Spaces::default());
        let full = spaces(&three(), [Enough, Reserve, Enough]);
        assert!(!full.refuses_messages && full.is_short);
        assert_eq!(full.paused, BTreeSet::from([2]));
        let low = spaces(&three(), [Enough, Low, Enough]);
        assert!(!low.refuses_messages && low.paused.is_empty());
    }

    #[test]
    fn messages_are_refused_before_a_second_reserve_is_touched() {
        for levels in [
            [Enough, Low, Low],
            [Enough, Reserve, Low],
            [Low, Reserve, Enough],
            [Reserve; 3],
        ] {
            assert!(spaces(&three(), levels).refuses_messages, "{levels:?}");
        }
        let mut without_third = three();
        without_third.heard.remove(&3);
        assert!(spaces(&without_third, [Enough, Low, Enough]).refuses_messages);
        // No disk is full: this is no matter of space.
        assert!(!spaces(&without_third, [Enough; 3]).refuses_messages);
    }

    #[test]
    fn a_replica_that_is_needed_gets_everything_however_full() {
        // Both have all entries: both get the deletes.
        assert!(
            spaces(&three(), [Enough, Reserve, Reserve])
                .paused
                .is_empty()
        );
        let mut view = three();
        view.behind.insert(2, BEHIND_MAX + 1);
        let paused = |view: &View| spaces(view, [Enough, Reserve, Reserve]).paused;
        assert_eq!(paused(&view), BTreeSet::from([2]));
        // The other one is gone: the group goes on with the one that lags.
        view.heard.remove(&3);
        assert_eq!(paused(&view), BTreeSet::new());
    }

    #[test]
    fn during_a_change_of_voters_both_sets_need_a_majority_with_space() {
        let mut view = three();
        view.sets.push(BTreeSet::from([1, 2, 4]));
        view.nodes.insert(4, 3);
        view.heard.insert(4);
        view.behind.insert(4, 0);
        assert!(!spaces(&view, [Enough, Enough, Reserve]).refuses_messages);
        assert!(spaces(&view, [Enough, Low, Reserve]).refuses_messages);
    }

    #[test]
    fn a_group_of_one_goes_by_its_own_disk() {
        let view = View {
            sets: vec![BTreeSet::from([1])],
            nodes: BTreeMap::from([(1, 1)]),
            leads: true,
            ..View::default()
        };
        assert!(!spaces(&view, [Enough; 3]).refuses_messages);
        assert!(spaces(&view, [Low, Enough, Enough]).refuses_messages);
    }
}
