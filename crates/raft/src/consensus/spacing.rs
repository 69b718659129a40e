//! Sends fewer and larger batches to a follower that commits do not wait for.
//!
//! An entry commits once the fastest majority has it. A follower that acknowledges entries after their commit is
//! *trailing*: it gets those of [`SPACING`] in one request, with one flush. It stops trailing with an acknowledgement that
//! precedes the commit. So the followers of the latest quorum never trail, and one of them that stalls or fails
//! delays commits once, by at most [`SPACING`], one [`EXTENSION`] and the trailing follower's response time.
//!
//! In a busy group the spacing is extended for as long as commits advance without the follower, within limits.

use std::time::Duration;

use tokio::time::Instant;

use crate::members::view::BEHIND_MAX;

/// The least time between two small requests to a trailing follower.
const SPACING: Duration = Duration::from_millis(8);

/// How much longer the next request waits each time that commits have advanced.
const EXTENSION: Duration = Duration::from_millis(4);

/// No extension begins so long after a request, or after so many commits: the follower must still count as caught up.
const EXTENDED_MAX: Duration = Duration::from_millis(40);
const EXTENDED_COMMITS_MAX: u64 = BEHIND_MAX / 2;

/// A request of so many entries or bytes is followed at once, so that catching up and large messages are not slowed.
const LARGE_ENTRIES: usize = 64;
const LARGE_BYTES: usize = 256 << 10;

/// The spacing of the requests to a follower, for one replication session.
#[derive(Default)]
pub struct Spacing {
    is_trailing: bool,
    /// When the spacing after the last request ends; `None` after a large one.
    spaced_until: Option<Instant>,
    extension: Option<Extension>,
}

/// How far the current spacing may be extended.
struct Extension {
    until: Instant,
    committed_max: u64,
    /// The leader's commit index at the request, or at the last extension.
    committed: u64,
}

impl Spacing {
    /// Records a request with entries.
    pub fn sent(&mut self, entries: usize, bytes: usize, now: Instant) {
        let is_small = entries < LARGE_ENTRIES && bytes < LARGE_BYTES;
        self.spaced_until = is_small.then(|| now + SPACING);
        self.extension = None;
    }

    /// Allows extensions after the request that was just recorded. `committed` is the leader's commit index.
    pub fn allow_extension(&mut self, committed: u64, now: Instant) {
        self.extension = Some(Extension {
            until: now + EXTENDED_MAX,
            committed_max: committed + EXTENDED_COMMITS_MAX,
            committed,
        });
    }

    /// Extends a spacing that has ended, if the leader's commit index has advanced.
    pub fn extend(&mut self, committed: u64, now: Instant) {
        if let Some(extension) = &mut self.extension
            && self.spaced_until.is_some()
            && now < extension.until
            && (extension.committed + 1..extension.committed_max).contains(&committed)
        {
            extension.committed = committed;
            self.spaced_until = Some(now + EXTENSION);
        }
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

    /// How long a trailing follower waits while each check finds so many new commits.
    fn extended_spacing(commits: impl IntoIterator<Item = u64>) -> Duration {
        let (mut spacing, start) = (Spacing::default(), Instant::now());
        let (mut commits, mut committed, mut now) = (commits.into_iter(), 100, start);
        spacing.sent(5, 500, now);
        spacing.allow_extension(committed, now);
        spacing.acknowledged(true);
        while let Some(at) = spacing.next_at(now) {
            now = at;
            committed += commits.next().unwrap_or(0);
            spacing.extend(committed, now);
        }
        now - start
    }

    #[test]
    fn the_spacing_is_extended_until_commits_stall() {
        assert_eq!(extended_spacing([]), SPACING);
        assert_eq!(extended_spacing([3, 1]), SPACING + EXTENSION * 2);
    }

    #[test]
    fn extensions_are_limited_in_time_and_entries() {
        assert_eq!(extended_spacing([1; 100]), EXTENDED_MAX);
        assert_eq!(extended_spacing([20; 100]), SPACING + EXTENSION);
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
