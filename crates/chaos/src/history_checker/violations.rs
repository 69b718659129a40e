//! Tests of the checker: each kind of violation is reported under its own rule and under no other.
//!
//! Each test builds a scenario twice, once correct and once with one violation. Nothing may be reported of
//! the first, and exactly the broken rule of the second. Both are checked alone and within a generated
//! history without violations.

use std::collections::BTreeSet;

use super::model::clean_history;
use super::scenario::Scenario;
use super::{Rule, check};
use crate::history::{History, Mark};

mod losses;
mod order;
mod queues;
mod redrives;
mod timers;
mod topics;

/// Of the noise.
const OPERATIONS: u32 = 300;

/// Builds a scenario without and with a violation; `wrong` breaks this rule alone.
#[track_caller]
fn breaks(rule: Rule, begin: fn() -> Scenario, tell: impl Fn(&mut Scenario, bool)) {
    for noise in [None, Some(1), Some(2)] {
        let told = |wrong: bool| {
            let mut scenario = begin();
            tell(&mut scenario, wrong);
            check(&amid(scenario.history, noise))
        };
        let right = told(false);
        assert_eq!(right.violations, [], "told right, amid {noise:?}");
        let wrong = told(true);
        assert_eq!(
            wrong.broken(),
            BTreeSet::from([rule]),
            "amid {noise:?}: {wrong}"
        );
        assert!(wrong.exercised(rule) > 0, "{rule} was not exercised");
    }
}

/// The noise begins when the scenario is long over, so that neither's clocks concern the other.
const NOISE_BEGINS_US: u64 = 100_000 * 1_000_000;

/// The scenario and the noise of this seed in one history. They share no queue and no message.
fn amid(mut scenario: History, noise: Option<u64>) -> History {
    let Some(seed) = noise else {
        return scenario;
    };
    let noise = clean_history(seed, OPERATIONS);
    scenario.clock_bound_ms = noise.clock_bound_ms;
    scenario
        .operations
        .extend(noise.operations.into_iter().map(|mut operation| {
            operation.invoked_us += NOISE_BEGINS_US;
            operation.returned_us += NOISE_BEGINS_US;
            operation
        }));
    scenario
        .marks
        .extend(noise.marks.into_iter().map(|mut mark| {
            match &mut mark {
                Mark::TimeForgotten { from_us, until_us }
                | Mark::Drained {
                    from_us, until_us, ..
                } => {
                    *from_us += NOISE_BEGINS_US;
                    *until_us += NOISE_BEGINS_US;
                }
                Mark::NodeGone { at_us } => *at_us += NOISE_BEGINS_US,
            }
            mark
        }));
    scenario
}
