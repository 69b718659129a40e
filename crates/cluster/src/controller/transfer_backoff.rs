//! Stops the balancer from repeating leadership transfers that fail.
//!
//! A node with a much slower disk than the other voters loses the election that a transfer starts, and each attempt
//! leaves a group without a leader for a second or two.
//!
//! A node whose disk has stalled also has to wait, because its next stall would interrupt its groups again. A stall of
//! all disks shows no node to be worse than another, and is forgotten.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use hikyaku_backoff::Backoff;
use hikyaku_metadata::GroupKey;
use tokio::time::Instant;

/// How long a transfer may take: three slow flushes, each queued behind another.
const OUTCOME_LIMIT: Duration = Duration::from_secs(15);

/// The pauses after failed transfers.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(15), Duration::from_secs(3_600));

/// The pause after a disk has stalled.
const STALL_PAUSE: Duration = Duration::from_secs(600);

/// Decides which nodes may get leadership.
#[derive(Default)]
pub struct TransferBackoff {
    /// The last transfer to each node, until it is seen to have succeeded.
    unconfirmed: BTreeMap<u64, Unconfirmed>,
    /// When each node last reported a stalled disk.
    stalled_at: BTreeMap<u64, Instant>,
    /// The nodes that still report a stall that all nodes had.
    in_shared_stall: BTreeSet<u64>,
}

struct Unconfirmed {
    group: GroupKey,
    started: Instant,
    attempts: u32,
}

impl TransferBackoff {
    /// Records that the leader of `group` began a transfer to `node`.
    pub fn started(&mut self, group: GroupKey, node: u64) {
        let attempts = self
            .unconfirmed
            .get(&node)
            .map_or(1, |last| last.attempts + 1);
        let started = Instant::now();
        self.unconfirmed.insert(
            node,
            Unconfirmed {
                group,
                started,
                attempts,
            },
        );
    }

    /// Records which of the `node_count` running nodes report a stalled disk now.
    pub fn observe_stalls(&mut self, stalled: &BTreeSet<u64>, node_count: usize) {
        if stalled.len() >= node_count {
            self.in_shared_stall.clone_from(stalled);
        }
        for node in self.in_shared_stall.difference(stalled) {
            self.stalled_at.remove(node);
        }
        self.in_shared_stall.retain(|node| stalled.contains(node));
        for node in stalled {
            self.stalled_at.insert(*node, Instant::now());
        }
    }

    /// Forgets the transfers that have succeeded.
    pub fn observe(&mut self, leaders: &BTreeMap<GroupKey, u64>) {
        self.unconfirmed
            .retain(|node, it| leaders.get(&it.group) != Some(node));
    }

    /// Whether another leadership may be transferred to `node`.
    pub fn allows(&self, node: u64) -> bool {
        let stalled_at = self.stalled_at.get(&node);
        if stalled_at.is_some_and(|at| at.elapsed() < STALL_PAUSE) {
            return false;
        }
        let last = self.unconfirmed.get(&node);
        last.is_none_or(|it| {
            it.started.elapsed() >= OUTCOME_LIMIT + BACKOFF.pause_after(it.attempts)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_node_gets_no_leadership_for_a_while_after_a_stall() {
        let mut transfers = TransferBackoff::default();
        transfers.observe_stalls(&BTreeSet::from([2]), 3);
        transfers.observe_stalls(&BTreeSet::new(), 3);
        assert!(!transfers.allows(2) && transfers.allows(3));
        tokio::time::advance(STALL_PAUSE).await;
        assert!(transfers.allows(2));
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_stall_of_all_disks_is_forgotten_when_it_ends() {
        let mut transfers = TransferBackoff::default();
        transfers.observe_stalls(&BTreeSet::from([1, 2, 3]), 3);
        transfers.observe_stalls(&BTreeSet::from([2]), 3);
        assert!(transfers.allows(1) && !transfers.allows(2));
        transfers.observe_stalls(&BTreeSet::new(), 3);
        assert!(transfers.allows(2));
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn failures_double_the_pause_and_a_success_ends_it() {
        let group = GroupKey::Metadata;
        let mut transfers = TransferBackoff::default();
        for seconds in [30, 45, 75] {
            transfers.started(group, 2);
            transfers.observe(&BTreeMap::from([(group, 3)]));
            tokio::time::advance(Duration::from_secs(seconds - 1)).await;
            assert!(!transfers.allows(2) && transfers.allows(3));
            tokio::time::advance(Duration::from_secs(1)).await;
            assert!(transfers.allows(2));
        }
        transfers.started(group, 2);
        transfers.observe(&BTreeMap::from([(group, 2)]));
        assert!(transfers.allows(2));
    }
}
