//! Power cuts that hit most or all nodes at once, so that only flushed writes survive.

use std::io;
use std::time::Duration;

use hikyaku_storage::{Fault, Operation};

use super::driver::{Driver, EVENTUALLY};
use crate::bit_rot::{Loss, newest_segment};
use crate::reverted_logs;
use crate::runner::{FIRED, Outcome};
use crate::site::Topology;
use crate::tenants::{Load, Queue, TENANT_A};

const BACKLOG: Queue<'static> = (TENANT_A, "backlog");

/// Long enough for the probes in progress to end, so that the next flush is that of the send.
const SETTLE: Duration = Duration::from_secs(3);

/// From the send to the power cut: enough for a response that does not wait for a flush.
const BEFORE_CUT: Duration = Duration::from_millis(300);

const SLOW_FLUSH: Duration = Duration::from_secs(2);

/// Longer than a node takes to store the progress of other replicas.
const PROGRESS_STORED: Duration = Duration::from_secs(8);

/// Long enough for several elections.
const ELECTIONS: Duration = Duration::from_secs(8);

/// One per second, for longer than the visibility timeout.
const RECEIVES: usize = 10;

/// What happens to the flushes of the last send before a power cut.
#[derive(Clone, Copy)]
pub enum Flushes {
    Complete,
    InProgress,
    Failed,
}

/// All nodes lose power shortly after a send.
pub fn all_nodes_lose_power(seed: u64, flushes: Flushes) -> Outcome {
    let topology = Topology::THREE_REPLICAS;
    let (nodes, router) = (1..=topology.founders, topology.router());
    let mut cluster = Driver::new(seed, topology);
    cluster.fill(router, BACKLOG, (1, 10), 0);
    cluster.site.tenants.set_load(Load::Idle);
    cluster.run_for(SETTLE);

    for disk in nodes.clone().map(|it| cluster.machine(it).disk()) {
        match flushes {
            Flushes::Complete => {}
            Flushes::InProgress => disk.set_flush_time(SLOW_FLUSH),
            Flushes::Failed => disk.inject(Fault {
                operation: Operation::Sync,
                after: 0,
                error: io::ErrorKind::Other,
            }),
        }
    }
    let tenants = cluster.site.tenants.clone();
    cluster.machine(router).submit(Box::new(move |node| {
        // The send may fail. If it is acknowledged, the ledger requires its delivery.
        Box::pin(async move {
            tenants.send(&node, BACKLOG, 10, 0).await;
        })
    }));
    cluster.run_for(BEFORE_CUT);

    for node in nodes.clone() {
        cluster.kill(node);
        cluster.machine(node).disk().set_flush_time(Duration::ZERO);
    }
    for node in nodes {
        cluster.start(node);
    }
    // The router runs one job at a time, so the receives begin after the send has ended.
    receive_backlog(&mut cluster, router);
    cluster.finish()
}

/// All nodes lose power, and one returns with a stale volume. It must not help to elect a node that was down and lacks
/// the same messages.
pub fn a_node_returns_stale(seed: u64) -> Outcome {
    let topology = Topology::THREE_REPLICAS;
    let mut cluster = Driver::new(seed, topology);
    let group = cluster.random_group();
    let (intact, others) = cluster.roles(group);
    let (stale, behind) = (others[0], others[1]);
    cluster.fill(intact, BACKLOG, (1, 10), 0);
    cluster.machine(stale).take_image();
    cluster.kill(behind);
    cluster.fill(intact, BACKLOG, (1, 10), 0);
    cluster.run_for(PROGRESS_STORED);

    cluster.kill(intact);
    cluster.kill(stale);
    cluster.machine(stale).put_back_image();
    // The intact node reports the stale volume when it is asked, but cannot campaign.
    let links = cluster.site.links.clone();
    for node in &others {
        links.set_blocked(intact, *node, true);
    }
    for node in [intact, stale, behind] {
        cluster.start(node);
    }
    cluster.run_for(ELECTIONS);
    for node in others {
        links.set_blocked(intact, node, false);
    }
    cluster.expect_progress(&cluster.running(), EVENTUALLY);
    receive_backlog(&mut cluster, topology.router());
    cluster.finish()
}

/// The same with a node whose newest segment has lost its end. Only the intact node knows, and it starts last.
pub fn a_node_returns_with_a_short_log(seed: u64) -> Outcome {
    let topology = Topology {
        // Room for all messages in one segment.
        entry_bytes: 256 << 10,
        purge_budget_bytes: 64 << 20,
        ..Topology::THREE_REPLICAS
    };
    let mut cluster = Driver::new(seed, topology);
    cluster.site.tenants.set_load(Load::Idle);
    let group = cluster.random_group();
    let (intact, others) = cluster.roles(group);
    let (short, behind) = (others[0], others[1]);
    cluster.fill(intact, BACKLOG, (1, 10), 0);
    cluster.run_for(SETTLE);
    cluster.kill(behind);
    let before = cluster.machine(short).disk().image();
    cluster.fill(intact, BACKLOG, (3, 10), 0);
    cluster.run_for(SETTLE);

    cluster.kill(intact);
    cluster.kill(short);
    let disk = cluster.machine(short).disk();
    let path = newest_segment(&disk).expect("there is a log");
    let loss = Loss::ALL[seed as usize % Loss::ALL.len()];
    loss.apply(&disk, &path, &before.content(&path).unwrap_or_default());
    cluster.start(short);
    cluster.start(behind);
    cluster.run_for(ELECTIONS);
    cluster.start(intact);
    cluster.expect_progress(&cluster.running(), EVENTUALLY);
    receive_backlog(&mut cluster, topology.router());
    cluster.finish()
}

/// Two nodes return with stale volumes to a leader that has kept running, and still counts their lost entries.
pub fn two_nodes_return_stale(seed: u64) -> Outcome {
    let topology = Topology::THREE_REPLICAS;
    let mut cluster = Driver::new(seed, topology);
    for node in 1..=topology.founders {
        cluster.machine(node).take_image();
    }
    cluster.fill(topology.router(), BACKLOG, (1, 10), 0);
    cluster.expect_progress(&cluster.running(), EVENTUALLY);
    // Afterwards the node that keeps running has every acknowledged write.
    cluster.site.tenants.set_load(Load::Idle);
    cluster.run_for(PROGRESS_STORED);

    let group = cluster.random_group();
    let (_, followers) = cluster.roles(group);
    for node in &followers {
        cluster.kill(*node);
        cluster.machine(*node).put_back_image();
    }
    cluster.run_for(ELECTIONS);
    for node in followers {
        cluster.start(node);
    }
    cluster.expect_progress(&cluster.running(), EVENTUALLY);
    println!("{FIRED}RevertedLogs {}", reverted_logs::count());
    receive_backlog(&mut cluster, topology.router());
    cluster.finish()
}

/// Unlike a drain, this ends if a message was lost, and names it.
fn receive_backlog(cluster: &mut Driver, through: u64) {
    cluster.call(through, async |node, tenants| {
        for _ in 0..RECEIVES {
            tenants.receive(&node, BACKLOG).await;
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        Some(())
    });
    let delivered = |it: &Driver| it.site.tenants.all_delivered();
    cluster.site.tenants.set_load(Load::ReceiveOnly);
    cluster.wait("delivery", Duration::from_secs(20), delivered);
}
