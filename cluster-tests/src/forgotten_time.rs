//! When the cluster's time may have been forgotten: by all nodes at once.
//!
//! A node remembers the cluster's time T while its process runs. After a crash it learns T again from a
//! leader, or from a node that remembers. A harness does not see when that is; it says how long it may last.
//! A moment in which every node may have forgotten is marked in the history, and the checker allows timers
//! that span it the clocks' difference.
//!
//! That all nodes were down at the same moment is the plain case. Down one after the other is enough:
//! a node that started and has not reached another one yet remembers no more than one that is down.

use std::collections::BTreeMap;
use std::time::Duration;

use hikyaku_chaos::history::Mark;

/// What each node has forgotten, and when.
#[derive(Debug)]
pub struct ForgottenTime {
    /// How long after its start a node may not know T.
    hears_within: Duration,
    /// By node: since when it may have forgotten T, and until when.
    forgotten: BTreeMap<&'static str, Spans>,
    /// How many nodes have replicas of one group.
    replication: usize,
}

impl ForgottenTime {
    /// All nodes remember: at the beginning no timer runs.
    pub fn new(nodes: &[&'static str], hears_within: Duration) -> Self {
        Self {
            hears_within,
            forgotten: nodes.iter().map(|node| (*node, Vec::new())).collect(),
            replication: nodes.len(),
        }
    }

    /// Each group is on so many of the nodes, instead of on all that there were at the beginning.
    #[must_use]
    pub fn with_replication(self, replication: usize) -> Self {
        Self {
            replication,
            ..self
        }
    }

    /// Another node joins the cluster. From now on it may be one of those of a group.
    pub fn joined(&mut self, node: &'static str, at: Duration) {
        let spans = vec![(at, at + self.hears_within)];
        self.forgotten.insert(node, spans);
    }

    /// A node was killed.
    pub fn killed(&mut self, node: &'static str, at: Duration) {
        let spans = self.forgotten.entry(node).or_default();
        spans.push((at, Duration::MAX));
    }

    /// A node was started again.
    pub fn started(&mut self, node: &'static str, at: Duration) {
        let spans = self.forgotten.entry(node).or_default();
        if let Some(last) = spans.last_mut() {
            last.1 = at + self.hears_within;
        }
    }

    /// The times in which all nodes of a group may have forgotten. The history's clock began with the
    /// nodes'.
    pub fn marks(&self) -> Vec<Mark> {
        let nodes: Vec<&Spans> = self.forgotten.values().collect();
        let common = common(&nodes, self.replication, (Duration::ZERO, Duration::MAX));
        let micros = |at: Duration| u64::try_from(at.as_micros()).unwrap_or(u64::MAX);
        let mark = |(from, until): &(Duration, Duration)| Mark::TimeForgotten {
            from_us: micros(*from),
            until_us: micros(*until),
        };
        common.iter().map(mark).collect()
    }
}

type Spans = Vec<(Duration, Duration)>;

/// The parts of a time that so many of the nodes have in common.
fn common(nodes: &[&Spans], wanted: usize, time: (Duration, Duration)) -> Spans {
    if wanted == 0 {
        return vec![time];
    }
    let mut parts = Spans::new();
    for (place, spans) in nodes.iter().enumerate() {
        let both = spans.iter().map(|it| (time.0.max(it.0), time.1.min(it.1)));
        for part in both.filter(|(from, until)| from <= until) {
            parts.extend(common(&nodes[place + 1..], wanted - 1, part));
        }
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND_US: u64 = 1_000_000;

    fn at(second: u64) -> Duration {
        Duration::from_secs(second)
    }

    fn memory() -> ForgottenTime {
        ForgottenTime::new(&["one", "two"], Duration::from_secs(10))
    }

    #[test]
    fn one_node_that_never_died_remembers() {
        let mut memory = memory();
        memory.killed("one", at(1));
        memory.started("one", at(2));
        assert_eq!(memory.marks(), []);
    }

    #[test]
    fn nodes_that_die_one_after_the_other_may_forget() {
        let mut memory = memory();
        memory.killed("one", at(1));
        memory.started("one", at(2));
        memory.killed("two", at(5));
        memory.started("two", at(30));
        memory.killed("one", at(50));
        let mark = Mark::TimeForgotten {
            from_us: 5 * SECOND_US,
            until_us: 12 * SECOND_US,
        };
        assert_eq!(memory.marks(), [mark]);
    }

    #[test]
    fn a_node_that_joined_may_stand_in_for_one_that_remembers() {
        let mut memory = memory();
        memory.killed("one", at(1));
        memory.started("one", at(2));
        assert_eq!(memory.marks(), []);
        memory.joined("three", at(5));
        let mark = Mark::TimeForgotten {
            from_us: 5 * SECOND_US,
            until_us: 12 * SECOND_US,
        };
        assert_eq!(memory.marks(), [mark]);
    }

    #[test]
    fn a_node_that_stays_down_remembers_nothing() {
        let mut memory = memory();
        memory.killed("one", at(1));
        memory.killed("two", at(5));
        let mark = Mark::TimeForgotten {
            from_us: 5 * SECOND_US,
            until_us: u64::MAX,
        };
        assert_eq!(memory.marks(), [mark]);
    }
}
