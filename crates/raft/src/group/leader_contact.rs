//! What a follower has last heard from its leader.
//!
//! openraft does not know: most heartbeats never reach its core (`transport::heartbeat_answers`).

use std::sync::MutexGuard;
use std::time::Duration;

use hikyaku_tasks::Mutex;
use tokio::time::Instant;

use crate::config::FLUSH_TIMEOUT;

/// When something came last from a leader that the replica accepted.
#[derive(Default)]
pub struct LeaderContact(Mutex<Contact>);

#[derive(Default)]
struct Contact {
    last: Option<Instant>,
    /// The last heartbeat or new commit index. A leader that receives nothing soon sends neither, but still sends entries.
    two_way: Option<Instant>,
    commit: Option<u64>,
    /// Whether only a two-way contact counts.
    is_suspected: bool,
    /// The term of the last pre-vote granted, and when.
    pre_vote: Option<(u64, Instant)>,
}

impl LeaderContact {
    /// Records an accepted append request, with the leader's commit index.
    pub fn note(&self, came: Instant, is_heartbeat: bool, commit: Option<u64>) {
        let mut contact = self.lock();
        if std::mem::replace(&mut contact.commit, commit) != commit || is_heartbeat {
            contact.two_way = contact.two_way.max(Some(came));
            contact.is_suspected = false;
        }
        if !contact.is_suspected {
            contact.last = contact.last.max(Some(came));
        }
    }

    /// The last contact, unless it was forgotten.
    pub fn last(&self) -> Option<Instant> {
        self.lock().last
    }

    /// The last contact which showed that the leader also receives responses.
    pub fn last_two_way(&self) -> Option<Instant> {
        self.lock().two_way
    }

    /// Forgets the last contact, unless a two-way contact came after `failed_at`. Returns whether it is forgotten.
    pub fn forget_unless_after(&self, failed_at: Instant) -> bool {
        let mut contact = self.lock();
        let is_silent = contact.two_way <= Some(failed_at);
        if is_silent {
            (contact.last, contact.is_suspected) = (None, true);
        }
        is_silent
    }

    /// Whether the contact was forgotten, and no two-way contact has followed.
    pub fn is_suspected(&self) -> bool {
        self.lock().is_suspected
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

    /// Whether something came from the leader within `silence`.
    pub fn is_within(&self, silence: Duration) -> bool {
        self.lock().last.is_some_and(|at| at.elapsed() < silence)
    }

    fn lock(&self) -> MutexGuard<'_, Contact> {
        // Each field is valid by itself.
        self.0.lock()
    }
}
