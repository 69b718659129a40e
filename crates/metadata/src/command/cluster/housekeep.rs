//! Housekeep: drops expired things, a bounded number per entry.

use crate::state::ClusterState;
use hikyaku_queue::Feature;

/// The most items of each kind that one command drops, so that no entry takes long to apply.
pub const HOUSEKEEP_LIMIT: usize = 10_000;

/// The most queues of deleted tenants that one command drops: each changes several indexes and has
/// to be sent to its partitions.
pub const QUEUES_DROPPED_LIMIT: usize = 1_000;

/// From format level 2 on one command drops a tenth of that, and more commands follow.
const PART: usize = 10;

/// How many items of each kind one command drops at the current format level.
pub(crate) fn item_limit(state: &ClusterState) -> usize {
    HOUSEKEEP_LIMIT / part(state)
}

fn part(state: &ClusterState) -> usize {
    match state.formats.supports(Feature::IncrementalUpdates) {
        false => 1,
        true => PART,
    }
}

/// Drops expired parts of the state. The caller drops expired answers to requests.
pub(crate) fn apply(state: &mut ClusterState) {
    state.drop_expired(item_limit(state));
    state.drop_expired_subscriptions(QUEUES_DROPPED_LIMIT / part(state));
    state.drop_queues_of_deleted(QUEUES_DROPPED_LIMIT / part(state));
}
