//! Long polls that wait in a router. The clock is simulated.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_cluster::{CallError, Consumer, Node, ReceiveError, ReceiveRequest};
use hikyaku_metadata::{Attributes, QueueRecord};
use hikyaku_storage::SimDisk;
use hikyaku_test_node::{LinkState, NodeBuilder, Wires};
use hikyaku_test_support::wait::until;
use tokio::time::{Instant, sleep};

use super::support::{
    Expect, bodies, cluster, delete_all, disks, message, ordered, queue, queue_with, send,
    spawn_long_poll, start_ready, start_with_queue, up_to, waiting,
};

const ROUTER: u64 = 9;
const SECOND: Duration = Duration::from_secs(1);

struct Fixture {
    wires: Wires,
    disks: Vec<Arc<SimDisk>>,
    nodes: Vec<Arc<Node>>,
    router: Arc<Node>,
    queue: Arc<QueueRecord>,
}

impl Fixture {
    async fn with_spread(width: u32) -> Self {
        let wires = Wires::default();
        let disks = disks();
        let nodes = cluster(&wires, &disks).await;
        let mut builder = NodeBuilder::router(Arc::new(wires.used_by(ROUTER)), ROUTER);
        // One tenant gets the probes of one queue.
        builder.settings.limits.probes = 4;
        let router = start_ready(builder).await;
        let attributes = Attributes {
            spread_width: Some(width),
            ..Attributes::default()
        };
        let queue = queue_with(&router, "jobs", false, attributes).await;
        router.counts(&queue).await.expect("all have a leader");
        Self {
            wires,
            disks,
            nodes,
            router,
            queue,
        }
    }

    fn forwarded(&self) -> u64 {
        let [(_, forwarded), _] = self.router.peer_requests();
        forwarded
    }

    async fn forwarded_during(&self, period: Duration) -> u64 {
        let before = self.forwarded();
        sleep(period).await;
        self.forwarded() - before
    }

    /// Sends each message to a random partition.
    async fn send_singly(&self, messages: usize) {
        for _ in 0..messages {
            send(&self.router, &self.queue, vec![message(1)]).await;
        }
    }

