//! Counts the state that admitted receives may add before the state machine has applied them.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The sum of the reservations of a queue, a tenant or a partition.
#[derive(Default)]
pub(super) struct ReservedBytes(Arc<AtomicUsize>);

impl ReservedBytes {
    pub fn get(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }

    pub fn reserve(&self, bytes: usize) -> Reservation {
        self.0.fetch_add(bytes, Ordering::Relaxed);
        Reservation {
            sum: Arc::clone(&self.0),
            bytes,
        }
    }
}

/// Counts until it is dropped, so a receive releases its reservation however the receive ends.
pub struct Reservation {
    sum: Arc<AtomicUsize>,
    bytes: usize,
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.sum.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}
