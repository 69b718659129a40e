//! What operators and background work see while a leader's node is frozen or unreachable. All times are simulated.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_cluster::Node;
use hikyaku_metadata::TenantId;
use hikyaku_proto::node::BackupSnapshotRequest;
use hikyaku_raft::RaftConfig;
use hikyaku_records::{AuditActor, AuditQuery, AuditRecord, AuditRule, AuditTrail};
use hikyaku_test_node::{NodeBuilder, Wires, address};
use tokio::time::{sleep, timeout};

use hikyaku_test_support::wait::until;

use super::support::{disks, message, queue, records, send};

const ROUTER: u64 = 9;

/// Enough for a failover, and less than any request's own timeout.
const FAILOVER_MAX: Duration = Duration::from_millis(1_500);

/// Three nodes and then a router, all ready.
pub async fn start_processes(wires: &Wires, config: RaftConfig) -> Vec<Arc<Node>> {
    let mut processes = Vec::new();
    for (disk, node) in disks().iter().zip(1..) {
        let builder = NodeBuilder::founder(&wires.used_by(node), node, disk);
        processes.push(builder.with_raft(config.clone()).start().await);
    }
    let router = NodeBuilder::router(Arc::new(wires.used_by(ROUTER)), ROUTER);
    processes.push(router.with_raft(config).start().await);
    let are_ready = || processes.iter().all(|process| process.is_ready());
    until("all are ready", are_ready).await;
    processes
}

/// Drops all traffic from and to a node.
pub fn isolate(wires: &Wires, node: u64) {
    for other in [1, 2, 3, ROUTER] {
        wires.block(node, &address(other));
        wires.block(other, &address(node));
    }
}

pub fn metadata_leader(processes: &[Arc<Node>]) -> u64 {
    let mut processes = processes.iter();
    let leader = processes.find(|process| process.control().leads().is_some());
    leader.expect("elected").id()
}

/// For each node in turn, starts a cluster with one message in `orders`, isolates the node, and runs `read` at once on the
/// router and on a surviving node.
async fn completes_with_the_failover(read: impl AsyncFn(&Arc<Node>)) {
    for lost in 1..=3 {
        let wires = Wires::default();
        let processes = start_processes(&wires, RaftConfig::default()).await;
        let (router, survivor) = (&processes[3], &processes[lost as usize % 3]);
        sleep(Duration::from_secs(3)).await;
        let orders = queue(router, "orders", false).await;
        send(router, &orders, vec![message(7)]).await;
        let log = &records(router);
        let mut trail = AuditTrail::new(log, AuditRecord::new(AuditActor::default(), "Test"));
        let begun = trail.begin(AuditRule::Buffered).await;
        begun.expect("begun");
        trail.finish("ok").await;
        sleep(Duration::from_secs(3)).await;

        isolate(&wires, lost);
        let reads = async { tokio::join!(read(router), read(survivor)) };
        let completed = timeout(FAILOVER_MAX, reads).await;
        assert!(completed.is_ok(), "still waiting for node {lost}");
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_list_of_queues_is_complete_after_the_failover() {
    completes_with_the_failover(async |process| {
        let numbers = process.queue_numbers(TenantId::DEFAULT).await;
        let queues = numbers.queues.values();
        let visible: u64 = queues.map(|queue| queue.counts.visible).sum();
        assert_eq!((numbers.is_complete(), visible), (true, 1));
    })
    .await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_backup_reads_from_the_new_leader() {
    completes_with_the_failover(async |process| {
        for partition in 0..2 {
            let request = BackupSnapshotRequest {
                partition,
                ..BackupSnapshotRequest::default()
            };
            process.read_snapshot(request).await.expect("read");
        }
    })
    .await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_audit_log_is_read_from_the_new_leader() {
    completes_with_the_failover(async |process| {
        let query = AuditQuery {
            range_ms: 0..u64::MAX,
            cursor: None,
            limit: 10,
        };
        let log = records(process);
        let page = log.read_audit_log(&query, |record| record.action == "Test");
        assert_eq!(page.await.expect("read").records.len(), 1);
    })
    .await;
}

/// Settings for nodes that may stall for eight seconds.
fn patient(heartbeat_ms: u64) -> RaftConfig {
    RaftConfig {
        heartbeat_ms,
        election_min_ms: 8_100,
        election_max_ms: 9_000,
        ..RaftConfig::default()
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn raised_election_timeouts_keep_the_survivors_ready() {
    let wires = Wires::default();
    let mut processes = start_processes(&wires, patient(200)).await;
    sleep(Duration::from_secs(10)).await;
    let lost = metadata_leader(&processes);
    processes.retain(|process| process.id() != lost);
    isolate(&wires, lost);
    for tenths in 0..200 {
        for process in &processes {
            let id = process.id();
            assert!(process.is_ready(), "process {id} after {tenths}00 ms");
        }
        sleep(Duration::from_millis(100)).await;
    }
    assert_ne!(metadata_leader(&processes), lost);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_leader_is_not_cut_off_between_rare_heartbeats() {
    let processes = start_processes(&Wires::default(), patient(4_000)).await;
    sleep(Duration::from_secs(30)).await;
    for _ in 0..100 {
        let mut partitions = processes.iter().flat_map(|process| process.partitions());
        assert!(!partitions.any(|partition| partition.is_cut_off()));
        sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_lost_partition_fails_only_the_numbers_of_its_own_queues() {
    let (wires, mut nodes) = (Wires::default(), Vec::new());
    for (disk, node) in disks().iter().zip(1..) {
        let mut builder = NodeBuilder::founder(&wires.used_by(node), node, disk);
        builder.settings.replication = 1;
        nodes.push(builder.start().await);
    }
    until("all are ready", || nodes.iter().all(|node| node.is_ready())).await;
    let mut queues = Vec::new();
    for number in 0..8 {
        queues.push(queue(&nodes[0], &number.to_string(), false).await);
    }
    let is_led_by_first = |queue: &Arc<hikyaku_metadata::QueueRecord>| {
        nodes[0].router().leads(queue.descriptor.spread[0])
    };
    let (near, far): (Vec<_>, Vec<_>) = queues.into_iter().partition(is_led_by_first);
    isolate(&wires, 1);
    let (near, far) = (&near[0].descriptor, &far[0].descriptor);
    assert!(nodes[0].numbers_of_queues(&[near.id]).await.is_complete());
    let both = nodes[0].numbers_of_queues(&[near.id, far.id]).await;
    assert_eq!((both.covers(near), both.covers(far)), (true, false));
}
