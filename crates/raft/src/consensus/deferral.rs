//! Defers the requests to a follower that no commit waits for, so that those of all groups share a message and a flush.
//!
//! An entry commits once the fastest majority has it. A follower that acknowledges entries after their commit is *trailing*.
//! A trailing follower gets its entries at the next tick of [`ENTRY_PERIOD`], or as soon as commits have stood still for
//! [`STALL`]. It stops trailing with an acknowledgement that precedes the commit. So the followers of the latest quorum never
//! trail, and one of them that stalls or fails delays commits once, by [`STALL`].
//!
//! A request without entries only carries the commit index. The next request with entries does that too, so the former waits
//! for the latter and is rarely sent.

use std::time::Duration;

use openraft::raft::AppendEntriesRequest;
use tokio::time::Instant;

use crate::consensus::types::{LogId, TypeConfig, cost};
use crate::members::view::BEHIND_MAX;
use crate::tick::until_tick;

/// How often a trailing follower gets entries.
const ENTRY_PERIOD: Duration = Duration::from_millis(40);

/// How long deferred entries may wait for their commit before the trailing follower has to help.
const STALL: Duration = Duration::from_millis(4);

/// How often a trailing follower gets an entry at once, which shows whether it has become the faster follower.
const TRIAL_INTERVAL: Duration = Duration::from_secs(1);

/// How often a follower gets a commit index without entries. It is a multiple of [`ENTRY_PERIOD`], so the ticks coincide.
const COMMIT_PERIOD: Duration = Duration::from_millis(200);

/// How long the commit index waits instead if requests read the follower's state.
const COMMIT_LINGER: Duration = Duration::from_millis(5);

/// A request of so many entries or bytes is not deferred. The follower must still count as caught up, and a large request gains nothing.
const LARGE_ENTRIES: usize = BEHIND_MAX as usize / 2;
const LARGE_BYTES: usize = 256 << 10;

type Request = AppendEntriesRequest<TypeConfig>;

/// The deferred request of one replication session, and what decides when it is due.
pub struct Deferral {
    /// Whether no request reads the follower's state. Only then are entries deferred.
    may_lag: bool,
    /// [`LARGE_BYTES`], or less if a merged request of that size might not fit into a peer message.
    large_bytes: usize,
    is_trailing: bool,
    /// When the follower gets an entry at once, even if it trails.
    next_trial: Instant,
    deferred: Option<Deferred>,
}

struct Deferred {
    request: Request,
    bytes: usize,
    /// When the request is sent at the latest.
    deadline: Instant,
    /// Since when its entries have waited for a commit without progress; `None` if all are committed.
    stalled_since: Option<Instant>,
}

impl Deferral {
    /// `batch_bytes` is the size up to which entries may share a request.
    pub fn new(may_lag: bool, batch_bytes: usize, now: Instant) -> Self {
        Self {
            may_lag,
            large_bytes: LARGE_BYTES.min(batch_bytes),
            is_trailing: false,
            next_trial: now,
            deferred: None,
        }
    }

    /// Defers a request, possibly by no time. Returns the previous request if the two cannot be sent as one.
    pub fn add(&mut self, request: Request, now: Instant) -> Option<Request> {
        let bytes = request.entries.iter().map(cost).sum();
        let is_urgent = !request.entries.is_empty() && self.is_urgent(now);
        let mut displaced = None;
        let mut deferred = match self.deferred.take() {
            Some(mut deferred)
                if deferred.is_continued_by(&request)
                    && deferred.bytes + bytes <= self.large_bytes =>
            {
                deferred.extend(request, bytes, now);
                deferred
            }
            previous => {
                displaced = previous.map(|previous| previous.request);
                let wait = if is_urgent {
                    Duration::ZERO
                } else {
                    self.longest_wait(&request)
                };
                Deferred {
                    stalled_since: has_uncommitted_entries(&request).then_some(now),
                    request,
                    bytes,
                    deadline: now + wait,
                }
            }
        };
        let is_large =
            deferred.request.entries.len() >= LARGE_ENTRIES || deferred.bytes >= self.large_bytes;
        if is_urgent || is_large {
            deferred.deadline = now;
        }
        self.deferred = Some(deferred);
        displaced.filter(|request| !request.entries.is_empty())
    }

