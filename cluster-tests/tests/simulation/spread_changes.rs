//! Moves, widens and narrows the clients' queues, topics and buses at random, as the metadata leader does by their load.
//!
//! The product's own planner waits for a settled cluster, so it would hardly ever act during the faults.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use hikyaku_cluster::Node;
use hikyaku_metadata::{ClusterState, Feature, Mobility, Respread, TenantId};
use hikyaku_queue::{PartitionId, QueueId};
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};

use super::tenants::{Load, Tenants};

const INTERVAL: Duration = Duration::from_millis(700);

/// Whether a run has such changes, and how many have taken effect.
#[derive(Default)]
pub struct SpreadChanges {
    pub is_enabled: bool,
    count: AtomicU64,
}

impl SpreadChanges {
    pub fn count(&self) -> u64 {
        self.count.load(Ordering::Relaxed)
    }
}

/// Makes changes while the node leads the metadata, until the cluster is left to heal; never ends.
pub async fn run(node: &Node, changes: &SpreadChanges, tenants: &Tenants) {
    if !changes.is_enabled {
        return std::future::pending().await;
    }
    let mut rng = StdRng::seed_from_u64(node.entropy().draw_nonzero_u64());
    loop {
        tokio::time::sleep(INTERVAL).await;
        if tenants.load() == Load::ReceiveOnly || node.control().leads().is_none() {
            continue;
        }
        let change = node
            .control()
            .with_metadata(|metadata| draw(metadata, &mut rng));
        let Some(change) = change.flatten() else {
            continue;
        };
        let queue = change.queue;
        let version = change.version;
        let is_applied = node.control().execute(change).await.is_ok();
        let record = node.catalogue().get(queue);
        if is_applied && record.is_some_and(|record| record.descriptor.version > version) {
            changes.count.fetch_add(1, Ordering::Relaxed);
        }
    }
}

fn draw(state: &ClusterState, rng: &mut StdRng) -> Option<Respread> {
    if !state.formats().supports(Feature::LoadPlacement) {
        return None;
    }
    // The checks of the other tenants' queues look at one partition.
    let records = state.queues_from(QueueId(0));
    let records = records.filter(|record| {
        let is_supported = !record.is_fifo() || state.formats().supports(Feature::FifoHandover);
        is_supported && record.tenant == TenantId::DEFAULT && record.mobility() != Mobility::Fixed
    });
    let record = *Vec::from_iter(records).choose(rng)?;
    let current = &record.descriptor.spread;
    let mut spread = match record.mobility() {
        Mobility::Fixed | Mobility::OnlyWidens => current.clone(),
        Mobility::KeepsHome => current[..1].to_vec(),
        Mobility::Free => Vec::new(),
    };
    let mut others = Vec::from_iter((0..state.cluster()?.partitions).map(PartitionId));
    others.retain(|partition| !spread.contains(partition));
    others.shuffle(rng);
    let width = spread.len().max(rng.random_range(1..=3));
    spread.extend(others);
    spread.truncate(width);
    Some(Respread {
        queue: record.descriptor.id,
        version: record.descriptor.version,
        spread,
    })
}
