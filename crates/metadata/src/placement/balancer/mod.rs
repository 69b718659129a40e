//! Plans moves: replicas between nodes, and leadership between voters.
//!
//! The metadata leader asks for a plan, carries out its steps and asks again. Nothing is kept
//! between two calls: a plan follows from the replicated state and from what the leader observes of
//! the nodes, so another leader can continue at any time.
//!
//! Groups without a majority of living voters are left alone: no placement can repair them. So are
//! groups with a move under way, unless that move cannot finish: the node of its new replica fails
//! or is to lose its replicas, or the remaining voters would be no majority. A move that would leave
//! no voter at all is abandoned even without a majority. For the other groups, in this order and
//! within [`PlacementLimits`]:
//!
//! 1. Replicas on draining and decommissioning nodes move to other nodes. A group with too few replicas
//!    gets the missing ones first, unless the leaving node is silent.
//! 2. So do the replicas of a node that has been silent for long, for one such node at a time. If
//!    there is no node for them they stay, because the silent node may come back. A node whose
//!    volume is lost cannot come back: another node, which joined later, has its address. Its
//!    replicas are replaced earlier, and it is decommissioned when it has none.
//! 3. A group with too few replicas gets another one.
//! 4. A group with too many loses one: a silent one first, then one in the zone with the most, then
//!    one on the node with the most.
//! 5. A replica leaves a zone that has at least two more of its group than another zone with a free
//!    node.
//! 6. If there was nothing else to do, replicas move from the fullest node to one with at least two
//!    fewer, unless that makes the group's distribution over zones worse. The metadata group stays
//!    where it is: moving it would affect all nodes and balance nothing.
//!
//! From format level 7 on, queues share few partitions, and the others carry no load. Replicas are
//! then balanced first among the partitions that hold queues, and among all groups only where that
//! does not undo it. So are leaders, and before that within each row (`rows.rs`).
//!
//! A new replica goes to the zone with the fewest of its group, then to the node with the fewest
//! replicas. The node must be an active, living storage node with disk space. A node of unknown zone
//! counts as a zone of its own.
//!
//! Steps 2 and 3 do not give one zone a quorum of a group while a node of a zone with fewer of its
//! replicas is silent and may come back. That quorum could acknowledge entries that no other zone has.
//! Step 1 follows an operator's decision, and does not wait.
//!
//! Plans do not oscillate. Each step lowers the first of these numbers that it changes: replicas on
//! nodes that are to lose them, missing or surplus replicas, the imbalance of groups over zones, the
//! imbalance of replicas in use over nodes, that of all replicas.
//!
//! Each plan transfers one leadership at most: away from a replica that leaves and from nodes that
//! are to lead nothing. Otherwise, once no node has come back lately, a partition's leadership moves
//! into the leader zone, or away from a node that leads at least two groups more than another voter's
//! node. Balancing takes no leadership out of the leader zone. Nodes that are short of disk space get
//! none, because they refuse new messages.

mod draft;
mod leaders;
pub(crate) mod observed;
pub(crate) mod step;
mod tally;

use crate::record::node::NodeState;
use crate::state::ClusterState;
use draft::Draft;
use observed::{Observed, PlacementLimits};
use step::Step;

/// Plans the next steps; none when nothing has to move.
pub fn plan(state: &ClusterState, seen: &Observed, limits: &PlacementLimits) -> Vec<Step> {
    let Some(cluster) = state.cluster() else {
        return Vec::new();
    };
    let mut draft = Draft::new(state, cluster, seen, limits);
    draft.abandon();
    draft.drain();
    draft.replace_dead();
    draft.add_missing();
    draft.remove_surplus();
    draft.spread_over_zones();
    if !draft.plans_moves() {
        draft.balance();
    }
    let mut steps = draft.steps;
    let transfer = leaders::transfer(state, seen, limits, &steps);
    steps.extend(transfer);
    let leaving = cluster.nodes.iter().filter(|record| {
        let node = record.node;
        let is_lost = || {
            record.is_member()
                && seen.is_silent_for(node, limits.replace_after_ms)
                && seen.lost_its_volume(cluster, node, limits)
        };
        let leaves = record.state == NodeState::Decommissioning || is_lost();
        leaves && state.replicas_on(node) == 0
    });
    steps.extend(leaving.map(|it| Step::CompleteDecommission { node: it.node }));
    steps
}
