//! The result for a rule that is checked case by case.

use std::ops::Range;
use std::time::Duration;

use tokio::time::Instant;

use super::findings::{Check, EXAMPLES_MAX, Findings, Violation};

/// Much longer than any fault of a local cluster.
const STALL_LIMIT: Duration = Duration::from_mins(1);

/// A load that works has its first case much sooner, even if a fault begins at once.
const FIRST_CASE_LIMIT: Duration = Duration::from_secs(20);

/// Counts the cases of one rule, and keeps its first violations.
pub struct Tally {
    pub check: Check,
    examples: Vec<Violation>,
    last_case: Option<Instant>,
}

impl Tally {
    pub fn new(rule: &'static str, guarantee: &'static str) -> Self {
        let check = Check {
            rule,
            guarantee,
            checked: 0,
            violations: 0,
        };
        Self {
            check,
            examples: Vec::new(),
            last_case: None,
        }
    }

    pub fn count_case(&mut self) {
        self.check.checked += 1;
        self.last_case = Some(Instant::now());
    }

    /// Reports a load without a case, or whose cases ended long before the `run` did: a feature that does not work
    /// violates no rule.
    pub fn stall(&self, run: Range<Instant>) -> Option<String> {
        let (since, limit) = match self.last_case {
            Some(last_case) => (last_case, STALL_LIMIT),
            None => (run.start, FIRST_CASE_LIMIT),
        };
        let idle = run.end.saturating_duration_since(since);
        let (rule, seconds) = (self.check.rule, idle.as_secs());
        (idle >= limit)
            .then(|| format!("no traffic exercised the rule {rule} in the last {seconds} s"))
    }

    pub fn violate(&mut self, message: String) {
        self.check.violations += 1;
        if self.check.violations <= EXAMPLES_MAX {
            self.examples.push(Violation {
                rule: self.check.rule,
                message,
                operations: Vec::new(),
            });
        }
    }

    pub fn add_to(self, findings: &mut Findings) {
        findings.checks.push(self.check);
        findings.violations.extend(self.examples);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_load_has_stalled_if_the_end_of_a_long_run_had_no_case() {
        let (mut tally, start) = (Tally::new("cap", ""), Instant::now());
        assert_eq!(tally.stall(start..start + FIRST_CASE_LIMIT / 2), None);
        assert!(tally.stall(start..start + FIRST_CASE_LIMIT).is_some());
        tally.count_case();
        assert_eq!(tally.stall(start..start + STALL_LIMIT / 2), None);
        assert_eq!(tally.stall(start - STALL_LIMIT..start), None);
        assert!(tally.stall(start..Instant::now() + STALL_LIMIT).is_some());
    }
}
