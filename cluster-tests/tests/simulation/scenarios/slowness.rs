//! Disks and links that work, but slowly.

use std::time::Duration;

use hikyaku_metadata::GroupKey;
use hikyaku_queue::PartitionId;
use rand::RngExt;

use super::driver::{Driver, EVENTUALLY};
use crate::runner::Outcome;
use crate::site::Topology;
use crate::tenants::{Queue, TENANT_A};

/// Seeds take turns among these durations of a flush, in ms.
const FLUSH_MS: [u64; 3] = [1_200, 2_000, 600];

const BACKLOG: Queue<'static> = (TENANT_A, "backlog");
const BACKLOG_MESSAGES: usize = 300;
const BODY_BYTES: usize = 12 << 10;

const FAST_LINK: Duration = Duration::from_millis(5);
const SLOW_LINK: Duration = Duration::from_millis(600);

/// Longer than both ends of a snapshot transfer wait for each other.
const STALL: Duration = Duration::from_secs(11);

/// Round trips between nodes take 1.2 s. A node restarts, needs snapshots, whose transfer is interrupted, and then has to
/// stand in for another.
pub fn restart_on_slow_links(seed: u64) -> Outcome {
    let mut cluster = Driver::new(seed, Topology::THREE_REPLICAS);
    let group = cluster.random_group();
    let (leader, followers) = cluster.roles(group);
    let (first, second) = (followers[0], followers[1]);
    cluster.kill(first);
    cluster.fill(leader, BACKLOG, (BACKLOG_MESSAGES, 1), 1 << 10);
    let set_latency = |cluster: &Driver, each_way| {
        for (one, other) in [(1, 2), (1, 3), (2, 3)] {
            cluster.set_latency(one, other, each_way);
        }
    };
    set_latency(&cluster, SLOW_LINK);
    cluster.run_for(Duration::from_secs(10));
    let (links, senders) = (cluster.site.links.clone(), [leader, second]);
    let sent_bytes = || links.sent_bytes(leader, first) + links.sent_bytes(second, first);
    let halfway = sent_bytes() + (BACKLOG_MESSAGES << 10) as u64 / 2;
    cluster.start(first);
    cluster.wait("transfer of half the backlog", EVENTUALLY, |_| {
        (sent_bytes() > halfway)
            .then_some(())
            .ok_or("less was sent".to_owned())
    });
    for sender in senders {
        links.set_blocked(sender, first, true);
    }
    cluster.run_for(STALL);
    for sender in senders {
        links.set_blocked(sender, first, false);
    }
    cluster.expect_replicated(EVENTUALLY);
    cluster.kill(second);
    cluster.expect_progress(&[leader, first], EVENTUALLY);
    set_latency(&cluster, FAST_LINK);
    cluster.start(second);
    cluster.drain(leader, BACKLOG);
    cluster.finish()
}

/// A leader's links are slow for a while. Five seconds after they have recovered, it freezes.
pub fn failover_after_slow_links(seed: u64) -> Outcome {
    let mut cluster = Driver::new(seed, Topology::THREE_REPLICAS);
    let partition = PartitionId(0);
    let (leader, followers) = cluster.roles(GroupKey::Partition(partition));
    for (each_way_ms, seconds) in [(100, 3), (400, 8), (5, 5)] {
        for follower in &followers {
            cluster.set_latency(leader, *follower, Duration::from_millis(each_way_ms));
        }
        cluster.run_for(Duration::from_secs(seconds));
    }
    let leads = |cluster: &Driver, number: u64| {
        let replica = cluster.node(number).router().partition(partition);
        replica.is_some_and(|replica| replica.leadership().serving)
    };
    assert!(leads(&cluster, leader), "slow links have deposed {leader}");
    cluster.set_frozen(leader, true);
    cluster.wait("failover", Duration::from_millis(1_800), |cluster| {
        let is_replaced = followers.iter().any(|follower| leads(cluster, *follower));
        is_replaced
            .then_some(())
            .ok_or("no other node leads".to_owned())
    });
    cluster.set_frozen(leader, false);
    cluster.finish()
}

/// A leader fails while every flush of every node takes up to two seconds.
pub fn election_on_slow_disks(seed: u64) -> Outcome {
    let mut cluster = Driver::new(seed, Topology::THREE_REPLICAS.with_small_messages());
    let group = cluster.random_group();
    let (leader, followers) = cluster.roles(group);
    let flush = Duration::from_millis(FLUSH_MS[seed as usize % FLUSH_MS.len()]);
    for node in &followers {
        cluster.machine(*node).disk().set_flush_time(flush);
    }
    cluster.kill(leader);
    cluster.expect_progress(&cluster.running(), EVENTUALLY);
    for node in followers {
        cluster.machine(node).disk().set_flush_time(Duration::ZERO);
    }
    cluster.start(leader);
    cluster.finish()
}

/// A node catches up over links on which one full append request takes seconds: from the log with odd seeds, from a
/// snapshot with even ones.
pub fn catch_up_on_slow_links(seed: u64) -> Outcome {
    let mut topology = Topology::THREE_REPLICAS;
    if seed % 2 == 1 {
        topology.purge_budget_bytes = 64 << 20;
    }
    let mut cluster = Driver::new(seed, topology);
    let group = cluster.random_group();
    let (behind, others) = cluster.roles(group);
    cluster.kill(behind);
    cluster.fill(others[0], BACKLOG, (BACKLOG_MESSAGES, 1), BODY_BYTES);

    let links = cluster.site.links.clone();
    let bytes_per_second = cluster.rng.random_range(250_000..600_000);
    for other in &others {
        links.set_bandwidth(*other, behind, Some(bytes_per_second));
    }
    let sent_bytes = || {
        others
            .iter()
            .map(|it| links.sent_bytes(*it, behind))
            .sum::<u64>()
    };
    let before = sent_bytes();
    cluster.start(behind);
    cluster.expect_progress(&others, Duration::from_secs(5));
    let backlog = (BACKLOG_MESSAGES * BODY_BYTES) as u64;
    cluster.expect_replicated(Duration::from_secs(2 * backlog / bytes_per_second));
    let sent = sent_bytes() - before;
    cluster.note(&format!(
        "sent {sent} bytes for a backlog of {backlog} at {bytes_per_second} per second"
    ));
    assert!(
        (backlog..backlog * 3 / 2).contains(&sent),
        "sent {sent} bytes for {backlog}"
    );
    cluster.expect_equal_bodies(behind, others[0], BACKLOG_MESSAGES);
    cluster.drain(others[0], BACKLOG);
    cluster.finish()
}
