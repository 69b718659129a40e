//! Reads the nodes' log times after each sleep of all machines, to find out why a leader has skipped the sleep.

use std::collections::BTreeMap;
use std::time::Duration;

use hikyaku_cluster::Node;
use hikyaku_cluster_tests::late_log_time::{Estimate, GroupTimes, Lateness, Role};
use hikyaku_metadata::GroupKey;
use hikyaku_queue::PartitionId;

use super::machine::Machine;
use super::ports;

/// How long after a sleep a message from before it may arrive.
const ARRIVES_WITHIN: Duration = Duration::from_secs(10);

#[derive(Default)]
pub struct SkippedSleep {
    /// The total length of the sleeps so far.
    slept: Duration,
    watched_until: Duration,
    groups: BTreeMap<GroupKey, GroupTimes>,
}

/// The state of a run after one of its steps.
pub struct Step<'a> {
    pub now: Duration,
    /// The total length of the sleeps so far.
    pub slept: Duration,
    pub machines: &'a [&'a Machine],
}

impl SkippedSleep {
    /// Whether a leader has skipped a sleep, and a follower of each such leader was set back before that leader.
    pub fn is_caused_by_late_heartbeat(&self) -> bool {
        self.has(Lateness::LeaderAfterFollower) && !self.has(Lateness::LeaderFirst)
    }

    pub fn observe(&mut self, step: &Step<'_>) {
        if step.slept > self.slept {
            self.slept = step.slept;
            self.watched_until = step.now + ARRIVES_WITHIN;
        }
        if step.now >= self.watched_until && !self.has(Lateness::Follower) {
            for times in self.groups.values_mut() {
                times.forget_correct_time();
            }
            return;
        }
        let mut by_group: BTreeMap<GroupKey, Vec<Estimate>> = BTreeMap::new();
        for node in step.machines.iter().filter_map(|machine| machine.node()) {
            for (group, estimate) in ports::read_clocks_at(step.now, || estimates(&node)) {
                by_group.entry(group).or_default().push(estimate);
            }
        }
        let true_time_ms = (step.now + step.slept).as_millis() as u64;
        for (group, estimates) in by_group {
            let times = self.groups.entry(group).or_default();
            times.observe(true_time_ms, &estimates);
        }
    }

    fn has(&self, wanted: Lateness) -> bool {
        self.groups.values().any(|times| times.lateness() == wanted)
    }
}

fn estimates(node: &Node) -> Vec<(GroupKey, Estimate)> {
    let metadata = node.control().route();
    let partitions = (0..).zip(node.router().routes());
    let clocks = partitions
        .map(|(number, route)| {
            let group = GroupKey::Partition(PartitionId(number));
            (group, route.clock(), route.is_hosted())
        })
        .chain([(GroupKey::Metadata, metadata.clock(), metadata.is_hosted())]);
    clocks
        .filter_map(|(group, clock, is_hosted)| {
            let time_ms = clock.now_ms()?;
            let role = match clock.leading_for() {
                Some(_) => Role::Leader,
                None if is_hosted => Role::Follower,
                None => Role::Outsider,
            };
            Some((group, Estimate { time_ms, role }))
        })
        .collect()
}
