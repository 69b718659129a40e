//! The limit on memory for requests that are not authenticated yet.
//!
//! The bytes of a request are counted as they are read, over all connections together, until its signature
//! is verified or it is answered. A connection that would exceed the limit is closed, so that clients without
//! credentials take a fixed amount of memory, however many they are. The last eighth is reserved for small
//! requests, so that a flood of large ones does not close the connections of other clients.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Bytes that one permit stands for.
const UNIT_BYTES: usize = 1 << 10;

/// The least that a request counts for: the buffer that HTTP is read into.
const FIRST_BYTES: usize = 8 << 10;

/// The largest request that may use the reserve, in bytes.
const SMALL_BYTES: usize = 64 << 10;

/// The reserve leaves at least this much for large requests, in bytes: the largest one with the default limits.
const UNRESERVED_BYTES_MIN: usize = 8 << 20;

/// The memory for all connections together.
#[derive(Clone)]
pub(crate) struct PreAuthMemory {
    free: Arc<Semaphore>,
    units: usize,
}

/// The part of this memory that one connection uses.
pub(crate) struct MemoryPermit {
    of: PreAuthMemory,
    held: Option<OwnedSemaphorePermit>,
    /// Bytes counted since the last release.
    counted: usize,
}

/// The limit is reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unauthenticated requests exceed their memory limit")]
pub(crate) struct OutOfPreAuthMemory;

impl PreAuthMemory {
    /// Memory of so many bytes.
    pub(crate) fn new(bytes: usize) -> Self {
        let units = bytes / UNIT_BYTES;
        Self {
            free: Arc::new(Semaphore::new(units)),
            units,
        }
    }

    /// Whether more than three quarters are in use.
    pub(crate) fn is_scarce(&self) -> bool {
        self.free.available_permits() < self.units / 4
    }

    fn reserved_units(&self) -> usize {
        let spare = self.units.saturating_sub(UNRESERVED_BYTES_MIN / UNIT_BYTES);
        spare.min(self.units / 8)
    }

    /// A permit that holds nothing yet.
    pub(crate) fn permit(&self) -> MemoryPermit {
        MemoryPermit {
            of: self.clone(),
            held: None,
            counted: 0,
        }
    }
}

impl MemoryPermit {
    /// Counts bytes that were read, and takes more memory if they need it.
    pub(crate) fn count(&mut self, bytes: usize) -> Result<(), OutOfPreAuthMemory> {
        self.counted = self.counted.saturating_add(bytes);
        let held = self.held.as_ref().map_or(0, |held| held.num_permits());
        let needed = self.counted.max(FIRST_BYTES).div_ceil(UNIT_BYTES);
        if needed <= held {
            return Ok(());
        }
        if self.counted > SMALL_BYTES
            && self.of.free.available_permits() < needed - held + self.of.reserved_units()
        {
            return Err(OutOfPreAuthMemory);
        }
        let more = u32::try_from(needed - held).map_err(|_| OutOfPreAuthMemory)?;
        let more = Arc::clone(&self.of.free).try_acquire_many_owned(more);
        let more = more.map_err(|_| OutOfPreAuthMemory)?;
        match &mut self.held {
            Some(held) => held.merge(more),
            None => self.held = Some(more),
        }
        Ok(())
    }

    /// Returns all memory.
    pub(crate) fn release(&mut self) {
        self.held = None;
        self.counted = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::{OutOfPreAuthMemory, PreAuthMemory};

    #[test]
    fn the_sum_over_all_is_bounded() {
        let pre_auth_memory = PreAuthMemory::new(32 << 10);
        let (mut one, mut other) = (pre_auth_memory.permit(), pre_auth_memory.permit());
        one.count(1).unwrap();
        other.count(24 << 10).unwrap();
        one.count(8 << 10).unwrap_err();
        other.release();
        one.count(8 << 10).unwrap();
        assert_eq!(other.count(24 << 10), Err(OutOfPreAuthMemory));
        drop(one);
        assert_eq!(other.count(1), Ok(()));
    }

    #[test]
    fn large_requests_leave_room_for_small_ones() {
        let pre_auth_memory = PreAuthMemory::new(64 << 20);
        let mut large = pre_auth_memory.permit();
        large.count(56 << 20).unwrap();
        assert_eq!(large.count(1), Err(OutOfPreAuthMemory));
        assert_eq!(pre_auth_memory.permit().count(64 << 10), Ok(()));
    }

    #[test]
    fn small_pieces_are_counted_once() {
        let pre_auth_memory = PreAuthMemory::new(16 << 10);
        let mut permit = pre_auth_memory.permit();
        for _ in 0..16 << 10 {
            permit.count(1).unwrap();
        }
        assert_eq!(permit.count(1), Err(OutOfPreAuthMemory));
    }
}
