//! Compares the labels that arrived with those that clients expect.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::cluster::CLOCK_BOUND_MS;

/// The accuracy of time across an outage, 250 ms, plus the skew between two nodes.
pub const TOLERANCE: Duration = Duration::from_millis(650);

/// How far a correct wall clock can be from the true time.
pub const SKEW: Duration = Duration::from_millis(CLOCK_BOUND_MS / 2);

/// By label, when each of its copies was first received.
pub type Arrivals = BTreeMap<String, Vec<Duration>>;

/// How many of some labels arrive.
#[derive(Clone, Debug)]
pub struct Expectation {
    pub labels: Vec<String>,
    pub count: Count,
    /// None arrives earlier.
    pub due: Duration,
    /// When the last request that it rests on was acknowledged; `None` if an outcome is unknown.
    pub acknowledged: Option<Duration>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Count {
    None,
    AtMostOne,
    One,
    AtLeastOne,
    AllOrNone,
    All,
}

impl Expectation {
    pub fn is_met(&self, arrivals: &Arrivals) -> bool {
        let arrived = self
            .labels
            .iter()
            .filter(|label| arrivals.contains_key(*label))
            .count();
        match self.count {
            Count::None => arrived == 0,
            Count::AtMostOne => arrived <= 1,
            Count::One => arrived == 1,
            Count::AtLeastOne => arrived >= 1,
            Count::AllOrNone => arrived == 0 || arrived == self.labels.len(),
            Count::All => arrived == self.labels.len(),
        }
    }
}

/// Each expectation that is not met, and each label that is early, duplicated or unexpected.
pub fn violations(expected: &[Expectation], arrivals: &Arrivals) -> Vec<String> {
    let (mut violations, mut known) = (Vec::new(), BTreeSet::new());
    for expectation in expected {
        known.extend(&expectation.labels);
        let times: Vec<_> = expectation
            .labels
            .iter()
            .map(|label| arrivals.get(label))
            .collect();
        if !expectation.is_met(arrivals) {
            violations.push(format!("unmet: {expectation:?}, received at {times:?}"));
        }
        if times
            .iter()
            .flatten()
            .any(|copies| copies[0] < expectation.due)
        {
            violations.push(format!("early: {expectation:?}, received at {times:?}"));
        }
    }
    for (label, times) in arrivals {
        if !known.contains(label) {
            violations.push(format!("unexpected: {label}, received at {times:?}"));
        } else if times.len() > 1 {
            violations.push(format!("duplicated: {label}, received at {times:?}"));
        }
    }
    violations
}

/// The ledger finds each kind of violation. This harness runs no `#[test]`.
pub fn check_violations_are_found() {
    let due = Duration::from_secs(5);
    let expected = [Expectation {
        labels: vec!["old".to_owned(), "new".to_owned()],
        count: Count::One,
        due,
        acknowledged: None,
    }];
    for (kind, received) in [
        ("unmet", vec![]),
        ("unmet", vec![("old", due), ("new", due)]),
        ("early", vec![("old", due / 2)]),
        ("unexpected", vec![("old", due), ("other", due)]),
        ("duplicated", vec![("new", due), ("new", due)]),
    ] {
        let mut arrivals = Arrivals::new();
        for (label, time) in received {
            arrivals.entry(label.to_owned()).or_default().push(time);
        }
        let found = violations(&expected, &arrivals);
        assert!(
            found.len() == 1 && found[0].starts_with(kind),
            "{kind}: {found:?}"
        );
    }
}
