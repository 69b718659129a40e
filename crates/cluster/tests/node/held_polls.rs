//! Long polls of a queue that is at a cap or has no token. The clock is simulated.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join_all};
use hikyaku_cluster::{Node, Outgoing};
use hikyaku_metadata::{Attributes, QueueRecord};
use hikyaku_queue::{ExtensionTag, QueueOptions};
use hikyaku_test_support::wait::until;
use tokio::time::{Instant, sleep};

use super::entries::applied;
use super::support::{Expect, bodies, message, queue_with, send, start_with_queue, waiting};

fn grouped(number: u8) -> Outgoing {
    Outgoing {
        message_group: Some("customer".to_owned()),
        ..message(number)
    }
}

/// A queue that has reached its limit by delivering one message, the handle of that message, and three that wait.
async fn at_limit(tag: ExtensionTag, value: &str) -> (Arc<Node>, Arc<QueueRecord>, String) {
    let (node, _) = start_with_queue().await;
    until("the cluster is finalized", || {
        node.catalogue().formats() >= tag.level()
    })
    .await;
    let mut attributes = Attributes::default();
    attributes.tagged.set(tag, Some(value.into()));
    let jobs = queue_with(&node, "jobs", false, attributes).await;
    send(&node, &jobs, (0..4).map(grouped).collect()).await;
    let mut received = node.received(&jobs, waiting(1)).await;
    assert_eq!(bodies(&received), [0]);
    (node, jobs, received.remove(0).receipt_handle)
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn each_token_wakes_one_poll_with_one_entry() {
    for tag in [QueueOptions::RATE, QueueOptions::RATE_PER_GROUP] {
        let (node, jobs, _) = at_limit(tag, "1/2").await;
        let (before, started) = (applied(&node), Instant::now());
        let polls = (0..3).map(|_| async {
            let received = node.received(&jobs, waiting(20)).await;
            let tenths = (started.elapsed().as_millis() + 50) / 100;
            (tenths, bodies(&received))
        });
        let mut woken = join_all(polls).await;
        woken.sort();
        assert_eq!(woken, [(20, vec![1]), (40, vec![2]), (60, vec![3])]);
        assert_eq!(applied(&node) - before, 3);
        node.stop().await;
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_delete_at_a_cap_wakes_a_poll_without_lingering() {
    for tag in [
        QueueOptions::MAX_IN_FLIGHT,
        QueueOptions::MAX_IN_FLIGHT_PER_GROUP,
    ] {
        let (node, jobs, handle) = at_limit(tag, "1").await;
        let before = applied(&node);
        let delete = async {
            sleep(Duration::from_secs(3)).await;
            assert_eq!(applied(&node), before, "a held poll writes nothing");
            let deleted_at = Instant::now();
            assert_eq!(node.delete(&jobs, &[&handle]).await, [Ok(())]);
            deleted_at
        };
        let (received, deleted_at) = join(node.received(&jobs, waiting(20)), delete).await;
        assert_eq!(bodies(&received), [1]);
        assert!(deleted_at.elapsed() < Duration::from_millis(5));
        node.stop().await;
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn many_delays_that_end_in_a_held_group_are_applied_once() {
    let (node, jobs, _) = at_limit(QueueOptions::MAX_IN_FLIGHT_PER_GROUP, "1").await;
    let delayed = |number| Outgoing {
        delay_ms: Some(2_000),
        ..grouped(number)
    };
    for _ in 0..30 {
        send(&node, &jobs, (0..10).map(delayed).collect()).await;
    }
    let before = applied(&node);
    for _ in 0..2 {
        assert!(node.received(&jobs, waiting(3)).await.is_empty());
        assert_eq!(applied(&node) - before, 1);
    }
    node.stop().await;
}