    /// When the deferred request has to be sent; `None` without one.
    pub fn due_at(&self) -> Option<Instant> {
        let deferred = self.deferred.as_ref()?;
        let stall_end = deferred.stalled_since.map(|since| since + STALL);
        Some(stall_end.map_or(deferred.deadline, |end| end.min(deferred.deadline)))
    }

    /// Takes the deferred request, whether or not it is due.
    pub fn take(&mut self) -> Option<Request> {
        self.deferred.take().map(|deferred| deferred.request)
    }

    /// Records the response to a request with entries.
    pub fn acknowledged(&mut self, was_committed: bool) {
        self.is_trailing = was_committed;
    }

    /// Whether new entries are sent at once. If so, that counts as a trial.
    fn is_urgent(&mut self, now: Instant) -> bool {
        let is_urgent = !self.may_lag || !self.is_trailing || now >= self.next_trial;
        if is_urgent {
            self.next_trial = now + TRIAL_INTERVAL;
        }
        is_urgent
    }

    fn longest_wait(&self, request: &Request) -> Duration {
        if !request.entries.is_empty() {
            until_tick(ENTRY_PERIOD)
        } else if self.may_lag {
            until_tick(COMMIT_PERIOD)
        } else {
            COMMIT_LINGER
        }
    }
}

impl Deferred {
    /// Whether the two requests can be sent as one. Entries replace a request without entries instead.
    fn is_continued_by(&self, next: &Request) -> bool {
        (next.entries.is_empty() || !self.request.entries.is_empty())
            && next.vote == self.request.vote
            && next.prev_log_id == last_of(&self.request)
    }

    fn extend(&mut self, next: Request, bytes: usize, now: Instant) {
        if next.leader_commit > self.request.leader_commit {
            self.stalled_since = None;
        }
        self.request.leader_commit = next.leader_commit;
        self.request.entries.extend(next.entries);
        self.bytes += bytes;
        if has_uncommitted_entries(&self.request) {
            self.stalled_since.get_or_insert(now);
        }
    }
}

/// The end of the follower's log after a request.
pub fn last_of(request: &Request) -> Option<LogId> {
    let last = request.entries.last().map(|entry| entry.log_id);
    last.or(request.prev_log_id)
}

