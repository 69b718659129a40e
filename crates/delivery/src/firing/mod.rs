//! Fires the ticks of schedules and scheduled rules in the partitions that this node leads.
//!
//! One log entry stores a tick's copies and advances its timer, if the timer is still as it was read. So any step may be
//! repeated or interrupted, and a former leader does no harm. No task runs while no tick is due.

mod batch;
pub(crate) mod counters;
mod pacer;
mod rule_timers;
mod runner;
mod tick;

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::DueSource;
use hikyaku_cluster::Node;
use tokio::sync::Semaphore;
use tokio::task::{AbortHandle, JoinSet};

use crate::Delivery;
use pacer::Pacer;
pub use runner::FIRING_STATUS;
use runner::Runner;

/// The most batches in memory for one partition, and for one tenant there. A stalled partition so delays no other, and a
/// tenant with many groups no other tenant.
const PARTITION_BATCHES: usize = 16;
const TENANT_BATCHES: usize = 2;

/// Runs until it is dropped.
pub(crate) async fn run(node: Arc<Node>, delivery: Arc<Delivery>) {
    tokio::join!(
        rule_timers::maintain(&delivery),
        supervise(&node, &delivery)
    );
}

/// Runs a task for each source and partition with due ticks.
async fn supervise(node: &Arc<Node>, delivery: &Arc<Delivery>) {
    let mut tasks = JoinSet::new();
    let mut running = BTreeMap::<_, AbortHandle>::new();
    let mut slots = BTreeMap::<_, Arc<Semaphore>>::new();
    let mut pacers = BTreeMap::<_, Arc<Pacer>>::new();
    loop {
        let due = delivery.wait_for_ticks().await;
        while tasks.try_join_next().is_some() {}
        running.retain(|_, task| !task.is_finished());
        slots.retain(|_, slots| Arc::strong_count(slots) > 1);
        pacers.retain(|_, pacer| Arc::strong_count(pacer) > 1);
        for DueSource {
            partition, source, ..
        } in due
        {
            let mut slots_of = |tenant, count| {
                let entry = slots.entry((partition, tenant));
                Arc::clone(entry.or_insert_with(|| Arc::new(Semaphore::new(count))))
            };
            running
                .entry((partition, source.descriptor.id))
                .or_insert_with(|| {
                    let runner = Runner {
                        node: Arc::clone(node),
                        delivery: Arc::clone(delivery),
                        partition,
                        source: source.descriptor.id,
                        pacer: Arc::clone(pacers.entry(source.tenant).or_default()),
                        tenant_slots: slots_of(Some(source.tenant), TENANT_BATCHES),
                        partition_slots: slots_of(None, PARTITION_BATCHES),
                    };
                    tasks.spawn(runner.run())
                });
        }
    }
}
