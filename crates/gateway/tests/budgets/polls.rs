//! What long polls cost behind a router, and that they take messages only for consumers that can get them.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join_all};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use hikyaku_queue::PartitionId;
use hikyaku_test_node::{LinkState, address};
use serde_json::json;
use tokio::io::AsyncReadExt;
use tokio::time::{sleep, timeout};

use crate::meter;
use crate::routed::{
    BODY_BUDGET_BYTES, Endpoint, NODES, QUIESCENCE, ROUTER, RoutedCluster, read_first_deliveries,
};
use crate::signers::{ALICE, BOB};
use crate::world::{RESERVED_FACTOR, SLACK_BYTES};

const QUEUE: &str = "jobs";
const WIDEST_SPREAD: u32 = 32;

/// The memory of an idle poll in all processes, with its connection.
const IDLE_POLL_BYTES_MAX: usize = 40 << 10;

#[test]
fn a_leadership_transfer_during_a_receive_hides_no_message() {
    meter::run(async {
        let cluster = RoutedCluster::start(1).await;
        let router = &cluster.router;
        router.create_queue(ALICE, QUEUE, 1).await;
        let _idle_polls = router.begin_idle_polls().await;
        for (one, other) in [(1, 2), (1, 3), (2, 3)] {
            cluster
                .wires
                .between(one, other, LinkState::Slow(Duration::from_millis(1)));
        }

        // The transfer begins before, during and after the commit of the first receive.
        for delay_ms in 0..6 {
            router.send(QUEUE, 4, &"x".repeat(20_000)).await;
            let transfer = async {
                sleep(Duration::from_millis(delay_ms)).await;
                let mut nodes = cluster.nodes.iter();
                let leader = nodes.find(|node| node.router().leads(PartitionId(0)));
                leader
                    .unwrap()
                    .transfer_leadership(Duration::from_secs(5))
                    .await
            };
            let (report, ()) = join(transfer, router.expect_first_deliveries(QUEUE, 4)).await;
            assert!(report.handed_over > 0);
        }
    });
}

#[test]
fn the_polls_of_a_silent_router_take_no_message() {
    meter::run(async {
        let cluster = RoutedCluster::start(1).await;
        let other = Endpoint::of(Arc::clone(&cluster.nodes[0]));
        cluster.router.create_queue(ALICE, QUEUE, 1).await;
        let _polls = cluster.router.begin_polls(ALICE, QUEUE, 40).await;

        // The connections stay open, like those of a frozen process.
        for node in NODES {
            cluster.wires.block(ROUTER, &address(node));
        }
        sleep(Duration::from_secs(6)).await;
        other.send(QUEUE, 10, "m").await;

        other.expect_first_deliveries(QUEUE, 10).await;
    });
}

#[test]
fn an_idle_poll_takes_little_memory_at_any_spread() {
    const QUEUES: usize = 4;
    const POLLS_PER_QUEUE: usize = 25;
    const SPREAD_BYTES_MAX: usize = 6 << 10;
    meter::run(async {
        let cluster = RoutedCluster::with_probe_budget(WIDEST_SPREAD, 1_024).await;
        let router = &cluster.router;
        let name = |spread: u32, number: usize| format!("spread-{spread}-{number}");
        // All polls stay open, so that no measurement includes freed memory.
        let mut polls = Vec::new();
        let mut bytes_per_poll = Vec::new();
        for spread in [1, WIDEST_SPREAD] {
            for number in 0..=QUEUES {
                router
                    .create_queue(ALICE, &name(spread, number), spread)
                    .await;
            }
            // The first queue allocates what all queues share.
            polls.extend(router.begin_polls(ALICE, &name(spread, 0), 10).await);
            sleep(Duration::from_secs(3)).await;
            let before = meter::held_bytes();

            for number in 1..=QUEUES {
                let queue = name(spread, number);
                polls.extend(router.begin_polls(ALICE, &queue, POLLS_PER_QUEUE).await);
            }

            let bytes = meter::held_bytes().saturating_sub(before);
            bytes_per_poll.push(bytes / (QUEUES * POLLS_PER_QUEUE));
        }
        let narrow = bytes_per_poll[0];
        let wide = bytes_per_poll[1];
        assert!(
            narrow.max(wide) <= IDLE_POLL_BYTES_MAX && wide <= narrow + SPREAD_BYTES_MAX,
            "a poll takes {wide} bytes, and {narrow} with one partition"
        );
        for poll in &mut polls {
            assert!(poll.read_u8().now_or_never().is_none(), "a poll has ended");
        }
        router.send(&name(WIDEST_SPREAD, QUEUES), 1, "m").await;
        let mut responses: FuturesUnordered<_> =
            polls.into_iter().map(read_first_deliveries).collect();
        let messages = timeout(QUIESCENCE, responses.next()).await;
        assert_eq!(
            messages.expect("the last queue has probes").unwrap().len(),
            1
        );
    });
}