    /// Runs concurrent long polls for one message each, and counts their messages.
    async fn poll(&self, polls: usize) -> usize {
        let request = ReceiveRequest {
            max: 1,
            consumer: Some(Consumer::new([10, 0, 0, 7].into(), Some("AKIA1"), None)),
            ..waiting(20)
        };
        let polls = (0..polls).map(|_| self.router.received(&self.queue, request.clone()));
        join_all(polls).await.iter().map(Vec::len).sum()
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn idle_polls_cost_few_requests_and_are_reported() {
    for width in [1, 2] {
        let fixture = Fixture::with_spread(width).await;
        let id = fixture.queue.descriptor.id;
        // A leader records consumers only after it has learned the queue's tenant.
        for node in &fixture.nodes {
            let knows_queue = || node.catalogue().get(id).is_some();
            until("the node knows the queue", knows_queue).await;
        }
        let reported = async || {
            sleep(5 * SECOND).await;
            let report = fixture.nodes[0].consumption(&[id], true).await;
            report.queues[&id].consumers[0].waiting_polls
        };
        let before = fixture.forwarded();
        assert_eq!(tokio::join!(fixture.poll(100), reported()), (0, 100));
        let requests = fixture.forwarded() - before;
        assert!(requests < 15, "{requests} requests at a spread of {width}");
        assert_eq!(reported().await, 0);
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_burst_reaches_all_polls_within_a_few_slow_commits() {
    for width in [1, 2] {
        let fixture = Fixture::with_spread(width).await;
        for disk in &fixture.disks {
            disk.set_flush_time(Duration::from_millis(60));
        }
        let burst = async {
            sleep(SECOND).await;
            let batch = || (0..10).map(message).collect();
            join_all((0..20).map(|_| send(&fixture.router, &fixture.queue, batch()))).await;
            Instant::now()
        };
        let (messages, sent_at) = tokio::join!(fixture.poll(200), burst);
        assert_eq!(messages, 200);
        let delay = sent_at.elapsed();
        assert!(delay < 2 * SECOND, "{delay:?} at a spread of {width}");
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_lost_response_to_a_probe_strands_no_message() {
    let fixture = Fixture::with_spread(2).await;
    let poll = spawn_long_poll(&fixture.router, &fixture.queue);
    sleep(SECOND).await;
    for node in &fixture.nodes {
        fixture.wires.one_way(node.id(), ROUTER, LinkState::Drops);
    }
    send(&fixture.nodes[0], &fixture.queue, vec![message(1)]).await;
    sleep(SECOND).await;
    for node in &fixture.nodes {
        fixture.wires.between(ROUTER, node.id(), LinkState::Up);
        fixture.wires.reset(ROUTER, node.id());
    }
    let recovered_at = Instant::now();
    assert_eq!(bodies(&poll.await.unwrap().unwrap()), [1]);
    assert!(recovered_at.elapsed() < 10 * SECOND);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn no_poll_of_an_isolated_router_reports_an_empty_queue() {
    for width in [1, 2] {
        let fixture = Fixture::with_spread(width).await;
        for node in &fixture.nodes {
            fixture.wires.between(ROUTER, node.id(), LinkState::Drops);
        }
        let polls = (0..5).map(|_| fixture.router.receive(&fixture.queue, waiting(1)));
        for result in join_all(polls).await {
            assert!(result.is_err(), "{result:?} at a spread of {width}");
        }
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn polls_beside_idle_probes_expire_without_a_request() {
    let fixture = Fixture::with_spread(2).await;
    assert_eq!(fixture.poll(1).await, 0);
    let before = fixture.forwarded();

    for _ in 0..3 {
        assert_eq!(fixture.poll(1).await, 0);
    }

    assert_eq!(fixture.forwarded(), before);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn idle_probes_do_not_hide_that_a_router_is_isolated() {
    for wait_seconds in [1, 7, 20] {
        let fixture = Fixture::with_spread(2).await;
        assert_eq!(fixture.poll(1).await, 0);
        for node in &fixture.nodes {
            fixture.wires.between(ROUTER, node.id(), LinkState::Drops);
        }

        // The isolation outlasts a round of probes.
        let healed_at = Instant::now() + 120 * SECOND;
        while Instant::now() < healed_at {
            let request = waiting(wait_seconds);
            let result = fixture.router.receive(&fixture.queue, request).await;
            assert!(result.is_err(), "{result:?} after {wait_seconds} s");
        }
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn deleting_a_queue_ends_all_its_polls() {
    for width in [1, 2] {
        let fixture = Fixture::with_spread(width).await;
        send(&fixture.router, &fixture.queue, vec![message(1)]).await;
        assert_eq!(fixture.poll(1).await, 1);
        let polls = [(); 30].map(|()| spawn_long_poll(&fixture.router, &fixture.queue));
        sleep(SECOND).await;
        let id = fixture.queue.descriptor.id;
        fixture.router.delete_queue(id).await.expect("deleted");
        let deleted_at = Instant::now();
        for poll in polls {
            let error = poll.await.unwrap().err();
            assert_eq!(error, Some(ReceiveError::Call(CallError::QueueGone)));
        }
        assert!(deleted_at.elapsed() < 10 * SECOND);
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_repeated_attempt_does_not_wait_behind_other_polls() {
    let (node, _) = start_with_queue().await;
    let jobs = queue(&node, "jobs.fifo", true).await;
    send(&node, &jobs, vec![ordered("group", 1)]).await;
    let attempt = ReceiveRequest {
        attempt_id: Some("attempt".to_owned()),
        ..waiting(20)
    };
    assert_eq!(bodies(&node.received(&jobs, attempt.clone()).await), [1]);
    let _polls = [(); 10].map(|()| spawn_long_poll(&node, &jobs));
    sleep(SECOND).await;
    let repeated_at = Instant::now();
    assert_eq!(bodies(&node.received(&jobs, attempt).await), [1]);
    assert!(repeated_at.elapsed() < SECOND);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_short_poll_finds_each_acknowledged_message() {
    let fixture = Fixture::with_spread(2).await;
    for number in 0..10 {
        send(&fixture.router, &fixture.queue, vec![message(number)]).await;
        let received = fixture.router.received(&fixture.queue, up_to(1)).await;
        assert_eq!(bodies(&received), [number]);
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_response_has_each_message_once_at_a_visibility_timeout_of_zero() {
    let fixture = Fixture::with_spread(2).await;
    for number in 0..52 {
        send(&fixture.router, &fixture.queue, vec![message(number)]).await;
    }
    // The probes report all messages. Short polls then take all but one.
    assert_eq!(fixture.poll(1).await, 1);
    for _ in 0..5 {
        let received = fixture.router.received(&fixture.queue, up_to(10)).await;
        assert_eq!(received.len(), 10);
    }
    let request = ReceiveRequest {
        visibility_timeout_ms: Some(0),
        ..waiting(20)
    };
    let received = fixture.router.received(&fixture.queue, request).await;
    assert_eq!(received.len(), 1, "{:?}", bodies(&received));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_queue_beyond_the_probe_budget_delivers_and_gets_freed_probes() {
    let fixture = Fixture::with_spread(2).await;
    let attributes = Attributes {
        spread_width: Some(2),
        ..Attributes::default()
    };
    let excess = queue_with(&fixture.router, "excess", false, attributes).await;
    let probed_poll = spawn_long_poll(&fixture.router, &fixture.queue);
    sleep(SECOND).await;

    let poll = spawn_long_poll(&fixture.router, &excess);
    sleep(SECOND).await;
    let requests = fixture.forwarded_during(3 * SECOND).await;
    assert!(requests >= 2, "{requests} counts on the forward streams");
    send(&fixture.nodes[0], &excess, vec![message(1)]).await;
    let sent_at = Instant::now();
    assert_eq!(bodies(&poll.await.unwrap().unwrap()), [1]);
    assert!(sent_at.elapsed() < 2 * SECOND);

    let _poll = spawn_long_poll(&fixture.router, &excess);
    probed_poll.abort();
    sleep(7 * SECOND).await;
    let requests = fixture.forwarded_during(3 * SECOND).await;
    assert_eq!(requests, 0, "a queue with probes needs no counts");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn probes_follow_new_leaders() {
    for is_graceful in [true, false] {
        let fixture = Fixture::with_spread(2).await;
        let poll = fixture.poll(20);
        let replace_leader_and_send = async {
            sleep(SECOND).await;
            let partition = fixture.queue.descriptor.spread[1];
            let mut nodes = fixture.nodes.iter();
            let leader = nodes.find(|node| node.router().leads(partition)).unwrap();
            if is_graceful {
                leader.transfer_leadership(5 * SECOND).await;
            } else {
                for other in [1, 2, 3, ROUTER] {
                    if other != leader.id() {
                        fixture.wires.between(leader.id(), other, LinkState::Drops);
                    }
                }
            }
            sleep(5 * SECOND).await;
            fixture.send_singly(20).await;
            Instant::now()
        };
        let (messages, sent_at) = tokio::join!(poll, replace_leader_and_send);
        assert_eq!(messages, 20);
        let delay = sent_at.elapsed();
        assert!(delay < 3 * SECOND, "{delay:?}; graceful: {is_graceful}");
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn renewed_probes_report_messages() {
    let (node, _) = start_with_queue().await;
    let attributes = Attributes {
        spread_width: Some(2),
        ..Attributes::default()
    };
    let wide = queue_with(&node, "wide", false, attributes).await;
    // The messages arrive before and after the end of the first round of probes.
    for number in 0..8 {
        let poll = spawn_long_poll(&node, &wide);
        sleep(15 * SECOND).await;
        send(&node, &wide, vec![message(number)]).await;
        let sent_at = Instant::now();
        let received = poll.await.unwrap().unwrap();
        assert_eq!(bodies(&received), [number]);
        assert!(sent_at.elapsed() < SECOND, "message {number} is late");
        delete_all(&node, &wide, &received).await;
    }
}
