//! What a slice remembers for a while, with or without messages: deduplication ids, receive attempts, token buckets and leases.

use super::Slice;
use crate::slice::deduplication::DEFAULT_WINDOW_SECONDS;
use crate::slice::group_rates::GroupRates;
use crate::slice::messages::Messages;

impl Slice {
    /// Log time from which the first of them can be forgotten; `None` if there is none.
    pub(super) fn next_forgettable(&self) -> Option<u64> {
        let window_ms = self.deduplication_window_ms();
        let of_fifo = match &self.messages {
            Messages::Standard(_) => None,
            Messages::Fifo(fifo) => {
                let ids = fifo.deduplication.next_end(window_ms);
                ids.into_iter().chain(fifo.attempts.next_end()).min()
            }
        };
        let Some(state) = &self.option_state else {
            return of_fifo;
        };
        let ends = [
            of_fifo,
            state.deduplication.next_end(window_ms),
            state.bucket_full_at(),
            state.occupied.as_ref().and_then(|slots| slots.next_end()),
            self.messages.group_rates().and_then(GroupRates::next_end),
        ];
        ends.into_iter().flatten().min()
    }

    /// Forgets those whose time has passed, at most `budget`.
    pub(super) fn forget_passed(&mut self, now: u64, budget: &mut usize) {
        let window_ms = self.deduplication_window_ms();
        if let Messages::Fifo(fifo) = &mut self.messages {
            fifo.deduplication.forget_expired(window_ms, now, budget);
            fifo.attempts.forget_expired(now, budget);
        }
        let Some(state) = &mut self.option_state else {
            return;
        };
        state.deduplication.forget_expired(window_ms, now, budget);
        if state.bucket_full_at().is_some_and(|at| at <= now) {
            state.bucket = None;
        }
        if let Some(rates) = self.messages.group_rates_mut() {
            rates.forget_full(now, budget);
        }
    }

    pub fn deduplication_window_ms(&self) -> u64 {
        let state = self.option_state.as_ref();
        let seconds = state.and_then(|state| state.options.deduplication_seconds);
        u64::from(seconds.unwrap_or(DEFAULT_WINDOW_SECONDS)) * 1_000
    }
}
