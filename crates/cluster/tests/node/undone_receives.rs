//! Receives that reach no consumer, at a leader that is overloaded, that stops, or whose disk hangs.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join;
use hikyaku_metadata::Attributes;
use hikyaku_queue::{Feature, QueueOptions};
use hikyaku_storage::{CrashKind, Hang, SimDisk};
use hikyaku_test_node::NodeBuilder;
use hikyaku_test_support::wait::until;
use tokio::time::sleep;

use super::support::{
    Expect, bodies, message, queue, queue_with, send, start, start_ready, up_to, waiting,
};

#[tokio::test(crate = "seeded", start_paused = true)]
async fn more_receives_are_undone_than_the_leader_accepts_at_once() {
    const MESSAGES: u8 = 24;
    let mut builder = NodeBuilder::standalone(&Arc::new(SimDisk::new(1)));
    builder.settings.limits.calls = 8;
    let node = start_ready(builder).await;
    let jobs = queue(&node, "jobs", false).await;
    let mut responses = Vec::new();
    for number in 0..MESSAGES {
        send(&node, &jobs, vec![message(number)]).await;
        let response = node
            .receive_until(&jobs, up_to(1), pending())
            .await
            .expect("received");
        assert_eq!(bodies(&response.messages), [number]);
        responses.push(response);
    }

    drop(responses);
    sleep(Duration::from_secs(2)).await;

    for number in 0..MESSAGES {
        let received = node.received(&jobs, up_to(1)).await;
        assert_eq!(received.len(), 1, "only {number} messages have returned");
        assert_eq!(received[0].receive_count, 1);
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_receive_that_meets_a_hung_disk_gets_its_token_back() {
    let disk = Arc::new(SimDisk::new(1));
    let node = start(&disk).await;
    let is_finalized = || node.catalogue().formats().supports(Feature::UndoReceive);
    until("the cluster is finalized", is_finalized).await;
    let mut attributes = Attributes::default();
    attributes
        .tagged
        .set(QueueOptions::RATE, Some("1/3600".into()));
    let jobs = queue_with(&node, "jobs", false, attributes).await;
    send(&node, &jobs, vec![message(1)]).await;

    disk.set_hang(Some(Hang::Flushes));
    let recovery = async {
        sleep(Duration::from_secs(6)).await;
        disk.set_hang(None);
    };
    let (received, ()) = join(node.received(&jobs, waiting(10)), recovery).await;

    assert_eq!(bodies(&received), [1]);
    assert_eq!(received[0].receive_count, 1);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_stop_returns_the_prefetched_messages_that_are_unused() {
    let disk = Arc::new(SimDisk::new(1));
    let node = start(&disk).await;
    let is_finalized = || node.catalogue().formats().supports(Feature::UndoReceive);
    until("the cluster is finalized", is_finalized).await;
    let jobs = queue(&node, "jobs", false).await;
    send(&node, &jobs, (0..4).map(message).collect()).await;
    let prefetch = || Box::pin(node.prefetch(&jobs, up_to(2), 16 << 10));
    let mut partly_used = prefetch().await.expect("received");
    let unused = prefetch().await.expect("received");
    assert_eq!(unused.sizes().len(), 2);
    assert!(partly_used.pop().is_some());

    // A cancelled task releases its messages only when the runtime next runs it.
    let cancellation = async move {
        sleep(Duration::from_millis(200)).await;
        drop((partly_used, unused));
    };
    join(node.stop(), cancellation).await;

    let restarted = start(&Arc::new(disk.crash(CrashKind::ProcessDeath))).await;
    let received = restarted.received(&jobs, up_to(10)).await;
    let counts: Vec<_> = received
        .iter()
        .map(|message| message.receive_count)
        .collect();
    assert_eq!(counts, [1, 1, 1]);
}
