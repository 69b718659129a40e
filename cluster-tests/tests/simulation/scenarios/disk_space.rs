//! A node needs a snapshot while its volume has no room for a second backlog, or no room at all.

use std::collections::BTreeMap;
use std::time::Duration;

use hikyaku_cluster::ConditionKind;
use rand::RngExt;

use super::driver::{Driver, EVENTUALLY};
use crate::runner::Outcome;
use crate::site::Topology;
use crate::tenants::{self, Queue, TENANT_A};

const BACKLOG: Queue<'static> = (TENANT_A, "backlog");
const OTHER_BACKLOG: Queue<'static> = (TENANT_A, "other-backlog");

const VOLUME_BYTES: u64 = 3_500 << 10;
const BODY_BYTES: usize = 12_000;

/// With the spare segments, this backlog fills about three quarters of a volume.
const BACKLOG_MESSAGES: usize = 160;

/// These messages exceed the purge budget.
const PURGING_MESSAGES: usize = 30;

/// The time that the nodes get for two checkpoints and a purge.
const PURGE_TIME: Duration = Duration::from_secs(4);

/// The returning node still has most of the leader's bodies.
pub fn the_backlog_has_grown(seed: u64) -> Outcome {
    let mut cluster = with_small_volumes(seed);
    send(&mut cluster, BACKLOG, BACKLOG_MESSAGES - PURGING_MESSAGES);
    let absent = kill_any_node(&mut cluster);
    send(&mut cluster, BACKLOG, PURGING_MESSAGES);
    expect_catch_up(cluster, absent)
}

/// The returning node has only deleted messages, and the same partition has a new backlog.
pub fn the_backlog_was_replaced(seed: u64) -> Outcome {
    replace_backlog(seed, &[(BACKLOG, BACKLOG_MESSAGES)])
}

/// The snapshots of two partitions compete for the space of one partition's deleted messages.
pub fn two_queues_share_the_new_backlog(seed: u64) -> Outcome {
    let quarter = BACKLOG_MESSAGES / 4;
    replace_backlog(seed, &[(BACKLOG, 3 * quarter), (OTHER_BACKLOG, quarter)])
}

/// Another program takes every free byte of a volume for 70 s.
pub fn a_disk_has_no_free_byte(seed: u64) -> Outcome {
    let mut cluster = Driver::new(seed, Topology::THREE_REPLICAS);
    let full = cluster.rng.random_range(1..=3);
    cluster.machine(full).disk().set_capacity(Some(0));
    send(&mut cluster, BACKLOG, 2 * PURGING_MESSAGES);
    cluster.drain(cluster.router(), BACKLOG);
    cluster.expect_progress(&[cluster.router()], EVENTUALLY);
    cluster.run_for(Duration::from_secs(70));
    cluster.expect_condition(&[1, 2, 3], ConditionKind::SnapshotFailing, EVENTUALLY);
    let restarted = cluster
        .node(full)
        .conditions()
        .detail(ConditionKind::TaskRestarted);
    assert_eq!(restarted, None);
    cluster.machine(full).disk().set_capacity(None);
    cluster.finish()
}

fn replace_backlog(seed: u64, new_backlogs: &[(Queue<'static>, usize)]) -> Outcome {
    let mut cluster = with_small_volumes(seed);
    send(&mut cluster, BACKLOG, BACKLOG_MESSAGES);
    let absent = kill_any_node(&mut cluster);
    cluster.drain(cluster.router(), BACKLOG);
    for (queue, messages) in new_backlogs {
        send(&mut cluster, *queue, *messages);
    }
    expect_catch_up(cluster, absent)
}

fn with_small_volumes(seed: u64) -> Driver {
    let cluster = Driver::new(seed, Topology::THREE_REPLICAS);
    for node in 1..=3 {
        let disk = cluster.machine(node).disk();
        disk.set_capacity(Some(VOLUME_BYTES));
    }
    cluster
}

fn kill_any_node(cluster: &mut Driver) -> u64 {
    let node = cluster.rng.random_range(1..=3);
    cluster.kill(node);
    node
}

/// Repeats the sends that are rejected while the nodes reclaim space.
fn send(cluster: &mut Driver, queue: Queue<'static>, messages: usize) {
    cluster.call(cluster.router(), async move |node, tenants| {
        tenants::create(&node, queue, BTreeMap::new()).await?;
        for _ in 0..messages {
            while tenants.send(&node, queue, 1, BODY_BYTES).await.is_none() {
                tokio::time::sleep(Duration::from_millis(500)).await;
            }
        }
        Some(())
    });
}

fn expect_catch_up(mut cluster: Driver, absent: u64) -> Outcome {
    cluster.run_for(PURGE_TIME);
    let peer = cluster.running()[0];
    cluster.start(absent);
    cluster.expect_replicated(EVENTUALLY);
    cluster.expect_equal_bodies(absent, peer, BACKLOG_MESSAGES);
    cluster.call(cluster.router(), async |node, tenants| {
        while tenants.all_delivered().is_err() {
            tenants.receive(&node, BACKLOG).await;
            tenants.receive(&node, OTHER_BACKLOG).await;
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        Some(())
    });
    cluster.finish()
}
