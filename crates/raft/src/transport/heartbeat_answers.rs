//! Answers to heartbeats that ask a replica for nothing new.
//!
//! What a replica has confirmed to its leader is remembered here. While it is in the leader's term, a heartbeat
//! that names no more entries and no later commit is answered without the replica's core: with 33 groups on three
//! nodes the cores would be woken 330 times a second. Nothing is said that is not so. A replica that votes for
//! another one writes its vote to the log before it answers, and the vote in the log is compared here. About once
//! a second the core answers itself, so that one that died is found.
//!
//! A core handles no request while it flushes a vote, a truncation or a purge. On a disk that takes longer than an
//! election a leader would then hear from no follower, and reject requests that need no disk at all. So a heartbeat that
//! confirms nothing new is answered from here, too, when the disk is slow.

use std::pin::pin;
use std::sync::MutexGuard;
use std::time::Duration;

use hikyaku_storage::{GroupLog, GroupState};
use hikyaku_tasks::Mutex;
use openraft::errors::RaftError;
use openraft::raft::{AppendEntriesRequest, AppendResult};
use tokio::time::Instant;

use crate::consensus::Raft;
use crate::consensus::codec;
use crate::consensus::types::{LogId, TypeConfig, Vote};

/// How long the disk may take before a heartbeat is answered without it.
const SLOW_DISK: Duration = Duration::from_millis(50);

/// How long heartbeats are answered without the core. With a heartbeat more it is still shorter than openraft's lease of
/// a leader, so that the core does not take the leader for dead.
const CORE_INTERVAL: Duration = Duration::from_millis(700);

/// How far a replica has confirmed its log to the leader that it follows.
#[derive(Default)]
pub struct Confirmed(Mutex<Option<Known>>);

#[derive(Clone, Copy)]
struct Known {
    leader: Vote,
    last: Option<LogId>,
    /// When the core said so last.
    at: Instant,
}

impl Confirmed {
    /// Notes that the log was confirmed to the leader up to `last`: it matches, and is on the disk.
    fn note(&self, leader: Vote, last: Option<LogId>) {
        let mut known = self.lock();
        let before = known.filter(|known| known.leader == leader);
        *known = Some(Known {
            leader,
            last: last.max(before.and_then(|known| known.last)),
            at: Instant::now(),
        });
    }

    fn covers(&self, leader: &Vote, last: Option<LogId>) -> Option<Known> {
        let known = *self.lock();
        known.filter(|known| known.leader == *leader && last <= known.last)
    }

    /// Whether a heartbeat that names `last` can be accepted without a flush. A new leader's first heartbeats name no entry.
    pub fn is_durable(&self, log: &GroupLog, leader: Vote, last: Option<LogId>) -> bool {
        (last.is_none() || self.covers(&leader, last).is_some()) && follows(&log.state(), leader)
    }

    /// Whether the core would agree to a heartbeat and do nothing.
    fn is_known(&self, log: &GroupLog, heartbeat: &AppendEntriesRequest<TypeConfig>) -> bool {
        let known = self.covers(&heartbeat.vote, heartbeat.prev_log_id);
        if known.is_none_or(|known| known.at.elapsed() >= CORE_INTERVAL) {
            return false;
        }
        let state = log.state();
        let committed = state.committed.map(codec::log_id_from_storage);
        follows(&state, heartbeat.vote) && heartbeat.leader_commit <= committed
    }

    fn lock(&self) -> MutexGuard<'_, Option<Known>> {
        self.0.lock()
    }
}

/// Whether the last vote submitted to the log is the leader's.
fn follows(state: &GroupState, leader: Vote) -> bool {
    submitted_vote(state) == Some(leader)
}

/// The last vote that was submitted to the log. The core's metrics show it only once it is flushed.
pub fn submitted_vote(state: &GroupState) -> Option<Vote> {
    codec::decode_vote(state.vote.as_ref()?).ok()
}

/// Puts an append request to a replica's core and gives its answer.
pub async fn append(
    raft: &Raft,
    log: &GroupLog,
    confirmed: &Confirmed,
    request: AppendEntriesRequest<TypeConfig>,
) -> Result<AppendResult<TypeConfig>, RaftError<TypeConfig>> {
    let leader = request.vote;
    let is_heartbeat = request.entries.is_empty();
    let last = request.entries.last().map(|entry| entry.log_id);
    let last = last.or(request.prev_log_id);
    if is_heartbeat && confirmed.is_known(log, &request) {
        return Ok(Ok(last));
    }
    let mut answer = pin!(raft.append_entries(request));
    let mut quick = None;
    if is_heartbeat {
        quick = tokio::time::timeout(SLOW_DISK, &mut answer).await.ok();
        // The core is not asked, since it may be awaiting a flush.
        if quick.is_none() && confirmed.is_durable(log, leader, last) {
            return Ok(Ok(last));
        }
    }
    let answer = match quick {
        Some(answer) => answer,
        None => answer.await,
    }?;
    if answer.is_ok() {
        confirmed.note(leader, last);
    }
    Ok(answer)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::types::Entry;
    use hikyaku_storage::{GroupId, Log, LogConfig, SimDisk, Work};
    use openraft::EntryPayload;
    use std::sync::Arc;

    const LEADER: u64 = 2;

    fn id(index: u64) -> LogId {
        codec::log_id_from_storage(hikyaku_storage::LogId {
            leader: hikyaku_storage::LeaderId { term: 3, node: 0 },
            index,
        })
    }

    fn heartbeat(last: u64, commit: u64) -> AppendEntriesRequest<TypeConfig> {
        AppendEntriesRequest {
            vote: Vote::new_committed(3, LEADER),
            prev_log_id: Some(id(last)),
            entries: Vec::new(),
            leader_commit: Some(id(commit)),
        }
    }

    fn save_vote(log: &GroupLog, vote: &Vote) {
        log.save_vote(codec::encode_vote(vote), Box::new(|_| ()));
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn only_a_heartbeat_that_asks_for_nothing_new_is_answered_without_the_core() {
        let disk = Arc::new(SimDisk::new(1));
        let log = Log::open(disk, LogConfig::small(), Work::Task).expect("opens");
        let log = log.group(GroupId(1));
        let leader = Vote::new_committed(3, LEADER);
        save_vote(&log, &leader);
        let entries = (0..=9).map(|index| Entry {
            log_id: id(index),
            payload: EntryPayload::Blank,
        });
        let entries = entries.map(codec::entry_to_storage).collect();
        log.append(entries, Box::new(|_| ()));
        log.save_committed(Some(codec::log_id_to_storage(&id(8))));
        let confirmed = Confirmed::default();
        assert!(
            !confirmed.is_known(&log, &heartbeat(9, 8)),
            "of a new leader"
        );
        confirmed.note(leader, Some(id(9)));
        assert!(confirmed.is_known(&log, &heartbeat(9, 8)));
        assert!(
            !confirmed.is_known(&log, &heartbeat(10, 8)),
            "with an entry that is not here"
        );
        assert!(
            !confirmed.is_known(&log, &heartbeat(9, 9)),
            "with a later commit"
        );
        tokio::time::advance(CORE_INTERVAL).await;
        assert!(
            !confirmed.is_known(&log, &heartbeat(9, 8)),
            "the core may be dead"
        );
        confirmed.note(leader, Some(id(9)));
        save_vote(&log, &Vote::new(4, 1));
        assert!(
            !confirmed.is_known(&log, &heartbeat(9, 8)),
            "it voted for another one"
        );
    }
}
