//! Adapts the number of concurrent invocations to what an overloaded service accepts.

use std::cell::Cell;

use tokio::sync::Notify;

/// After an overload, each remaining invocation is followed by this many results before the limit grows again.
const STEADY_ROUNDS: usize = 3;

/// A limit on the slots that work at once. There is none until the first overload.
#[derive(Debug, Default)]
pub(crate) struct Throttle {
    limit: Cell<Option<usize>>,
    taken: Cell<usize>,
    /// The results that remain until the limit grows.
    steady: Cell<usize>,
    room: Notify,
}

/// The right to receive and invoke.
pub(crate) struct Permit<'a>(&'a Throttle);

impl Throttle {
    pub(crate) fn has_room(&self) -> bool {
        self.limit.get().is_none_or(|it| self.taken.get() < it)
    }

    pub(crate) fn try_acquire(&self) -> Option<Permit<'_>> {
        if !self.has_room() {
            return None;
        }
        self.taken.set(self.taken.get() + 1);
        self.wake_next();
        Some(Permit(self))
    }

    pub(crate) async fn acquire(&self) -> Permit<'_> {
        loop {
            if let Some(permit) = self.try_acquire() {
                return permit;
            }
            self.room.notified().await;
        }
    }

    /// Lowers the limit to the invocations that are still running, which the service may have accepted.
    pub(crate) fn record_overload(&self, running: usize) {
        let limit = self.limit.get().map_or(running, |it| it.min(running));
        self.limit.set(Some(limit.max(1)));
        self.steady.set(limit * STEADY_ROUNDS);
    }

    /// Raises the limit by one, unless an overload was recent.
    pub(crate) fn record_result(&self) {
        if let Some(steady) = self.steady.get().checked_sub(1) {
            self.steady.set(steady);
        } else {
            let limit = self.limit.get().map(|it| it.saturating_add(1));
            self.limit.set(limit);
            self.wake_next();
        }
    }

    fn wake_next(&self) {
        if self.has_room() {
            self.room.notify_one();
        }
    }
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        self.0.taken.set(self.0.taken.get() - 1);
        self.0.wake_next();
    }
}
