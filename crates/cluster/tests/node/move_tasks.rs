//! Message move tasks: dead letters return to their queues, even when leaders change.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join;
use hikyaku_cluster::{Node, ReceiveRequest};
use hikyaku_metadata::{
    Attributes, CancelMoveTask, MoveStatus, MoveTask, QueueRecord, RedriveTarget, StartMoveTask,
    TenantId,
};
use hikyaku_queue::MoveTaskId;
use hikyaku_storage::SimDisk;
use hikyaku_test_node::Wires;
use hikyaku_test_support::wait::{Wait, retry_unless};

use super::failover::metadata_leader;
use super::support::{
    Expect, bodies, cluster, disks, drain, leader_of, lose, message, queue, queue_with, read_queue,
    send, start, stop_all, up_to,
};

const TASK: MoveTaskId = MoveTaskId(7);

/// Messages in the dead-letter queue.
const LETTERS: u8 = 200;

fn policy(queue: &str) -> Attributes {
    Attributes {
        redrive_target: Some(Some(RedriveTarget {
            queue: queue.to_owned(),
            max_receive_count: 1,
        })),
        ..Attributes::default()
    }
}

/// A source, and its dead-letter queue with messages.
async fn with_letters(node: &Node) -> (Arc<QueueRecord>, Arc<QueueRecord>) {
    let dead = queue(node, "dead", false).await;
    let orders = queue_with(node, "orders", false, policy("dead")).await;
    let numbers: Vec<u8> = (0..LETTERS).collect();
    for batch in numbers.chunks(10) {
        let messages = batch.iter().map(|number| message(*number)).collect();
        send(node, &dead, messages).await;
    }
    (dead, orders)
}

async fn begin(node: &Node, dead: &QueueRecord, to: &QueueRecord, rate: Option<u16>) {
    let task = StartMoveTask {
        queue: dead.descriptor.id,
        task: TASK,
        destination: Some(to.descriptor.id),
        rate,
        to_move: u64::from(LETTERS),
    };
    node.start_move_task(task).await.expect("started");
}

async fn latest(node: &Node) -> MoveTask {
    let record = read_queue(node, "dead").await;
    record.moves.first().expect("was started").clone()
}

/// Waits until the task has ended.
async fn ended(node: &Node) -> MoveTask {
    let ends = Wait::for_secs(120).poll(async || {
        let task = latest(node).await;
        retry_unless(!task.is_active(), "it is active").map(|()| task)
    });
    ends.await.expect("it ends")
}