/// Whether the leader had not committed all entries of a request when it made the request.
pub fn has_uncommitted_entries(request: &Request) -> bool {
    !request.entries.is_empty() && last_of(request) > request.leader_commit
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use openraft::EntryPayload;

    use super::*;
    use crate::consensus::types::{CommittedLeaderId, Entry, EntryData, Vote};

    const BATCH_BYTES: usize = 8 << 10;
    const MS: Duration = Duration::from_millis(1);

    fn id(index: u64) -> LogId {
        LogId::new(CommittedLeaderId::new(1), index)
    }

    fn request_of(indexes: Range<u64>, committed: u64, head_bytes: usize) -> Request {
        let entry = |index| Entry {
            log_id: id(index),
            payload: EntryPayload::Normal(EntryData {
                head: vec![0; head_bytes].into(),
                bodies: Vec::new(),
            }),
        };
        Request {
            vote: Vote::new_committed(1, 1),
            prev_log_id: Some(id(indexes.start - 1)),
            entries: indexes.map(entry).collect(),
            leader_commit: Some(id(committed)),
        }
    }

    fn request(indexes: Range<u64>, committed: u64) -> Request {
        request_of(indexes, committed, 10)
    }

    /// The indexes of a request's entries, and its commit index.
    fn contents(request: Option<Request>) -> (Vec<u64>, u64) {
        let request = request.unwrap();
        let indexes = request.entries.iter().map(|entry| entry.log_id.index());
        (indexes.collect(), request.leader_commit.unwrap().index())
    }

    /// A follower that has acknowledged the entry 1 after its commit.
    fn trailing(may_lag: bool, now: Instant) -> Deferral {
        let mut deferral = Deferral::new(may_lag, BATCH_BYTES, now);
        deferral.add(request(1..2, 0), now);
        assert_eq!(deferral.due_at(), Some(now));
        deferral.take();
        deferral.acknowledged(true);
        deferral
    }

    #[test]
    fn committed_entries_of_a_trailing_follower_are_sent_as_one_request() {
        let start = Instant::now();
        let mut deferral = trailing(true, start);
        for index in 2..5 {
            let now = start + MS * index as u32;
            assert!(
                deferral
                    .add(request(index..index + 1, index - 1), now)
                    .is_none()
            );
            assert_eq!(deferral.due_at(), Some(now + STALL));
            deferral.add(request(index + 1..index + 1, index), now);
            assert_eq!(deferral.due_at(), Some(start + 2 * MS + ENTRY_PERIOD));
        }
        assert_eq!(contents(deferral.take()), (vec![2, 3, 4], 4));
        assert_eq!(deferral.due_at(), None);
    }

    #[test]
    fn only_a_commit_postpones_the_end_of_a_stall() {
        let start = Instant::now();
        let mut deferral = trailing(true, start);
        deferral.add(request(2..3, 1), start);
        deferral.add(request(3..4, 1), start + MS);
        assert_eq!(deferral.due_at(), Some(start + STALL));
        deferral.add(request(4..4, 2), start + 2 * MS);
        assert_eq!(deferral.due_at(), Some(start + 2 * MS + STALL));
    }

    #[test]
    fn entries_are_due_at_once_unless_the_follower_trails_and_may_lag() {
        let start = Instant::now();
        let mut needed = trailing(true, start);
        needed.acknowledged(false);
        let cases = [
            (needed, start),
            (trailing(false, start), start),
            (trailing(true, start), start + TRIAL_INTERVAL),
        ];
        for (mut deferral, now) in cases {
            deferral.add(request(2..3, 1), now);
            assert_eq!(deferral.due_at(), Some(now));
        }
    }

    #[test]
    fn many_entries_are_due_at_once() {
        let now = Instant::now();
        let mut deferral = trailing(true, now);
        let end = 2 + LARGE_ENTRIES as u64;
        deferral.add(request(2..end - 1, end - 2), now);
        assert_eq!(deferral.due_at(), Some(now + ENTRY_PERIOD));
        deferral.add(request(end - 1..end, end - 1), now);
        assert_eq!(deferral.due_at(), Some(now));
    }

    #[test]
    fn a_request_that_is_large_or_leaves_a_gap_follows_the_deferred_one() {
        let now = Instant::now();
        for next in [request_of(3..4, 2, BATCH_BYTES), request(4..5, 2)] {
            let mut deferral = trailing(true, now);
            deferral.add(request(2..3, 1), now);
            assert_eq!(contents(deferral.add(next, now)), (vec![2], 1));
            assert_eq!(contents(deferral.take()).0.len(), 1);
        }
    }

    #[test]
    fn a_commit_index_waits_for_the_next_entries() {
        let now = Instant::now();
        for (may_lag, wait) in [(true, COMMIT_PERIOD), (false, COMMIT_LINGER)] {
            let mut deferral = Deferral::new(may_lag, BATCH_BYTES, now);
            deferral.add(request(3..3, 1), now);
            deferral.add(request(3..3, 2), now + MS);
            assert_eq!(deferral.due_at(), Some(now + wait));
            assert!(deferral.add(request(3..4, 2), now + MS).is_none());
            assert_eq!(deferral.due_at(), Some(now + MS));
            assert_eq!(contents(deferral.take()), (vec![3], 2));
        }
    }
}
