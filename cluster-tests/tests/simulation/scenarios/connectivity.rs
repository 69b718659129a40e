//! Nodes that run, but reach only some of the others or only in one direction.

use std::time::Duration;

use super::driver::Driver;
use crate::runner::Outcome;
use crate::site::Topology;

/// Ten seconds for the failover, and time for a probe that begins after it.
const FAILOVER: Duration = Duration::from_secs(12);

/// Five replicas, one of them down, and a leader that reaches only one follower.
pub fn leader_reaches_one_follower(seed: u64) -> Outcome {
    let mut cluster = Driver::new(seed, Topology::FIVE_REPLICAS.with_small_messages());
    let group = cluster.random_group();
    let (leader, followers) = cluster.roles(group);
    cluster.kill(followers[0]);
    let blocked = followers[2..]
        .iter()
        .flat_map(|it| [(leader, *it), (*it, leader)]);
    progress_while_blocked(&mut cluster, blocked.collect(), &followers[1..]);
    cluster.start(followers[0]);
    cluster.finish()
}

/// A leader that accepts no connections, and later one that cannot open any.
pub fn leader_connects_one_way(seed: u64) -> Outcome {
    let mut cluster = Driver::new(seed, Topology::THREE_REPLICAS.with_small_messages());
    for inbound in [true, false] {
        let group = cluster.random_group();
        let (leader, mut others) = cluster.roles(group);
        others.push(cluster.router());
        let blocked = others.iter().map(|it| {
            if inbound {
                (*it, leader)
            } else {
                (leader, *it)
            }
        });
        progress_while_blocked(&mut cluster, blocked.collect(), &others);
        cluster.expect_progress(&cluster.running(), FAILOVER);
    }
    cluster.finish()
}

/// The router and one follower cannot reach a leader, which keeps its majority.
pub fn leader_is_partly_reachable(seed: u64) -> Outcome {
    let mut cluster = Driver::new(seed, Topology::THREE_REPLICAS.with_small_messages());
    let group = cluster.random_group();
    let (leader, followers) = cluster.roles(group);
    let router = cluster.router();
    let blocked = vec![
        (router, leader),
        (followers[0], leader),
        (leader, followers[0]),
    ];
    let all = cluster.running();
    progress_while_blocked(&mut cluster, blocked, &all);
    cluster.finish()
}

/// Blocks connections, given as client and server, until requests have succeeded through the `serving` machines.
fn progress_while_blocked(cluster: &mut Driver, blocked: Vec<(u64, u64)>, serving: &[u64]) {
    cluster.note(&format!("blocking {blocked:?}"));
    for (client, server) in &blocked {
        cluster.site.links.set_blocked(*client, *server, true);
    }
    cluster.expect_progress(serving, FAILOVER);
    for (client, server) in blocked {
        cluster.site.links.set_blocked(client, server, false);
    }
}
