//! Marks the replicas of a damaged log as stale: like a disk image, that log may lack what they have acknowledged.

use std::io;

use hikyaku_storage::{Salvage, SalvagedReplica};

use super::SKIPPED_TERMS_MIN;
use super::progress::{Progress, term_of};
use super::remembered::{ProgressByGroup, with_stale_marks};
use crate::consensus::codec;
use crate::consensus::state_machine::decode_membership;
use crate::consensus::types::Vote;

/// Completes the salvage of the log of `node`. None of its replicas votes until the other nodes have been asked. Blocks.
pub fn salvage_as_stale(mut salvage: Salvage, node: u64) -> io::Result<()> {
    let mut stale = ProgressByGroup::new();
    for replica in salvage.replicas()? {
        let id = replica_id(&replica, node);
        let voted_term = term_of(replica.state.vote.as_deref());
        let last_term = replica.state.last.map_or(0, |last| last.leader.term);
        // The replica must not vote again in the term of a lost vote, even if no other node remembers that term.
        let vote = Vote::new(voted_term.max(last_term) + SKIPPED_TERMS_MIN, id);
        salvage.set_vote(replica.group, id, codec::encode_vote(&vote));
        let lost = Progress {
            term: 0,
            last: replica.stranded,
        };
        stale.insert(replica.group.0, (id, lost));
    }
    let note = salvage.note()?.unwrap_or_default();
    salvage.write(&with_stale_marks(&note, &stale))
}

/// The recorded id, or else the one in the checkpoint. The first replicas of a cluster have the id of their node.
fn replica_id(replica: &SalvagedReplica, node: u64) -> u64 {
    let in_checkpoint = || {
        let membership = decode_membership(replica.checkpoint_meta.as_ref()?).ok()?;
        let mut members = membership.nodes();
        members.find_map(|(id, placement)| (placement.node == node).then_some(*id))
    };
    replica.state.owner.or_else(in_checkpoint).unwrap_or(node)
}
