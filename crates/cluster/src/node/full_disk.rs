//! Transfers leadership away from a node whose disk is full.
//!
//! A leader writes each entry itself. Without space it has to refuse new messages, although a majority of its
//! group may have space. If no successor has space either, it goes on leading: receives and deletes fit into
//! its reserve. When it has space again, the replica balancer gives it groups back.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_raft::{DiskSpace, Group, Machine, until_tick};
use tokio::sync::watch;

use crate::metadata::cluster_view::ClusterView;

/// How often a node without space looks for successors that have some.
const INTERVAL: Duration = Duration::from_millis(500);

/// Transfers leadership whenever this node has no space, until it is dropped.
pub async fn transfer_while_full(view: Arc<ClusterView>, mut space: watch::Receiver<DiskSpace>) {
    loop {
        let full = |space: &DiskSpace| space.refuses_sends();
        // The log has ended, so this node is stopping.
        if space.wait_for(full).await.is_err() {
            return;
        }
        if let Some(group) = view.control.route().replica() {
            transfer_leadership(&group, &view).await;
        }
        let routes = view.router.routes().iter();
        let led: Vec<_> = routes.filter_map(|route| route.replica()).collect();
        for partition in led {
            transfer_leadership(partition.group(), &view).await;
        }
        tokio::time::sleep(until_tick(INTERVAL)).await;
    }
}

async fn transfer_leadership<M: Machine>(group: &Group<M>, view: &ClusterView) {
    if !group.leadership().serving {
        return;
    }
    let is_fit = |node| view.peers.has_space(node) && !view.conditions.has_stalled_disk(node);
    // All nodes with space are equally good. This spreads the groups over them.
    let place = |node: u64| (node ^ group.id()).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let successor = group.best_successor(false, |node| (is_fit(node), place(node)));
    let Some(successor) = successor else {
        return;
    };
    let node = group.voters().get(&successor).copied();
    if !node.is_some_and(is_fit) {
        return;
    }
    let asked = group.transfer_leader(successor).await;
    tracing::debug!(
        group = group.id(),
        successor,
        ?asked,
        "the disk is full; requested a leadership transfer"
    );
}
