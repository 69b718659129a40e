//! Lets a replica look at its election timer only while it hears from no leader.
//!
//! openraft looks at the timer about ten times in a second, each time with a message to the group's core. With 33
//! groups on three nodes that is more than half of what an idle cluster costs. So the timer is off on leaders and on
//! replicas that a leader has sent something lately, and on otherwise. Whether the time is up is then openraft's to
//! say, from the last message that it was told of: most heartbeats do not get that far
//! (`transport::heartbeat_answers`).
//!
//! In openraft 0.10.2 `tick(false)` no longer stops elections: an upgrade must suspend them with `elect(false)` here.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use tokio::time::Instant;

use crate::config::FLUSH_TIMEOUT;
use crate::consensus::Raft;

/// When something came last from a leader that the replica accepted.
#[derive(Default)]
pub struct LeaderContact(Mutex<Contact>);

#[derive(Default)]
struct Contact {
    last: Option<Instant>,
    /// The term of the last pre-vote granted, and when.
    pre_vote: Option<(u64, Instant)>,
}

impl LeaderContact {
    /// Notes that it accepted something that came then.
    pub fn note(&self, came: Instant) {
        let mut contact = self.lock();
        contact.last = contact.last.max(Some(came));
    }

    /// Forgets the last contact, unless it came after `disconnected_at`. Returns whether none is left.
    pub fn forget_unless_after(&self, disconnected_at: Instant) -> bool {
        let mut contact = self.lock();
        contact.last.take_if(|last| *last <= disconnected_at);
        contact.last.is_none()
    }

    /// Records that the replica, lacking a leader, agreed to an election in `term`.
    pub fn note_pre_vote(&self, term: u64) {
        self.lock().pre_vote = Some((term, Instant::now()));
    }

    /// Whether the replica recently agreed to an election in `term`. That holds even if the old leader has resumed its
    /// heartbeats while the candidate was flushing its vote.
    pub fn has_pre_voted(&self, term: u64) -> bool {
        let pre_vote = self.lock().pre_vote;
        pre_vote.is_some_and(|(it, at)| it == term && at.elapsed() < FLUSH_TIMEOUT)
    }

    /// Switches the election timer of the replica on or off. Called with every heartbeat, so an election begins a
    /// heartbeat after the end of `silence_max` at the latest, unless openraft waits for longer.
    pub fn set_election_timer(&self, raft: &Raft, silence_max: Duration) {
        let leads = raft.server_metrics().borrow_watched().state == ServerState::Leader;
        raft.runtime_config()
            .tick(!leads && !self.is_within(silence_max));
    }

    /// Whether something came from the leader within `silence`.
    pub fn is_within(&self, silence: Duration) -> bool {
        self.lock().last.is_some_and(|at| at.elapsed() < silence)
    }

    fn lock(&self) -> MutexGuard<'_, Contact> {
        // Each field is valid by itself.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
