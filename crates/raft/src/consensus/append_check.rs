//! Detects append requests that mix two leaderships.
//!
//! A leader of release 0.14 or earlier reads the commit index after checking that it still leads. If it is deposed and
//! re-elected in between, it sends the old vote with the new commit index. A follower that is still in the old term would
//! then apply entries that the new leader has overwritten.

use openraft::raft::AppendEntriesRequest;

use crate::consensus::codec;
use crate::consensus::types::TypeConfig;

/// The commit index of a request is from a later term than its vote.
#[derive(Debug, thiserror::Error)]
#[error("the leader of term {vote_term} sent a commit index of term {commit_term}")]
pub struct CommitAheadOfVote {
    vote_term: u64,
    commit_term: u64,
}

/// Fails if no single leader can have made `request`.
pub fn check(request: &AppendEntriesRequest<TypeConfig>) -> Result<(), CommitAheadOfVote> {
    let vote_term = request.vote.leader_id.term;
    let commit = request.leader_commit.as_ref();
    let commit_term = commit.map_or(0, |id| codec::log_id_to_wire(id).term);
    if commit_term > vote_term {
        return Err(CommitAheadOfVote {
            vote_term,
            commit_term,
        });
    }
    Ok(())
}
