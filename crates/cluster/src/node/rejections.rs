//! The responses to requests of other nodes that this node did not complete.

use hikyaku_proto::node as wire;
use hikyaku_proto::node::submit_response::Result as SubmitResult;

use crate::metadata::control_plane::NotHere;

pub(super) fn retry(leader_node: Option<u64>, no_effect: bool) -> SubmitResult {
    SubmitResult::Retry(wire::Retry {
        leader_node: leader_node.unwrap_or(0),
        no_effect,
    })
}

pub(super) fn refused(reason: wire::Reason, needed_bytes: u64) -> SubmitResult {
    SubmitResult::Refused(wire::Refused {
        reason: reason.into(),
        needed_bytes,
    })
}

pub(super) fn malformed(what: impl std::fmt::Display) -> SubmitResult {
    tracing::error!(%what, "failed to decode a command from another node");
    retry(None, true)
}

pub(super) fn retry_elsewhere(not_here: NotHere) -> wire::Retry {
    wire::Retry {
        leader_node: not_here.leader_node.unwrap_or(0),
        no_effect: not_here.no_effect,
    }
}
