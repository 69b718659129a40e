//! Changes the voters of a group for a test.

use std::collections::BTreeMap;

use hikyaku_raft::{Group, Machine, MembersError, VoterGoal};
use tokio::time::Instant;

/// Makes `voters`, the node of each replica id, the only members of the group.
pub async fn set_voters<M: Machine>(
    group: &Group<M>,
    voters: BTreeMap<u64, u64>,
    deadline: Instant,
) -> Result<(), MembersError> {
    let goal = VoterGoal {
        voters,
        leaving: None,
    };
    group
        .set_voters_while(goal, deadline, || async { true })
        .await
}
