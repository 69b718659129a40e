//! How much memory the state machines of this node hold together.
//!
//! Each replica reports its share once a second, and a leader also after each entry. Sends are refused while the sum
//! exceeds the budget, so that the process never runs out of memory. The log tells the operator when that begins and
//! ends.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

/// The sum of all partitions of the node.
#[derive(Clone)]
pub struct MemoryBudget {
    total: Arc<AtomicUsize>,
    budget_bytes: usize,
    /// What the log told last.
    logged_exceeded: Arc<AtomicBool>,
}

impl MemoryBudget {
    /// For all state machines of the node.
    pub fn new(budget_bytes: usize) -> Self {
        Self {
            total: Arc::default(),
            budget_bytes,
            logged_exceeded: Arc::default(),
        }
    }

    /// The share of one partition.
    pub fn share(&self) -> MemoryShare {
        MemoryShare {
            budget: self.clone(),
            reported: 0,
        }
    }

    /// Bytes that all machines may hold.
    pub fn budget_bytes(&self) -> usize {
        self.budget_bytes
    }

    /// Bytes held by all machines, as last reported.
    pub fn total_bytes(&self) -> usize {
        self.total.load(Ordering::Relaxed)
    }

    /// Whether the budget is exceeded, if the log has not told so yet. The excess ends when a sixteenth of
    /// the budget is free: shares change every second.
    fn change(&self) -> Option<bool> {
        let held_bytes = self.total_bytes();
        let exceeded = held_bytes > self.budget_bytes;
        if exceeded || held_bytes <= self.budget_bytes / 16 * 15 {
            let told = self.logged_exceeded.swap(exceeded, Ordering::Relaxed);
            return (told != exceeded).then_some(exceeded);
        }
        None
    }
}

/// What one partition holds.
pub struct MemoryShare {
    budget: MemoryBudget,
    reported: usize,
}

impl MemoryShare {
    /// Sets what the partition holds now.
    pub fn report(&mut self, bytes: usize) {
        // In one step, so that no other partition sees this share counted twice.
        let growth = bytes.wrapping_sub(self.reported);
        self.budget.total.fetch_add(growth, Ordering::Relaxed);
        self.reported = bytes;
        let (held_bytes, limit_bytes) = (self.budget.total_bytes(), self.budget.budget_bytes);
        match self.budget.change() {
            Some(true) => tracing::warn!(
                held_bytes,
                limit_bytes,
                "limits.memory_bytes is exhausted; throttling sends until messages are deleted"
            ),
            Some(false) => tracing::info!(
                held_bytes,
                limit_bytes,
                "memory use is below limits.memory_bytes again; accepting sends"
            ),
            None => {}
        }
    }

    /// Whether the node holds more than its budget.
    pub fn is_exceeded(&self) -> bool {
        self.budget.total_bytes() > self.budget.budget_bytes
    }
}

impl Drop for MemoryShare {
    fn drop(&mut self) {
        self.report(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_total_follows_the_shares() {
        let budget = MemoryBudget::new(100);
        let (mut first, mut second) = (budget.share(), budget.share());
        first.report(60);
        second.report(30);
        assert!(!first.is_exceeded());
        second.report(50);
        assert!(first.is_exceeded());
        drop(second);
        assert_eq!(budget.total_bytes(), 60);
    }

    #[test]
    fn the_operator_is_told_once_when_the_budget_is_used_up_and_once_when_it_is_not() {
        let budget = MemoryBudget::new(160);
        let change = |bytes| {
            budget.total.store(bytes, Ordering::Relaxed);
            budget.change()
        };
        assert_eq!(change(160), None);
        assert_eq!(change(161), Some(true));
        assert_eq!(change(155), None);
        assert_eq!(change(170), None);
        assert_eq!(change(150), Some(false));
        assert_eq!(change(10), None);
    }
}
