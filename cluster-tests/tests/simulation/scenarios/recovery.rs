//! Forced recovery from a metadata replica that missed the latest changes.

use std::collections::BTreeMap;
use std::time::Duration;

use hikyaku_cluster::RecoveryOrder;
use hikyaku_metadata::GroupKey;
use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};

use super::driver::{Driver, EVENTUALLY};
use super::fanouts::Fanouts;
use crate::runner::Outcome;
use crate::site::Topology;
use crate::tenants::{self, TENANT_A, TENANT_B};

/// One metadata replica is down while a tenant creates and fills queues. The other two are then lost, the cluster is
/// recovered, and a second tenant creates queues too. The router and, with five nodes, some partitions still know the
/// first tenant's queues, and deliveries from topics that the recovered partitions have forgotten. Later publishes must
/// still arrive.
pub fn from_stale_metadata(seed: u64, founders: u64) -> Outcome {
    let topology = Topology {
        founders,
        ..Topology::THREE_REPLICAS.with_small_messages()
    };
    let mut cluster = Driver::new(seed, topology);
    let (leader, mut lost) = cluster.roles(GroupKey::Metadata);
    lost.push(leader);
    lost.shuffle(&mut cluster.rng);
    let stale = lost.remove(0);
    let queues = cluster.rng.random_range(6..=12);
    let fanouts = Fanouts::create(&mut cluster);

    cluster.kill(stale);
    fanouts.publish(&mut cluster, "before");
    fanouts.drain(&mut cluster);
    create_and_send(&mut cluster, lost[0], TENANT_A, queues);
    for node in &lost {
        cluster.kill(*node);
    }
    cluster.start(stale);
    let outage = Duration::from_millis(cluster.rng.random_range(1_000..8_000));
    cluster.run_for(outage);
    cluster.site.tenants.accept_loss();

    let mut survivors = cluster.running();
    survivors.retain(|it| *it != topology.router());
    let through = *survivors.choose(&mut cluster.rng).expect("a node survives");
    let order = RecoveryOrder {
        lost: lost.into_iter().collect(),
        start_empty: false,
        plan_only: false,
    };
    cluster.call(through, async move |node, _| {
        node.recover(&order)
            .await
            .expect("the cluster is recovered");
        Some(())
    });

    create_and_send(&mut cluster, stale, TENANT_B, queues / 2);
    let mut readers = cluster.running();
    readers.shuffle(&mut cluster.rng);
    for reader in readers {
        cluster.call(reader, async move |node, tenants| {
            for queue in 0..queues {
                // A receive may fail, as the first tenant's queues are gone. It must not cross tenants.
                for tenant in [TENANT_A, TENANT_B] {
                    tenants.receive(&node, (tenant, &name(queue))).await;
                }
            }
            Some(())
        });
    }
    cluster.expect_progress(&cluster.running(), EVENTUALLY);
    fanouts.publish(&mut cluster, "after");
    fanouts.drain(&mut cluster);
    assert_eq!(fanouts.outstanding(), 0, "published messages are lost");
    cluster.start(topology.spare());
    cluster.finish()
}

fn name(queue: usize) -> String {
    format!("late-{queue}")
}

fn create_and_send(cluster: &mut Driver, through: u64, tenant: &'static str, queues: usize) {
    cluster.call(through, async move |node, tenants| {
        for name in (0..queues).map(name) {
            tenants::create(&node, (tenant, &name), BTreeMap::new()).await?;
            tenants.send(&node, (tenant, &name), 3, 0).await?;
        }
        Some(())
    });
}
