//! A checkpoint on its way to another replica: manifest, state, live bodies as cold records, all in pieces.
//!
//! The receiver writes everything first; nothing of the snapshot is in force before openraft has
//! accepted it; the order is in `checkpoint/install.rs`. A transfer that was interrupted goes on where it
//! stopped: the sender holds the checkpoint and the bodies of it until it gives up, the receiver keeps
//! what it has for a while.

pub mod failures;
pub mod incoming;
pub mod receive;
pub mod send;
mod source;
mod space_wait;
pub mod state_pieces;

use hikyaku_proto::node as wire;

use crate::consensus::codec;
use crate::consensus::types::{SnapshotMeta, Vote};

/// What names a snapshot, with its sender and its receiver.
pub fn manifest(
    group: u64,
    target: u64,
    vote: &Vote,
    meta: &SnapshotMeta,
) -> wire::SnapshotManifest {
    wire::SnapshotManifest {
        group,
        target,
        vote: Some(codec::vote_to_wire(vote)),
        last: meta.last_log_id.as_ref().map(codec::log_id_to_wire),
        membership: Some(codec::stored_membership_to_wire(&meta.last_membership)),
        state: None,
    }
}
