//! Clients are served everywhere while some processes cannot connect to a running node.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_cluster::ConditionKind::{InboundUnreachable, PeerUnreachable};
use hikyaku_cluster::{ConditionKind, Node};
use hikyaku_metadata::GroupKey;
use hikyaku_raft::RaftConfig;
use hikyaku_records::AuditRecord;
use hikyaku_test_node::{Wires, address};
use tokio::time::{sleep, timeout};

use super::failover::{isolate, start_processes};
use super::support::{Expect, bodies, message, queue, send, waiting};

const ROUTER: u64 = 9;
const EVERYONE: [u64; 4] = [1, 2, 3, ROUTER];

/// The longest outage, in simulated time.
const OUTAGE_MAX: Duration = Duration::from_secs(10);

/// Three nodes and a router.
async fn start(wires: &Wires) -> Vec<Arc<Node>> {
    let processes = start_processes(wires, RaftConfig::default()).await;
    sleep(Duration::from_secs(3)).await;
    processes
}

/// The conditions in the status on the first node, with who raised them.
async fn conditions(processes: &[Arc<Node>]) -> Vec<(u64, String)> {
    let status = processes[0].cluster_status().await.expect("bootstrapped");
    let mut raised: Vec<_> = status
        .conditions
        .into_iter()
        .map(|it| (it.node, it.kind))
        .collect();
    raised.sort();
    raised
}

/// Blocks the connections (from, to) that `fault` returns for a leader, which also names the expected conditions. Once for
/// the leader of the metadata, and once for that of a partition.
async fn survives(fault: impl Fn(u64) -> (Vec<(u64, u64)>, Vec<(u64, ConditionKind)>)) {
    for of_metadata in [true, false] {
        let wires = Wires::default();
        let processes = start(&wires).await;
        let orders = queue(&processes[0], "orders", false).await;
        let partition = orders.descriptor.visited().next().expect("it has one");
        let group = if of_metadata {
            GroupKey::Metadata
        } else {
            GroupKey::Partition(partition)
        };
        let status = processes[0].cluster_status().await.expect("bootstrapped");
        let (links, mut reporters) = fault(status.leader(group).expect("elected").0);

        let long_poll = processes[3].received(&orders, waiting(20));
        let clients = async {
            sleep(Duration::from_millis(500)).await;
            for (from, to) in links {
                wires.block(from, &address(to));
            }
            let sends = processes
                .iter()
                .map(|it| send(it, &orders, vec![message(7)]));
            let creates = processes
                .iter()
                .map(|it| async { queue(it, &format!("of-{}", it.id()), false).await });
            tokio::join!(join_all(sends), join_all(creates));
        };
        let served = timeout(OUTAGE_MAX, async { tokio::join!(long_poll, clients) });
        let (received, ()) = served.await.expect("served within the limit");
        assert_eq!(bodies(&received).first(), Some(&7));

        let keeps_serving = async |seconds| {
            for process in processes.iter().cycle().take(seconds) {
                sleep(Duration::from_secs(1)).await;
                let sent = send(process, &orders, vec![message(8)]);
                timeout(Duration::from_secs(3), sent)
                    .await
                    .expect("no further outage");
            }
        };
        keeps_serving(32).await;
        assert!(processes.iter().all(|it| it.is_ready()));
        reporters.sort_unstable();
        let expected = reporters
            .iter()
            .map(|(node, kind)| (*node, kind.name().to_owned()));
        assert_eq!(conditions(&processes).await, expected.collect::<Vec<_>>());

        wires.unblock_all();
        keeps_serving(12).await;
        assert_eq!(conditions(&processes).await, []);
        join_all(processes.iter().map(|it| it.stop())).await;
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_leader_that_accepts_no_connections_serves_everyone() {
    let fault = |leader| {
        (
            EVERYONE.map(|it| (it, leader)).to_vec(),
            vec![(leader, InboundUnreachable), (ROUTER, PeerUnreachable)],
        )
    };
    survives(fault).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_router_that_cannot_reach_a_leader_goes_through_another_node() {
    let fault = |leader| (vec![(ROUTER, leader)], vec![(ROUTER, PeerUnreachable)]);
    survives(fault).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn two_nodes_that_cannot_reach_each_other_go_through_the_third() {
    let fault = |leader| {
        let other = leader % 3 + 1;
        (
            vec![(other, leader), (leader, other)],
            vec![(leader, PeerUnreachable), (other, PeerUnreachable)],
        )
    };
    survives(fault).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_stopped_node_is_not_reported_as_a_broken_link() {
    let processes = start(&Wires::default()).await;
    processes[2].stop().await;
    for _ in 0..10 {
        sleep(Duration::from_secs(1)).await;
        assert_eq!(conditions(&processes).await, []);
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_brief_interruption_raises_no_condition() {
    let wires = Wires::default();
    let processes = start(&wires).await;
    for from in EVERYONE {
        wires.block(from, &address(3));
    }
    for tenth in 0..150 {
        if tenth == 40 {
            wires.unblock_all();
        }
        sleep(Duration::from_millis(100)).await;
        for process in &processes {
            for kind in [InboundUnreachable, PeerUnreachable] {
                assert_eq!(process.conditions().detail(kind), None, "{kind:?}");
            }
        }
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_router_and_its_long_polls_leave_any_unreachable_node_within_a_second() {
    for lost in 1..=3 {
        let wires = Wires::default();
        let processes = start(&wires).await;
        let router = &processes[3];
        let orders = queue(router, "orders", false).await;
        let clients = async {
            sleep(Duration::from_millis(500)).await;
            isolate(&wires, lost);
            tokio::join!(
                send(router, &orders, vec![message(7)]),
                queue(router, "refunds", false)
            );
        };
        let all = async { tokio::join!(router.received(&orders, waiting(20)), clients) };
        let served = timeout(Duration::from_millis(1_500), all).await;
        let (received, ()) = served.unwrap_or_else(|_| panic!("still waiting for node {lost}"));
        assert_eq!(bodies(&received), [7]);
        wires.unblock_all();
        join_all(processes.iter().map(|process| process.stop())).await;
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn audit_records_keep_their_labels_without_a_metadata_quorum() {
    let processes = start(&Wires::default()).await;
    join_all(processes[1..].iter().map(|process| process.stop())).await;
    assert!(processes[0].read_barrier().await.is_err());
    let mut records = [AuditRecord::default()];
    records[0].set_detail("labels.team", "billing");
    let log = super::support::records(&processes[0]);
    let omitted = log.omit_erased_labels(&mut records);
    timeout(Duration::from_secs(3), omitted)
        .await
        .expect("no quorum is needed");
    assert_eq!(records[0].details["labels.team"], "billing");
    processes[0].stop().await;
}
