//! The rules that a report names, and which rules of the history checker each consists of.

use std::borrow::Cow;
use std::collections::HashSet;

use crate::history::{Action, History, Outcome};
use crate::history_checker::Rule;
use crate::plan::Rules;

/// A guarantee, by the name of its violation.
pub struct NamedRule {
    pub name: &'static str,
    pub guarantee: &'static str,
    /// The first one counts the cases that were checked.
    pub parts: &'static [Rule],
    /// A run that never exercised it is inconclusive.
    pub is_essential: bool,
}

/// The checker's other rules are about actions that the load does not use, or about approximate counts.
pub const NAMED_RULES: [NamedRule; 8] = [
    NamedRule {
        name: "loss",
        guarantee: "every acknowledged message is delivered until it is deleted",
        parts: &[Rule::AcknowledgedSend],
        is_essential: true,
    },
    NamedRule {
        name: "corruption",
        guarantee: "every delivered message was sent, unchanged, to that queue",
        parts: &[Rule::Phantom, Rule::Batch],
        is_essential: true,
    },
    NamedRule {
        name: "duplicate",
        guarantee: "one send, or one deduplication id, makes one message",
        parts: &[Rule::Deduplication],
        is_essential: false,
    },
    NamedRule {
        name: "order",
        guarantee: "a message group is delivered in order, to one consumer at a time",
        parts: &[Rule::GroupOrder, Rule::GroupInFlight, Rule::Sequence],
        is_essential: true,
    },
    NamedRule {
        name: "early-redelivery",
        guarantee: "a received message is hidden until its visibility timeout expires",
        parts: &[Rule::Visibility, Rule::VisibilityChange],
        is_essential: false,
    },
    NamedRule {
        name: "lost-delete",
        guarantee: "a deleted message is never delivered again",
        parts: &[Rule::Delete],
        is_essential: true,
    },
    NamedRule {
        name: "receive-count",
        guarantee: "the receive count rises by one with each delivery",
        parts: &[Rule::ReceiveCount],
        is_essential: false,
    },
    NamedRule {
        name: "tenant-crossing",
        guarantee: "no tenant receives another tenant's message",
        parts: &[Rule::Tenant],
        is_essential: false,
    },
];

impl Rules {
    /// Whether these rules promise `rule` on a FIFO or a standard queue.
    pub(crate) fn promise(self, rule: Rule, is_fifo: bool) -> bool {
        match (self, rule) {
            (Self::Sqs, Rule::ReceiveCount | Rule::VisibilityChange) => false,
            (Self::Sqs, Rule::Delete | Rule::Visibility | Rule::Deduplication) => is_fifo,
            _ => true,
        }
    }

    /// A history without what these rules do not promise.
    pub(crate) fn weaken(self, history: &History) -> Cow<'_, History> {
        if self == Self::Hikyaku {
            return Cow::Borrowed(history);
        }
        let mut history = history.clone();
        // Amazon SQS does not document which message id it returns for a duplicate.
        let mut attempted = HashSet::new();
        for operation in &mut history.operations {
            let Action::Send { entries } = &mut operation.action else {
                continue;
            };
            for entry in entries.iter_mut().filter(|it| it.outcome.may_have_effect()) {
                if entry.deduplication_id.is_some() && !attempted.insert(entry.content.digest) {
                    entry.outcome = Outcome::Info;
                }
            }
        }
        Cow::Owned(history)
    }
}
