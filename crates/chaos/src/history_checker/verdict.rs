//! The rules, and what checking a history found out about each.

use std::collections::BTreeSet;
use std::fmt;

/// More violations than this are counted, not printed.
const MAX_PRINTED_VIOLATIONS: usize = 20;

/// The promises, Q1 to Q20 in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    /// No acknowledged send is lost.
    AcknowledgedSend,
    /// Nothing comes out that was not sent.
    Phantom,
    /// A deleted message does not come back.
    Delete,
    /// A received message is hidden until its visibility timeout.
    Visibility,
    /// A changed visibility timeout holds, and only its holder changes it.
    VisibilityChange,
    /// A message group comes out in order.
    GroupOrder,
    /// Nothing of a message group comes out behind a message in flight.
    GroupInFlight,
    /// Sequence numbers rise with time, and names are never used twice.
    Sequence,
    /// One send makes one message, one publish one in each queue, and so does one deduplication id within five minutes.
    Deduplication,
    /// A repeated receive attempt gets what the first one got.
    ReceiveAttempt,
    /// Receive counts are 1, 2, 3 and so on.
    ReceiveCount,
    /// A message that was received too often moves to the dead-letter queue, once.
    DeadLetter,
    /// A delayed message is hidden until its delay is over.
    Delay,
    /// Nothing is served beyond its retention.
    Retention,
    /// A purge is one point in time.
    Purge,
    /// Queues come, change and go at one point in time.
    Queue,
    /// No tenant sees another's.
    Tenant,
    /// Each entry of a batch is decided alone and answered once.
    Batch,
    /// What has no answer takes effect within a minute or never.
    Uncertain,
    /// While nothing runs, the counts say how many messages there are.
    Counts,
}

/// All rules, in their order.
pub const RULES: [Rule; 20] = [
    Rule::AcknowledgedSend,
    Rule::Phantom,
    Rule::Delete,
    Rule::Visibility,
    Rule::VisibilityChange,
    Rule::GroupOrder,
    Rule::GroupInFlight,
    Rule::Sequence,
    Rule::Deduplication,
    Rule::ReceiveAttempt,
    Rule::ReceiveCount,
    Rule::DeadLetter,
    Rule::Delay,
    Rule::Retention,
    Rule::Purge,
    Rule::Queue,
    Rule::Tenant,
    Rule::Batch,
    Rule::Uncertain,
    Rule::Counts,
];

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Q{} {self:?}", *self as usize + 1)
    }
}

/// A promise broken, and by what.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The promise.
    pub rule: Rule,
    /// What no order of effects explains.
    pub message: String,
    /// The operations that show it, as places in the history.
    pub evidence: Vec<usize>,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            rule,
            message,
            evidence,
        } = self;
        write!(f, "{rule}: {message} (operations {evidence:?})")
    }
}

/// The result of checking a history.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Verdict {
    /// Every broken promise, rule by rule.
    pub violations: Vec<Violation>,
    /// How many operations each rule could have found broken.
    exercised: [u64; RULES.len()],
    pub(super) looked: u64,
}

impl Verdict {
    /// On how many operations a rule was exercised.
    pub fn exercised(&self, rule: Rule) -> u64 {
        self.exercised[rule as usize]
    }

    /// The rules that this history says nothing about.
    pub fn not_exercised(&self) -> Vec<Rule> {
        let nothing = |rule: &Rule| self.exercised(*rule) == 0;
        RULES.into_iter().filter(nothing).collect()
    }

    /// The rules that are broken.
    pub fn broken(&self) -> BTreeSet<Rule> {
        self.violations.iter().map(|v| v.rule).collect()
    }

    /// How many comparisons the rules made: the measure of their cost.
    pub fn looked(&self) -> u64 {
        self.looked
    }

    pub(super) fn exercise(&mut self, rule: Rule) {
        self.exercised[rule as usize] += 1;
        self.looked += 1;
    }

    pub(super) fn look(&mut self, comparisons: usize) {
        self.looked += comparisons as u64;
    }

    pub(super) fn find(&mut self, rule: Rule, message: String, evidence: &[usize]) {
        self.violations.push(Violation {
            rule,
            message,
            evidence: evidence.to_vec(),
        });
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let found = self.violations.len();
        writeln!(f, "{found} broken promises")?;
        for violation in self.violations.iter().take(MAX_PRINTED_VIOLATIONS) {
            writeln!(f, "{violation}")?;
        }
        if found > MAX_PRINTED_VIOLATIONS {
            writeln!(f, "and {} more", found - MAX_PRINTED_VIOLATIONS)?;
        }
        for rule in RULES {
            match self.exercised(rule) {
                0 => writeln!(f, "{rule}: not exercised")?,
                times => writeln!(f, "{rule}: exercised on {times}")?,
            }
        }
        Ok(())
    }
}
