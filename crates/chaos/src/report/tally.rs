//! The result for a rule that is checked case by case.

use super::findings::{Check, EXAMPLES_MAX, Findings, Violation};

/// Counts the cases of one rule, and keeps its first violations.
pub struct Tally {
    pub check: Check,
    examples: Vec<Violation>,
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
        }
    }

    pub fn count_case(&mut self) {
        self.check.checked += 1;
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