#[test]
fn polls_of_many_wide_queues_take_little_memory_and_delay_no_other_tenant() {
    const PROBED: usize = 2;
    const EXCESS: usize = 16;
    meter::run(async {
        let cluster = RoutedCluster::start(WIDEST_SPREAD).await;
        let router = &cluster.router;
        router.create_queue(ALICE, QUEUE, WIDEST_SPREAD).await;
        let queues: Vec<_> = (0..PROBED + EXCESS)
            .map(|number| format!("idle-{number}"))
            .collect();
        for queue in &queues {
            router.create_queue(BOB, queue, WIDEST_SPREAD).await;
        }
        let mut polls = Vec::new();
        for queue in &queues[..PROBED] {
            polls.push(router.begin_poll(BOB, queue, 1).await);
        }
        sleep(Duration::from_secs(3)).await;
        let before = meter::held_bytes();

        for queue in &queues[PROBED..] {
            polls.push(router.begin_poll(BOB, queue, 1).await);
        }
        sleep(QUIESCENCE).await;

        let bytes = meter::held_bytes().saturating_sub(before) / EXCESS;
        assert!(
            bytes <= IDLE_POLL_BYTES_MAX,
            "the only poll of a queue takes {bytes} bytes"
        );
        let poll = router.begin_poll(ALICE, QUEUE, 1).await;
        sleep(QUIESCENCE).await;
        router.send(QUEUE, 1, "m").await;
        let messages = timeout(QUIESCENCE, read_first_deliveries(poll)).await;
        assert_eq!(messages.expect("a probe reports the message").len(), 1);
        drop(polls);
    });
}

#[test]
fn the_widest_spread_at_most_doubles_the_peer_calls_of_a_message() {
    meter::run(async {
        let cluster = RoutedCluster::start(WIDEST_SPREAD).await;

        let narrow = peer_calls_of_messages(&cluster, 1).await;
        let wide = peer_calls_of_messages(&cluster, WIDEST_SPREAD).await;

        assert!(
            wide <= 2 * narrow,
            "{wide} calls, and {narrow} with one partition"
        );
    });
}

/// Sends single messages to waiting workers, and counts the router's calls.
async fn peer_calls_of_messages(cluster: &RoutedCluster, spread: u32) -> u64 {
    const MESSAGES: u64 = 64;
    let router = &cluster.router;
    let queue = format!("spread-{spread}");
    router.create_queue(ALICE, &queue, spread).await;
    let polls = router.begin_polls(ALICE, &queue, 4).await;
    let mut workers: FuturesUnordered<_> = polls.into_iter().map(read_first_deliveries).collect();
    let before = cluster.peer_calls();
    for _ in 0..MESSAGES {
        router.send(&queue, 1, "m").await;
        let messages = workers.next().await.unwrap();
        assert_eq!(messages.len(), 1, "a partition of {spread} starves");
        let delete = json!({ "QueueUrl": queue, "ReceiptHandle": messages[0]["ReceiptHandle"] });
        router.call(ALICE, "DeleteMessage", delete).await;
        workers.push(read_first_deliveries(
            router.begin_poll(ALICE, &queue, 1).await,
        ));
    }
    cluster.peer_calls() - before
}

#[test]
fn concurrent_polls_of_a_wide_queue_share_log_entries() {
    const SPREAD: u32 = 4;
    meter::run(async {
        let cluster = RoutedCluster::start(SPREAD).await;
        let router = &cluster.router;
        router.create_queue(ALICE, QUEUE, SPREAD).await;
        router.send(QUEUE, 100, "m").await;
        // The first poll starts the probes, which offer the messages of all partitions.
        let _first = router.begin_polls(ALICE, QUEUE, 1).await;
        let before = applied_entries(&cluster, SPREAD);

        let polls = router.begin_polls(ALICE, QUEUE, 8).await;

        // The first partition may have fewer messages than there are polls.
        let entries = applied_entries(&cluster, SPREAD) - before;
        assert!(entries <= 2, "the receives took {entries} entries");
        for poll in polls {
            assert_eq!(read_first_deliveries(poll).await.len(), 1);
        }
    });
}

/// The entries that the leaders of so many partitions have applied.
fn applied_entries(cluster: &RoutedCluster, partitions: u32) -> u64 {
    let applied_index = |partition| {
        let nodes = cluster.nodes.iter();
        let replicas = nodes.filter_map(|node| node.router().partition(partition));
        replicas.map(|replica| replica.applied_index()).max()
    };
    (0..partitions)
        .map(PartitionId)
        .filter_map(applied_index)
        .sum()
}

#[test]
fn slow_consumers_keep_the_budget_and_only_written_responses_count() {
    const CONSUMERS: usize = 20;
    meter::run(async {
        let cluster = RoutedCluster::start(1).await;
        let router = &cluster.router;
        router.create_queue(ALICE, QUEUE, 1).await;
        // One body exceeds the buffer of a connection, and all bodies together exceed the budget.
        router.send(QUEUE, CONSUMERS, &"x".repeat(250_000)).await;
        let _idle_polls = router.begin_idle_polls().await;
        let before = meter::held_bytes();
        meter::take_peaks();

        let mut polls = router.begin_polls(ALICE, QUEUE, CONSUMERS).await;
        sleep(Duration::from_secs(2)).await;

        let peaks = meter::take_peaks();
        let reserved = peaks.reserved_bytes;
        let peak = peaks.held_bytes.saturating_sub(before);
        assert!(
            reserved <= BODY_BUDGET_BYTES,
            "{reserved} bytes are reserved"
        );
        assert!(
            peak <= RESERVED_FACTOR * reserved + SLACK_BYTES,
            "the peak is {peak} bytes, and {reserved} are reserved"
        );

        // The first half disconnects without reading.
        let remaining = polls.split_off(CONSUMERS / 2);
        drop(polls);
        sleep(QUIESCENCE).await;
        let responses = join_all(remaining.into_iter().map(read_first_deliveries)).await;
        let delivered: usize = responses.iter().map(Vec::len).sum();
        router
            .expect_first_deliveries(QUEUE, CONSUMERS - delivered)
            .await;
    });
}
