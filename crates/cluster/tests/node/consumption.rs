//! The outcomes and consumers of a queue, through every node and after a failover.

use std::time::Duration;

use hikyaku_cluster::{Consumer, ReceiveRequest};
use hikyaku_raft::RaftConfig;
use hikyaku_test_node::Wires;
use tokio::time::sleep;

use super::failover::{isolate, start_processes};
use super::support::{
    Expect, delete_all, leader_of, message, queue, send, stop_all, up_to, waiting,
};

fn session(key: &str, request: ReceiveRequest) -> ReceiveRequest {
    let consumer = Consumer::new([10, 0, 0, 7].into(), Some(key), None).with_role(Some("worker"));
    ReceiveRequest {
        consumer: Some(consumer),
        visibility_timeout_ms: Some(1_000),
        ..request
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn every_node_reports_a_late_delete_and_the_sessions_of_a_role_as_one_consumer() {
    let wires = Wires::default();
    let nodes = start_processes(&wires, RaftConfig::default()).await;
    let jobs = queue(&nodes[0], "jobs", false).await;
    let ids = [jobs.descriptor.id];
    send(&nodes[0], &jobs, vec![message(1)]).await;
    let first = nodes[1].received(&jobs, session("ASIA1", up_to(1))).await;
    sleep(Duration::from_secs(5)).await;
    assert_eq!(
        nodes[2]
            .received(&jobs, session("ASIA2", up_to(1)))
            .await
            .len(),
        1
    );
    delete_all(&nodes[1], &jobs, &first).await;

    let read = async {
        sleep(Duration::from_secs(3)).await;
        for node in &nodes {
            let report = node.consumption(&ids, true).await;
            assert!(report.covers_replicas(&jobs.descriptor) && report.covers_members());
            let found = &report.queues[&ids[0]];
            assert_eq!(
                (found.outcomes.redelivered, found.outcomes.late_deletes),
                (1, 1)
            );
            assert_eq!(
                found
                    .outcomes
                    .processing
                    .percentile_ms(99)
                    .map(|ms| ms / 1_000),
                Some(5)
            );
            assert_eq!(
                found.outcomes.late_receive.map(|late| late.timeout_ms),
                Some(1_000)
            );
            let [only] = &found.consumers[..] else {
                panic!("{:?}", found.consumers)
            };
            assert_eq!((only.consumer.role(), only.waiting_polls), ("worker", 1));
            assert!(only.received_per_second > 0.0);
        }
    };
    tokio::join!(
        nodes[0].received(&jobs, session("ASIA3", waiting(10))),
        read
    );

    send(&nodes[0], &jobs, vec![message(2)]).await;
    sleep(Duration::from_secs(60)).await;
    let leader = leader_of(&nodes[0], jobs.descriptor.spread[0]);
    let left: Vec<_> = nodes.iter().filter(|node| node.id() != leader).collect();
    isolate(&wires, leader);
    assert!(
        !left[0]
            .consumption(&ids, true)
            .await
            .covers(&jobs.descriptor)
    );
    sleep(Duration::from_secs(5)).await;
    let report = left[1].consumption(&ids, true).await;
    assert!(report.covers(&jobs.descriptor) && report.queues[&ids[0]].may_have_consumers);
    // The former leader has the late delete.
    for node in &left {
        let report = node.consumption(&ids, true).await;
        assert!(!report.covers_members());
        assert!(!report.covers_replicas(&jobs.descriptor));
    }
    // The new leader has now watched for five minutes.
    sleep(Duration::from_secs(300)).await;
    assert!(!left[1].consumption(&ids, true).await.queues[&ids[0]].may_have_consumers);
    stop_all(&nodes).await;
}
