//! Disks that leave their calls pending for longer than every timeout, and then return.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_cluster::ReceiveRequest;
use hikyaku_metadata::{Attributes, CreateQueue, GroupKey, QueueRecord, RedriveTarget, TenantId};
use hikyaku_storage::Hang;
use tokio::time::{sleep, timeout};

use super::driver::Driver;
use crate::runner::Outcome;
use crate::site::Topology;
use crate::tenants::{self, TENANT_A};

const MESSAGES: usize = 10;

/// Service has to resume within this time.
const FAILOVER: Duration = Duration::from_secs(10);

/// Longer than a request's budget, and than a catalogue is trusted.
const LONG: Duration = Duration::from_secs(25);

/// The leader of a queue with an uncached backlog hangs, while consumers with a short visibility timeout receive.
pub fn a_leader_hangs(seed: u64, hang: Hang) -> Outcome {
    let mut cluster = Driver::new(seed, Topology::THREE_REPLICAS);
    let queue = uncached_backlog(&mut cluster);
    let (leader, _) = cluster.roles(GroupKey::Partition(queue.descriptor.spread[0]));
    cluster.machine(leader).disk().set_hang(Some(hang));
    let through = [cluster.router(), leader][seed as usize % 2];
    assert_eq!(
        consume(&mut cluster, through, &queue),
        MESSAGES,
        "messages within {FAILOVER:?}"
    );
    expect_service_without(&mut cluster, leader);
    cluster.finish()
}

/// The flushes of the metadata leader hang. Once it has recovered as a follower, they hang again.
pub fn the_metadata_leader_hangs(seed: u64) -> Outcome {
    let mut cluster = Driver::new(seed, Topology::THREE_REPLICAS);
    let (leader, _) = cluster.roles(GroupKey::Metadata);
    for _ in 0..2 {
        cluster.machine(leader).disk().set_hang(Some(Hang::Flushes));
        expect_service_without(&mut cluster, leader);
    }
    cluster.finish()
}

/// All disks hang during receives, and are very slow afterwards.
pub fn all_disks_hang(seed: u64) -> Outcome {
    let mut cluster = Driver::new(seed, Topology::THREE_REPLICAS);
    let queue = uncached_backlog(&mut cluster);
    let router = cluster.router();
    let disks = [1, 2, 3].map(|node| cluster.machine(node).disk());
    let before = leaders(&mut cluster);
    for disk in &disks {
        disk.set_hang(Some(Hang::ReadsAndFlushes));
    }
    assert_eq!(consume(&mut cluster, router, &queue), 0);
    cluster.run_for(LONG);
    assert_eq!(stalled_nodes(&mut cluster), BTreeSet::from([1, 2, 3]));
    for disk in &disks {
        disk.set_hang(None);
        disk.set_flush_time(Duration::from_secs(4));
    }
    cluster.run_for(LONG);
    assert_eq!(leaders(&mut cluster), before, "leaders and terms");
    for disk in &disks {
        disk.set_flush_time(Duration::ZERO);
    }
    cluster.expect_progress(&cluster.running(), FAILOVER);
    assert_eq!(consume(&mut cluster, router, &queue), MESSAGES);
    cluster.finish()
}

/// The quorum needs a node whose reads hang. Odd seeds let that node resign before another node fails.
pub fn reads_hang_while_a_node_is_down(seed: u64) -> Outcome {
    let mut cluster = Driver::new(seed, Topology::THREE_REPLICAS);
    let queue = uncached_backlog(&mut cluster);
    let router = cluster.router();
    let (hung, followers) = cluster.roles(GroupKey::Partition(queue.descriptor.spread[0]));
    let has_successor = seed % 2 == 1;
    if !has_successor {
        cluster.kill(followers[0]);
        cluster.run_for(FAILOVER);
    }
    cluster.machine(hung).disk().set_hang(Some(Hang::Reads));
    let mut received = consume(&mut cluster, router, &queue);
    if has_successor {
        cluster.kill(followers[0]);
    }
    expect_send(&mut cluster);
    cluster.machine(hung).disk().set_hang(None);
    cluster.start(followers[0]);
    cluster.expect_progress(&cluster.running(), LONG);
    received += consume(&mut cluster, router, &queue);
    assert_eq!(received, MESSAGES + 1);
    cluster.finish()
}

/// Each leader of a queue in turn finds that its reads hang. The last one has to stay, and to keep its quorum.
pub fn reads_hang_on_all_nodes(seed: u64) -> Outcome {
    let mut cluster = Driver::new(seed, Topology::THREE_REPLICAS);
    let queue = uncached_backlog(&mut cluster);
    let router = cluster.router();
    let disks = [1, 2, 3].map(|node| cluster.machine(node).disk());
    // Stops the other sends, which would displace new entries from the small cache.
    cluster.expect_replicated(LONG);
    for disk in &disks {
        disk.set_hang(Some(Hang::Reads));
    }
    let mut received = consume(&mut cluster, router, &queue);
    received += consume(&mut cluster, router, &queue);
    let group = GroupKey::Partition(queue.descriptor.spread[0]);
    let before = leaders(&mut cluster)[&group];
    cluster.run_for(FAILOVER);
    expect_send(&mut cluster);
    assert_eq!(leaders(&mut cluster)[&group], before, "leader and term");
    for disk in &disks {
        disk.set_hang(None);
    }
    cluster.expect_progress(&cluster.running(), LONG);
    received += consume(&mut cluster, router, &queue);
    assert_eq!(received, MESSAGES + 1);
    cluster.finish()
}

