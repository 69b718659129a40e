//! What a partition has taken of the outboxes of a FIFO queue that has changed its spread.
//!
//! Such an outbox keeps its destination, so that each message group stays in one outbox. The relay *splits* each batch among
//! the partitions that have the groups now. A partition sees only its own part, so a high-water mark would say nothing about
//! the other items. It therefore lists the items that it has taken, until a later batch shows that all parts have arrived.

use crate::coded::fields;

/// Items of one outbox that are known to be taken.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SplitMarks {
    /// All items up to this number are taken, in whichever partition.
    floor: u64,
    /// The numbers of further items, which ascend.
    listed: Vec<u64>,
}

impl SplitMarks {
    /// Whether an item is taken.
    pub fn contains(&self, number: u64) -> bool {
        number <= self.floor || self.listed.binary_search(&number).is_ok()
    }

    /// All items up to this number are taken, in whichever partition.
    pub fn floor(&self) -> u64 {
        self.floor
    }

    /// The items above the floor.
    pub fn listed(&self) -> &[u64] {
        &self.listed
    }

    /// Adds what another partition knows.
    pub fn merge(&mut self, other: &Self) {
        self.add(other.floor, &other.listed);
    }

    /// Adds all items up to `floor`, and the items with these numbers.
    pub(crate) fn add(&mut self, floor: u64, numbers: &[u64]) {
        self.floor = self.floor.max(floor);
        self.listed.extend(numbers);
        self.listed.retain(|number| *number > self.floor);
        self.listed.sort_unstable();
        self.listed.dedup();
        self.listed.shrink_to(2 * self.listed.len());
    }
}

fields! { SplitMarks { floor, listed } }
