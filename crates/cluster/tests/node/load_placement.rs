//! Queues follow their load, from the meters of the nodes to the metadata. The planner's unit tests cover its rules.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_cluster::{Node, Outgoing, Processor};
use hikyaku_metadata::{Attributes, QueueRecord};
use hikyaku_test_node::{NodeBuilder, Wires};
use hikyaku_test_support::wait::until;
use tokio::time::{Instant, sleep};

use super::support::{
    Expect, delete_all, disks, leader_of, message, queue, queue_with, read_queue, send,
    start_founders, stop_all, up_to,
};

/// A core that a node fills to 90 % while it is overloaded, and otherwise to half.
struct FakeProcessor {
    /// The node that is overloaded, or 0.
    overloaded: Arc<AtomicU64>,
    node: u64,
    /// The last reading, and its time.
    used: Mutex<(Duration, Instant)>,
}

impl Processor for FakeProcessor {
    fn time_used(&self) -> Duration {
        let is_overloaded = self.overloaded.load(Ordering::Relaxed) == self.node;
        let share = if is_overloaded { 0.9 } else { 0.5 };
        let mut used = self.used.lock().expect("no reading panics");
        *used = (used.0 + used.1.elapsed().mul_f64(share), Instant::now());
        used.0
    }

    fn cores(&self) -> f64 {
        1.0
    }
}

/// Three nodes with two partitions, and the queue `busy`, whose leader is overloaded.
async fn overloaded_cluster(
    grow_spreads: bool,
    attributes: Attributes,
) -> (Vec<Arc<Node>>, Arc<QueueRecord>) {
    let overloaded = Arc::<AtomicU64>::default();
    let nodes = start_founders(&Wires::default(), &disks(), |mut builder: NodeBuilder| {
        builder.processor = Some(Arc::new(FakeProcessor {
            overloaded: Arc::clone(&overloaded),
            node: builder.settings.node,
            used: Mutex::new((Duration::ZERO, Instant::now())),
        }));
        builder.settings.grow_spreads = grow_spreads;
        builder
    })
    .await;
    until("ready", || nodes.iter().all(|node| node.is_ready())).await;
    let busy = queue_with(&nodes[0], "busy", false, attributes).await;
    // The first send waits for the election.
    work_on(&nodes[0], "busy", 1).await;
    let leader = leader_of(&nodes[0], busy.descriptor.spread[0]);
    overloaded.store(leader, Ordering::Relaxed);
    (nodes, busy)
}

/// Sends, receives and deletes for so many seconds. Its bytes make the load heavy, not its messages.
async fn work_on(node: &Node, name: &str, seconds: u32) {
    let large = Outgoing {
        body: vec![0; 8 << 10].into(),
        size_bytes: 8 << 10,
        ..message(0)
    };
    for _ in 0..seconds {
        let second = sleep(Duration::from_secs(1));
        let queue = read_queue(node, name).await;
        for _ in 0..40 {
            send(node, &queue, vec![large.clone()]).await;
            delete_all(node, &queue, &node.received(&queue, up_to(10)).await).await;
        }
        second.await;
    }
}

async fn width(node: &Node, queue: &QueueRecord) -> usize {
    read_queue(node, &queue.name).await.descriptor.spread.len()
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_overloaded_queue_widens_and_is_on_one_partition_again_after_ten_quiet_minutes() {
    let (nodes, busy) = overloaded_cluster(true, Attributes::default()).await;
    let idle = queue(&nodes[0], "idle", false).await;
    work_on(&nodes[0], "busy", 25).await;
    assert_eq!(width(&nodes[0], &busy).await, 2);
    assert_eq!(width(&nodes[0], &idle).await, 1);

    sleep(Duration::from_mins(11)).await;
    let narrowed = read_queue(&nodes[0], "busy").await;
    assert_eq!(narrowed.descriptor.visited().count(), 1);
    let changes = nodes.iter().flat_map(|node| node.placement_changes());
    let spread_changes = changes.filter(|(kind, _)| *kind == "spread");
    assert_eq!(spread_changes.map(|(_, count)| count).sum::<u64>(), 2);
    stop_all(nodes).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_status_names_a_queue_that_may_not_widen() {
    let fixed = Attributes {
        spread_width: Some(1),
        ..Attributes::default()
    };
    let cases = [
        (true, fixed, "Hikyaku.Spread"),
        (false, Attributes::default(), "cluster.grow_queues"),
    ];
    join_all(cases.map(async |(grow_spreads, attributes, remedy)| {
        let (nodes, busy) = overloaded_cluster(grow_spreads, attributes).await;
        work_on(&nodes[0], "busy", 25).await;
        assert_eq!(width(&nodes[0], &busy).await, 1);
        let status = nodes[1].cluster_status().await.expect("bootstrapped");
        let mut shares = Vec::from_iter(status.cpu_shares.values().copied());
        shares.sort_by(f64::total_cmp);
        assert_eq!(shares, [0.5, 0.5, 0.9]);
        let [limited] = &status.limited_queues[..] else {
            panic!("{:?}", status.limited_queues);
        };
        assert_eq!((limited.kind, &*limited.name), ("queue", "busy"));
        assert!(limited.remedy.contains(remedy), "{}", limited.remedy);
        stop_all(nodes).await;
    }))
    .await;
}
