//! Requests to a router that has found its cluster, but has not received the catalogue yet.

use std::time::Duration;

use futures_util::future::join3;
use hikyaku_proto::admin as wire;

use super::driver::{Driver, EVENTUALLY};
use crate::admin_port;
use crate::runner::Outcome;
use crate::site::{PARTITIONS, Topology, host};

const LAST_PARTITION: u32 = PARTITIONS - 1;

/// Each kind of read that a backup makes arrives before the catalogue. All have to succeed, and report every partition.
pub fn a_backup_reads_through_a_new_router(seed: u64) -> Outcome {
    let topology = Topology::THREE_REPLICAS;
    let mut cluster = Driver::before_bootstrap(seed, topology);
    cluster.expect_replicated(EVENTUALLY);
    let (router, links) = (cluster.router(), cluster.site.links.clone());
    let set_blocked = move |is_blocked| {
        for founder in 1..=topology.founders {
            links.set_blocked(router, founder, is_blocked);
        }
    };

    // The router asks for the catalogue as it starts, and a round trip takes longer than one of these steps.
    cluster.machine(router).admit();
    for _ in 0..EVENTUALLY.as_millis() {
        if cluster.machine(router).node().is_some() {
            break;
        }
        cluster.run_for(Duration::from_millis(1));
    }
    set_blocked(true);

    let router_node = cluster.node(router);
    let (catalogue, partition, bodies) = cluster.call(1, async move |_, _| {
        let client = admin_port::client(host(router));
        let read_snapshot = |partition: Option<u32>| {
            let mut client = client.clone();
            let request = wire::ReadSnapshotRequest {
                partition,
                ..Default::default()
            };
            async move { client.read_snapshot(request).await }
        };
        // A read of no bodies needs no leader. It is last on the connection, so its response shows that all have arrived.
        let read_bodies = async {
            let mut client = client.clone();
            let request = wire::ReadBodiesRequest {
                partition: LAST_PARTITION,
                ..Default::default()
            };
            let response = client.read_bodies(request).await;
            assert!(
                router_node.catalogue().cluster().is_none(),
                "the catalogue arrived before the requests"
            );
            set_blocked(false);
            response
        };
        let reads = join3(
            read_snapshot(None),
            read_snapshot(Some(LAST_PARTITION)),
            read_bodies,
        );
        Some(reads.await)
    });

    let catalogue = catalogue.expect("the catalogue is read").into_inner();
    assert_eq!(catalogue.partitions, PARTITIONS);
    let partition = partition.expect("the partition is read").into_inner();
    assert_eq!(partition.partitions, PARTITIONS);
    bodies.expect("the bodies are read");
    Outcome::Checked {
        digest: catalogue.version,
    }
}
