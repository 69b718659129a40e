//! Sends fewer and larger batches to a follower that commits do not wait for.
//!
//! An entry commits once the fastest majority has it. A follower that acknowledges entries after their commit is
//! *trailing*: it gets those of [`SPACING`] in one request, with one flush. It stops trailing with an acknowledgement that
//! precedes the commit. So the followers of the latest quorum never trail, and one of them that stalls or fails
//! delays commits once, by at most [`SPACING`] plus the trailing follower's response time.

use std::time::Duration;

use tokio::time::Instant;

/// The least time between two small requests to a trailing follower.
const SPACING: Duration = Duration::from_millis(8);

/// A request of so many entries or bytes is followed at once, so that catching up and large messages are not slowed.
const LARGE_ENTRIES: usize = 64;
const LARGE_BYTES: usize = 256 << 10;

/// The spacing of the requests to a follower, for one replication session.
#[derive(Default)]
pub struct Spacing {
    is_trailing: bool,
    /// When the spacing after the last request ends; `None` after a large one.
    spaced_until: Option<Instant>,
}

impl Spacing {
    /// Records a request with entries.
    pub fn sent(&mut self, entries: usize, bytes: usize, now: Instant) {
        let is_small = entries < LARGE_ENTRIES && bytes < LARGE_BYTES;
        self.spaced_until = is_small.then(|| now + SPACING);
    }

    /// Records the response to such a request.
    pub fn acknowledged(&mut self, was_committed: bool) {
        self.is_trailing = was_committed;
    }

    /// When the next request may be sent, if that is after `now`.
    pub fn next_at(&self, now: Instant) -> Option<Instant> {
        self.spaced_until.filter(|at| self.is_trailing && now < *at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follower_is_spaced_only_while_commits_do_not_wait_for_it() {
        let (mut spacing, now) = (Spacing::default(), Instant::now());
        spacing.sent(1, 100, now);
        assert_eq!(spacing.next_at(now), None);
        spacing.acknowledged(true);
        assert_eq!(spacing.next_at(now), Some(now + SPACING));
        assert_eq!(spacing.next_at(now + SPACING), None);
        spacing.sent(5, 500, now);
        assert_eq!(spacing.next_at(now), Some(now + SPACING));
        spacing.acknowledged(false);
        assert_eq!(spacing.next_at(now), None);
    }

    #[test]
    fn catching_up_is_not_slowed() {
        let (mut spacing, now) = (Spacing::default(), Instant::now());
        for (entries, bytes) in [(LARGE_ENTRIES, 100), (1, LARGE_BYTES)] {
            spacing.sent(entries, bytes, now);
            spacing.acknowledged(true);
            assert_eq!(spacing.next_at(now), None);
        }
    }
}
