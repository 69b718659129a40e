//! The steps by which a replica that is stale, or may be stale, takes part in its group again.

use hikyaku_storage::LogId;
use openraft::raft::VoteRequest;

use super::participation::CopyStatus;
use super::progress::Progress;
use crate::consensus::codec;
use crate::consensus::types::Vote;
use crate::group::GroupCore;
use crate::group::election_timer::vote_of;

/// Votes for the replica itself in `term`, so that it casts no other vote up to that term; false if it cannot yet.
pub(super) async fn skip_to_term(core: &GroupCore, here: Progress, term: u64) -> bool {
    let request = VoteRequest {
        vote: Vote::new(term, core.replica),
        last_log_id: here.last.map(codec::log_id_from_storage),
        // A restarted follower begins with a lease of its last leader.
        leadership_transfer_from: Some(vote_of(core)),
    };
    let voted = core.raft().vote(request).await;
    voted.is_ok_and(|response| response.vote_granted)
}

/// Lets an old copy take part in the start from the most complete one; false when it cannot yet.
pub(super) async fn restart(
    core: &GroupCore,
    here: Progress,
    remembered: Progress,
    from: Option<LogId>,
    term: u64,
) -> bool {
    if term > here.term && !skip_to_term(core, here, term).await {
        return false;
    }
    let kept = from.map_or(0, |last| last.index);
    let confirmed = remembered.last.map_or(0, |last| last.index);
    tracing::error!(
        group = core.id,
        starts_from = kept,
        may_be_missing = confirmed.saturating_sub(kept),
        "a majority of replicas is stale: the group resumes from the most complete one, and later entries are lost; \
         restart consumers, because an old receipt handle could delete a different message"
    );
    match from {
        Some(from) if here.last < Some(from) => {
            core.participation.resume(CopyStatus::Restarting { from });
            false
        }
        Some(_) | None if core.participation.resume(CopyStatus::Current) => {
            core.admit().await;
            true
        }
        Some(_) | None => false,
    }
}
