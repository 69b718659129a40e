//! Delivery from topics to queues on other partitions, while the source or a target fails.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use hikyaku_cluster_tests::assertions::assert_kept;
use hikyaku_cluster_tests::replay;
use hikyaku_metadata::GroupKey;
use hikyaku_queue::{Outboxes, PartitionId};
use rand::RngExt;

use super::driver::Driver;
use super::fanouts::Fanouts;
use crate::runner::Outcome;
use crate::site::PARTITIONS;
use crate::site::Topology;
use crate::tenants::Load;

/// Longer than a partition remembers requests, deduplication ids and idle queues.
const FROZEN: Duration = Duration::from_hours(1);

/// Enough for the requests of a former leader to arrive.
const AFTER_THAW: Duration = Duration::from_secs(2);

/// About how long a delivery takes.
const DELIVERY_MS: u64 = 15;

/// The longest wait for the next publish.
const PUBLISH_MS: u64 = 1_000;

/// A leader is frozen while it delivers. Its successor delivers everything, and it wakes an hour later.
pub fn source_leader_is_frozen(seed: u64) -> Outcome {
    let mut cluster = Driver::new(seed, Topology::THREE_REPLICAS.with_small_messages());
    let fanouts = Fanouts::create(&mut cluster);
    let source = PartitionId(cluster.rng.random_range(0..PARTITIONS));
    let (leader, _) = cluster.roles(GroupKey::Partition(source));

    let publishing = fanouts.begin_publishing(&mut cluster, "before");
    run_until_published(&mut cluster, leader, source);
    let offset = Duration::from_millis(cluster.rng.random_range(0..DELIVERY_MS));
    cluster.run_for(offset);
    cluster.set_frozen(leader, true);
    fanouts.await_publishing(&mut cluster, publishing);
    fanouts.drain(&mut cluster);

    cluster.sleep(FROZEN);
    fanouts.recorder.sleep(FROZEN);
    cluster.set_frozen(leader, false);
    fanouts.publish(&mut cluster, "after");
    cluster.run_for(AFTER_THAW);
    fanouts.drain(&mut cluster);
    finish(cluster, &fanouts)
}

/// A partition with one replica is down. The other subscribers get all messages meanwhile, and its own get them later.
pub fn target_is_down(seed: u64) -> Outcome {
    let topology = Topology {
        replication: 1,
        ..Topology::THREE_REPLICAS.with_small_messages()
    };
    let mut cluster = Driver::new(seed, topology);
    cluster.site.tenants.set_load(Load::Idle);
    let all = Fanouts::create(&mut cluster);
    let (metadata_leader, _) = cluster.roles(GroupKey::Metadata);
    let partitions = (0..PARTITIONS).map(PartitionId);
    let leaders: Vec<_> = partitions
        .map(|it| (it, cluster.roles(GroupKey::Partition(it)).0))
        .collect();
    let candidates: Vec<u64> = leaders
        .iter()
        .map(|it| it.1)
        .filter(|it| *it != metadata_leader)
        .collect();
    let victim = candidates[cluster.rng.random_range(0..candidates.len())];
    let down: BTreeSet<_> = leaders
        .iter()
        .filter(|it| it.1 == victim)
        .map(|it| it.0)
        .collect();
    let available = all.without(&cluster, &down);

    cluster.kill(victim);
    available.publish(&mut cluster, "meanwhile");
    available.drain(&mut cluster);
    assert_kept(&all.recorder.history());
    assert!(all.outstanding() > 0, "no subscriber was down");

    cluster.start(victim);
    all.drain(&mut cluster);
    finish(cluster, &all)
}

/// Runs until the leader of a partition has applied another publish.
fn run_until_published(cluster: &mut Driver, leader: u64, partition: PartitionId) {
    let mut handles = cluster.node(leader).partitions().into_iter();
    let handle = handles
        .find(|it| it.partition() == partition)
        .expect("the leader has a replica");
    let before = handle.with_outboxes(Outboxes::last_number);
    let is_published = (0..PUBLISH_MS).any(|_| {
        cluster.run_for(Duration::from_millis(1));
        handle.with_outboxes(Outboxes::last_number) > before
    });
    assert!(is_published, "nothing is published to {partition:?}");
}

/// The final checks of every scenario, and those of the history and the logs.
fn finish(cluster: Driver, fanouts: &Fanouts) -> Outcome {
    let history = fanouts.recorder.history().clone();
    assert_kept(&history);
    let site = Arc::clone(&cluster.site);
    let outcome = cluster.finish();
    assert_eq!(replay::check(&site.applied, &history), Ok(()));
    outcome
}
