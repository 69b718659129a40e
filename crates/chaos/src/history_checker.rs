//! Checks a history of client calls against the promises of the queue service.
//!
//! It knows only the [`History`], and reports what no order of effects explains: a finding is never a
//! false alarm, whatever ran at the same time and whatever answers were lost. What it does not report may
//! still be wrong. The rules are Q1 to Q20; each is a function under [`rules`] that opens with its text.
//!
//! The history is indexed once, by queue, message, content and message group; the rules sort and scan.
//! Time is O(n log n) and memory O(n) in the number of entries; [`Verdict::looked`] counts the steps.
//!
//! The verdict says for each rule on how many operations it was exercised: a rule that applied to none has
//! shown nothing.

use std::collections::HashSet;

use crate::history::{Content, History};

mod actions;
mod attributes;
mod index;
mod message;
mod message_times;
mod moves;
mod publishes;
mod queue_endings;
mod redriven;
mod rules;
mod timers;
mod verdict;

pub use verdict::{RULES, Rule, Verdict, Violation};

#[cfg(test)]
mod model;
#[cfg(test)]
mod scenario;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod violations;

/// Checks a history against all rules.
pub fn check(history: &History) -> Verdict {
    let mut verdict = Verdict::default();
    let publishes = publishes::Publishes::of(history);
    publishes.check_ids(&mut verdict);
    let rewritten = publishes.rewrite();
    let index = index::Index::of(&rewritten.history);
    for rule in rules::ALL {
        rule(&index, &mut verdict);
    }
    for place in verdict
        .violations
        .iter_mut()
        .flat_map(|it| &mut it.evidence)
    {
        *place = rewritten.origin(*place);
    }
    verdict.violations.sort_by_key(|violation| violation.rule);
    verdict
}

/// The published contents that have to reach a queue and have not been received from it. A drain waits for them, because
/// the queue's counts do not include them yet.
pub fn outstanding(history: &History, tenant: &str, queue: &str) -> HashSet<Content> {
    publishes::Publishes::of(history).outstanding(tenant, queue)
}