fn all() -> Vec<u8> {
    (0..LETTERS).collect()
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_destination_in_another_partition_becomes_a_guest() {
    let node = start(&Arc::new(SimDisk::new(1))).await;
    let (dead, orders) = with_letters(&node).await;
    let home = orders.descriptor.spread.clone();
    let mut elsewhere = None;
    for number in 0..20 {
        let other = queue(&node, &format!("other{number}"), false).await;
        if other.descriptor.spread != home {
            elsewhere = Some(other);
            break;
        }
    }
    let elsewhere = elsewhere.expect("one of so many lives elsewhere");
    begin(&node, &dead, &elsewhere, None).await;
    let task = ended(&node).await;
    assert_eq!(task.status, MoveStatus::Completed);
    assert_eq!(task.moved(), u64::from(LETTERS));
    assert_eq!(drain(&node, &elsewhere).await, all());
    assert!(drain(&node, &dead).await.is_empty());
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_move_waits_for_its_tenants_turn_and_outlives_a_panic() {
    let node = start(&Arc::new(SimDisk::new(1))).await;
    let (dead, orders) = with_letters(&node).await;
    let others: Vec<_> = (1..=64).filter_map(TenantId::from_number).collect();
    node.background().inform(others.clone());
    let take_turn = |tenant: &TenantId| node.background().turn(*tenant, 1, 1).now_or_never();
    let turns: Vec<_> = others
        .iter()
        .cycle()
        .take(1_000)
        .filter_map(take_turn)
        .collect();
    node.supervisor().inject_panic("redrive");

    begin(&node, &dead, &orders, None).await;
    for _ in 0..30 {
        node.background().inform(others.clone());
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    assert_eq!(node.counts(&orders).await.expect("counted").visible, 0);
    assert_eq!(node.supervisor().watch_restarts().borrow()["redrive"], 1);

    drop(turns);
    assert_eq!(ended(&node).await.status, MoveStatus::Completed);
    assert_eq!(drain(&node, &orders).await, all());
}

/// Partitions learn of the sources in groups, not of one after the other with a pause for each.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn dead_letters_of_many_queues_go_back_without_a_pause_for_each() {
    let node = start(&Arc::new(SimDisk::new(1))).await;
    let dead = queue(&node, "dead", false).await;
    let mut sources = Vec::new();
    for number in 0..150 {
        let source = queue_with(&node, &format!("source{number}"), false, policy("dead")).await;
        send(&node, &source, vec![message(number)]).await;
        let at_once = || ReceiveRequest {
            visibility_timeout_ms: Some(0),
            ..up_to(1)
        };
        let received = node.received(&source, at_once()).await;
        assert_eq!(bodies(&received), [number]);
        // It has been received as often as it may.
        let received = node.received(&source, at_once()).await;
        assert!(received.is_empty());
        sources.push(source);
    }
    let task = StartMoveTask {
        queue: dead.descriptor.id,
        task: TASK,
        destination: None,
        rate: None,
        to_move: 150,
    };
    let before = tokio::time::Instant::now();
    node.start_move_task(task).await.expect("started");
    let task = ended(&node).await;
    let took = before.elapsed();
    assert_eq!((task.status, task.moved()), (MoveStatus::Completed, 150));
    assert!(took < Duration::from_secs(5), "{took:?}");
    for (source, number) in sources.iter().zip(0..) {
        assert_eq!(drain(&node, source).await, [number]);
    }
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_cancelled_task_has_told_what_it_moved() {
    let node = start(&Arc::new(SimDisk::new(1))).await;
    let (dead, orders) = with_letters(&node).await;
    begin(&node, &dead, &orders, Some(20)).await;
    tokio::time::sleep(Duration::from_secs(3)).await;
    let cancel = CancelMoveTask {
        queue: dead.descriptor.id,
        task: TASK,
    };
    let heard = node.cancel_move_task(cancel).await.expect("cancelled");
    let task = ended(&node).await;
    assert_eq!(task.status, MoveStatus::Cancelled);
    let (back, left) = (drain(&node, &orders).await, drain(&node, &dead).await);
    assert_eq!(task.moved(), back.len() as u64);
    assert!(heard <= task.moved() && !back.is_empty() && !left.is_empty());
    let mut together = [back, left].concat();
    together.sort_unstable();
    assert_eq!(together, all());
    node.stop().await;
}

/// Stops a leader while the task runs. The other nodes complete it.
async fn survives(leader: impl Fn(&[Arc<Node>], &QueueRecord) -> u64) {
    let wires = Wires::default();
    let nodes = cluster(&wires, &disks()).await;
    let (dead, orders) = with_letters(&nodes[0]).await;
    begin(&nodes[0], &dead, &orders, Some(50)).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    let gone = leader(&nodes, &dead);
    lose(&wires, &nodes[gone as usize - 1]).await;
    let mut survivors = nodes.iter().filter(|node| node.id() != gone);
    let survivor = survivors.next().expect("two are left");
    assert!(latest(survivor).await.is_active(), "it was in the midst");
    let task = ended(survivor).await;
    assert_eq!(task.status, MoveStatus::Completed);
    assert_eq!(task.moved(), u64::from(LETTERS), "none twice, none not");
    assert_eq!(drain(survivor, &orders).await, all());
    assert!(drain(survivor, &dead).await.is_empty());
    stop_all(nodes.iter().filter(|node| node.id() != gone)).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_task_goes_on_when_the_leader_of_the_partition_goes() {
    survives(|nodes, dead| leader_of(&nodes[0], dead.descriptor.spread[0])).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_task_goes_on_when_the_leader_of_the_metadata_goes() {
    survives(|nodes, _| metadata_leader(nodes)).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn what_is_in_flight_moves_when_it_is_visible_again() {
    let node = start(&Arc::new(SimDisk::new(1))).await;
    let dead = queue(&node, "dead", false).await;
    let orders = queue_with(&node, "orders", false, policy("dead")).await;
    send(&node, &dead, vec![message(1)]).await;
    let request = ReceiveRequest {
        visibility_timeout_ms: Some(20_000),
        ..up_to(1)
    };
    node.received(&dead, request).await;
    begin(&node, &dead, &orders, None).await;
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert_eq!(latest(&node).await.status, MoveStatus::Running);
    tokio::time::sleep(Duration::from_secs(25)).await;
    assert_eq!(latest(&node).await.status, MoveStatus::Completed);
    assert_eq!(drain(&node, &orders).await, [1]);
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn one_slow_commit_moves_hundreds_of_messages() {
    const FLUSH_TIME: Duration = Duration::from_millis(60);
    let disk = Arc::new(SimDisk::new(1));
    let node = start(&disk).await;
    let (dead, orders) = with_letters(&node).await;
    for _ in 0..105 {
        send(&node, &dead, (0..10).map(message).collect()).await;
    }
    disk.set_flush_time(FLUSH_TIME);

    let sample_depths = async {
        let mut depths = vec![0];
        for _ in 0..200 {
            // No other tenant is active.
            node.background().inform([]);
            tokio::time::sleep(FLUSH_TIME / 2).await;
            depths.push(node.counts(&orders).await.expect("counted").visible);
        }
        depths
    };
    let (depths, ()) = join(sample_depths, begin(&node, &dead, &orders, None)).await;

    let task = ended(&node).await;
    assert_eq!((task.status, task.moved()), (MoveStatus::Completed, 1_250));
    assert_eq!(depths.last(), Some(&1_250), "{depths:?}");
    let largest_rise = depths.windows(2).map(|pair| pair[1] - pair[0]).max();
    assert!(largest_rise > Some(200), "{depths:?}");
    node.stop().await;
}
