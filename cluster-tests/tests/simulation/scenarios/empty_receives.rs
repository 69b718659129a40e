//! A receive responds without messages only if it can know that this is true.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hikyaku_cluster::{CallError, ReceiveError, ReceiveRequest};
use hikyaku_metadata::{GroupKey, QueueRecord};
use tokio::time::sleep;

use super::driver::Driver;
use crate::runner::Outcome;
use crate::site::Topology;
use crate::tenants::{self, TENANT_A};

/// Longer than a leader takes to notice that it is cut off.
const NOTICED: Duration = Duration::from_secs(6);

/// Creates an empty queue. Returns it with its leader and followers.
fn empty_queue(cluster: &mut Driver) -> (Arc<QueueRecord>, u64, Vec<u64>) {
    let queue = cluster.call(1, async |node, _| {
        tenants::create(&node, (TENANT_A, "empty"), BTreeMap::new()).await
    });
    let (leader, followers) = cluster.roles(GroupKey::Partition(queue.descriptor.spread[0]));
    (queue, leader, followers)
}

fn poll(wait: Duration) -> ReceiveRequest {
    ReceiveRequest {
        max: 1,
        visibility_timeout_ms: None,
        attempt_id: None,
        wait,
        consumer: None,
    }
}

fn is_unavailable<T>(result: &Result<T, ReceiveError>) -> bool {
    matches!(
        result,
        Err(ReceiveError::Call(CallError::Unavailable { .. }))
    )
}

/// A consumer stays connected to a leader that has lost all other nodes.
pub fn a_leader_is_cut_off(seed: u64) -> Outcome {
    let mut cluster = Driver::new(seed, Topology::THREE_REPLICAS);
    let (queue, leader, followers) = empty_queue(&mut cluster);
    let links = cluster.site.links.clone();
    let set_cut_off = |is_cut_off| {
        for follower in &followers {
            links.set_blocked(leader, *follower, is_cut_off);
            links.set_blocked(*follower, leader, is_cut_off);
        }
    };
    set_cut_off(true);
    cluster.call(leader, async move |node, _| {
        let parked = node.receive(&queue, poll(NOTICED));
        let later = async {
            sleep(NOTICED).await;
            node.receive(&queue, poll(Duration::ZERO)).await
        };
        let (parked, later) = tokio::join!(parked, later);
        assert!(is_unavailable(&parked), "a long poll found no messages");
        assert!(is_unavailable(&later), "a short poll found no messages");
        Some(())
    });
    set_cut_off(false);
    cluster.finish()
}

/// A router ends a long poll, as it does when it stops: once while it reaches the leader, and once while it does not.
pub fn a_long_poll_is_interrupted(seed: u64) -> Outcome {
    let topology = Topology::THREE_REPLICAS;
    let router = topology.router();
    let mut cluster = Driver::new(seed, topology);
    let (queue, _, _) = empty_queue(&mut cluster);
    let links = cluster.site.links.clone();
    cluster.call(router, async move |node, _| {
        let set_blocked = |is_blocked| {
            (1..=topology.founders).for_each(|other| links.set_blocked(router, other, is_blocked));
        };
        for is_blocked in [false, true] {
            let interruption = async {
                sleep(Duration::from_secs(1)).await;
                set_blocked(is_blocked);
            };
            let ended = node
                .receive_until(&queue, poll(NOTICED), interruption)
                .await
                .map(hikyaku_cluster::GuardedMessages::confirm);
            assert_eq!(is_unavailable(&ended), is_blocked);
            assert_eq!(ended.is_ok_and(|messages| messages.is_empty()), !is_blocked);
        }
        set_blocked(false);
        Some(())
    });
    cluster.finish()
}
