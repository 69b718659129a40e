//! Estimates what a restart would replay, and so when a checkpoint is worth writing.
//!
//! An entry may hold one message or thousands, so the unit is a byte of commands: their size grows with the messages that
//! they name.

use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

use crate::consensus::types::EntryData;

/// Finding and reading an entry takes about as long as applying so many bytes.
const ENTRY_BYTES: u64 = 128;

/// Bodies are only read and verified, which is about so many times faster.
const BODY_DIVISOR: u64 = 16;

/// A checkpoint must save this many times its own size, or a large state would be encoded again and again.
const SAVING_FACTOR: u64 = 4;

/// What a group has applied since its newest checkpoint.
#[derive(Default)]
pub struct ReplayCost {
    bytes: AtomicU64,
    /// By how much the state's memory has grown; negative if it has shrunk.
    memory_growth: AtomicI64,
    checkpoint_bytes: AtomicU64,
}

impl ReplayCost {
    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Counts an applied entry.
    pub fn add(&self, data: &EntryData) {
        let bodies: u64 = data.bodies.iter().map(|body| body.len() as u64).sum();
        let bytes = ENTRY_BYTES + data.head.len() as u64 + bodies / BODY_DIVISOR;
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Counts what an applied entry has done to the state's memory.
    pub fn add_growth(&self, bytes_before: usize, bytes_after: usize) {
        let growth = bytes_after as i64 - bytes_before as i64;
        self.memory_growth.fetch_add(growth, Ordering::Relaxed);
    }

    /// About the most by which the next checkpoint can exceed the last. A state grows by about the size of its commands,
    /// but a short command can also add a record for each of many messages.
    fn growth(&self) -> u64 {
        let memory_growth = self.memory_growth.load(Ordering::Relaxed);
        self.bytes().max(u64::try_from(memory_growth).unwrap_or(0))
    }

    /// Counts from zero, because the state was captured for a checkpoint or restored from one.
    pub fn reset(&self) {
        self.bytes.store(0, Ordering::Relaxed);
        self.memory_growth.store(0, Ordering::Relaxed);
    }

    /// Records the size of that checkpoint's state.
    pub fn set_checkpoint_bytes(&self, bytes: usize) {
        self.checkpoint_bytes.store(bytes as u64, Ordering::Relaxed);
    }

    /// The bytes that a checkpoint would save, or 0 if it is not worth its own size.
    fn saving(&self) -> u64 {
        let least = self.checkpoint_bytes.load(Ordering::Relaxed) * SAVING_FACTOR;
        Some(self.bytes())
            .filter(|bytes| *bytes >= least)
            .unwrap_or(0)
    }
}

/// The groups to checkpoint, largest saving first, so that the others together could save at most `max_bytes`.
pub fn groups_over<'a>(
    max_bytes: u64,
    groups: impl Iterator<Item = (u64, &'a ReplayCost)>,
) -> Vec<u64> {
    largest_over(max_bytes, groups.map(|(id, cost)| (cost.saving(), id)))
}

/// The groups to checkpoint, so that the states of the others together can have grown by at most about `max_bytes`.
pub fn groups_grown_over<'a>(
    max_bytes: u64,
    groups: impl Iterator<Item = (u64, &'a ReplayCost)>,
) -> Vec<u64> {
    largest_over(max_bytes, groups.map(|(id, cost)| (cost.growth(), id)))
}

/// `sizes` has the bytes and the id of each group.
fn largest_over(max_bytes: u64, sizes: impl Iterator<Item = (u64, u64)>) -> Vec<u64> {
    let mut sizes: Vec<(u64, u64)> = sizes.collect();
    sizes.sort_unstable();
    let mut total: u64 = sizes.iter().map(|(bytes, _)| bytes).sum();
    let mut over = Vec::new();
    while total > max_bytes
        && let Some((bytes, id)) = sizes.pop()
    {
        total -= bytes;
        over.push(id);
    }
    over
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cost(head_bytes: usize, checkpoint_bytes: usize) -> ReplayCost {
        let cost = ReplayCost::default();
        cost.set_checkpoint_bytes(checkpoint_bytes);
        cost.add(&EntryData {
            head: vec![0; head_bytes].into(),
            bodies: Vec::new(),
        });
        cost
    }

    #[test]
    fn the_limit_is_for_all_groups_together() {
        let costs = [cost(3_000, 0), cost(5_000, 0), cost(4_000, 0)];
        let over = |max_bytes| groups_over(max_bytes, (0..).zip(&costs));
        assert!(over(13_000).is_empty());
        assert_eq!(over(10_000), [1]);
        assert_eq!(over(6_000), [1, 2]);
    }

    #[test]
    fn a_large_state_waits_until_its_checkpoint_pays() {
        let costs = [cost(30_000, 10_000), cost(40_000, 10_000), cost(500, 0)];
        assert_eq!(groups_over(1_000, (0..).zip(&costs)), [1]);
    }
}