/// Adds a message to the backlog within [`FAILOVER`].
fn expect_send(cluster: &mut Driver) {
    let is_sent = cluster.call(cluster.router(), async |node, _| {
        let separate = tenants::Tenants::default();
        let send = separate.send(&node, (TENANT_A, "backlog"), 1, 100);
        let outcome = timeout(FAILOVER, send).await;
        Some(outcome == Ok(Some(())))
    });
    assert!(is_sent, "a send waits for a hung read");
}

/// Creates a queue whose messages are only on disk, and become dead letters after one receive.
fn uncached_backlog(cluster: &mut Driver) -> Arc<QueueRecord> {
    cluster.call(1, async |node, tenants| {
        tenants::create(&node, (TENANT_A, "dead"), BTreeMap::new()).await?;
        let tenant = TenantId::parse(TENANT_A).expect("twelve digits");
        let target = RedriveTarget {
            queue: "dead".to_owned(),
            max_receive_count: 1,
        };
        let create = CreateQueue {
            tenant,
            name: "backlog".to_owned(),
            fifo: false,
            attributes: Attributes {
                redrive_target: Some(Some(target)),
                ..Attributes::default()
            },
            tags: BTreeMap::new(),
        };
        node.create_queue(create).await.ok()?;
        // A separate ledger, because `consume` counts these messages.
        let separate = tenants::Tenants::default();
        separate
            .send(&node, (TENANT_A, "backlog"), MESSAGES, 100)
            .await?;
        // These displace the backlog from the cache.
        for _ in 0..8 {
            tenants.send(&node, (TENANT_A, "dead"), 1, 12 << 10).await?;
            tenants.receive(&node, (TENANT_A, "dead")).await?;
        }
        node.find_queue(tenant, "backlog").await.ok()?
    })
}

/// Starts a receive every half second. Returns how many messages they get within [`FAILOVER`].
fn consume(cluster: &mut Driver, through: u64, queue: &Arc<QueueRecord>) -> usize {
    let queue = Arc::clone(queue);
    cluster.call(through, async move |node, _| {
        let receive = async |number: u32| {
            sleep(Duration::from_millis(500) * number).await;
            let request = ReceiveRequest {
                max: 10,
                visibility_timeout_ms: Some(1_000),
                attempt_id: None,
                wait: Duration::from_secs(u64::from(number % 2)),
                consumer: None,
            };
            let received = node.receive(&queue, request).await;
            received.map_or(0, |messages| messages.len())
        };
        let counts = join_all((0..12).map(|number| timeout(FAILOVER, receive(number)))).await;
        Some(counts.into_iter().flatten().sum())
    })
}

/// Checks that a hung node costs only its replicas, and then lets its disk return.
fn expect_service_without(cluster: &mut Driver, hung: u64) {
    cluster.expect_progress(&cluster.running(), FAILOVER);
    cluster.run_for(FAILOVER);
    let cached = cluster.machine(hung).cache_bytes();
    cluster.run_for(FAILOVER);
    cluster.expect_progress(&cluster.running(), Duration::from_secs(5));
    let leaders = leaders(cluster);
    let leads = leaders.values().any(|(node, _)| *node == hung);
    assert!(!leads, "{hung} still leads: {leaders:?}");
    assert_eq!(stalled_nodes(cluster), BTreeSet::from([hung]));
    assert!(
        cluster.machine(hung).cache_bytes() <= cached,
        "memory grows"
    );
    assert!(cluster.node(hung).is_ready(), "{hung} serves no clients");
    cluster.machine(hung).disk().set_hang(None);
    cluster.expect_replicated(LONG);
}

/// The leader and the term of each group.
fn leaders(cluster: &mut Driver) -> BTreeMap<GroupKey, (u64, u64)> {
    let status = cluster.call(cluster.router(), async |node, _| {
        node.cluster_status().await
    });
    let groups = status.groups.keys();
    groups
        .map(|group| (*group, status.leader(*group).expect("it has a leader")))
        .collect()
}

fn stalled_nodes(cluster: &mut Driver) -> BTreeSet<u64> {
    let status = cluster.call(cluster.router(), async |node, _| {
        node.cluster_status().await
    });
    let conditions = status.conditions.iter();
    let stalled = conditions.filter(|condition| condition.kind == "disk_stalled");
    stalled.map(|condition| condition.node).collect()
}
