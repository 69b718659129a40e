//! The pauses between a tenant's changes to a queue with many message groups.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_cluster::Node;
use hikyaku_metadata::{Attributes, QueueRecord, SetAttributes, TenantId};
use hikyaku_queue::QueueOptions;
use hikyaku_storage::SimDisk;
use tokio::time::{Instant, sleep};

use super::support::{ordered, queue, read_queue, send, start};

/// A write of a nearly idle tenant counts as delayed after this time.
const LATENESS_MAX: Duration = Duration::from_millis(250);

async fn set_cap(node: &Node, queue: &QueueRecord, cap: &str) {
    let mut attributes = Attributes::default();
    attributes
        .tagged
        .set(QueueOptions::MAX_IN_FLIGHT_PER_GROUP, Some(cap.into()));
    let change = SetAttributes {
        queue: queue.descriptor.id,
        attributes,
    };
    node.set_attributes(change).await.expect("set");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_send_that_waits_for_its_own_tenants_pause_slows_no_other_tenant() {
    let node = start(&Arc::new(SimDisk::new(1))).await;
    let jobs = queue(&node, "jobs.fifo", true).await;
    for batch in 0..140 {
        let messages = (0..100).map(|number| ordered(&format!("{batch}-{number}"), 0));
        send(&node, &jobs, messages.collect()).await;
        // The tenant stays nearly idle.
        sleep(Duration::from_secs(1)).await;
    }
    let other = TenantId::parse("111122223333").expect("twelve digits");
    let background = node.background();
    background.inform([jobs.tenant, other]);
    assert!(background.share(other).is_some());
    assert_eq!(background.step_share(other), None);
    set_cap(&node, &jobs, "6").await;

    let paused_send = async {
        sleep(Duration::from_millis(20)).await;
        let changed = read_queue(&node, &jobs.name).await;
        let started = Instant::now();
        let sent = send(&node, &changed, vec![ordered("late", 0)]).await;
        assert!(!sent[0].duplicate);
        started.elapsed()
    };
    let ((), latency) = tokio::join!(set_cap(&node, &jobs, "7"), paused_send);

    assert!(latency > LATENESS_MAX, "{latency:?}");
    assert_eq!(background.step_share(other), None, "the share was reduced");
}
