//! A partition's state and the catalogue are each several times the largest message between nodes.

use std::time::Duration;

use hikyaku_metadata::GroupKey;
use hikyaku_raft::Machine as _;

use super::driver::{Driver, EVENTUALLY};
use super::histories::{Histories, lead_all};
use crate::events::outage::PendingTicks;
use crate::runner::Outcome;
use crate::site::{SMALL_MESSAGE_BYTES, Topology};
use crate::tenants::{self, Queue, TENANT_A, TENANT_B};

const BACKLOG: Queue<'static> = (TENANT_A, "backlog.fifo");
const LARGE_BYTES: usize = 2 * SMALL_MESSAGE_BYTES;

/// A new node replaces a member after the logs were purged, and a router starts without a catalogue. The new node then
/// fires schedules and replays messages from before the purge. The last ticks become due as the metadata leader fails.
pub fn node_and_router_join(seed: u64) -> Outcome {
    let topology = Topology::THREE_REPLICAS.with_small_messages();
    let mut cluster = Driver::new(seed, topology);
    let group = cluster.random_group();
    let (leaver, stayers) = cluster.roles(group);
    let histories = Histories::write(&mut cluster, leaver);
    let ticks = cluster.with_client(leaver, async move |client| {
        PendingTicks::hourly(client, 3).await
    });
    cluster.kill(topology.router());
    cluster.call(leaver, async |node, _| {
        for queue in 0..20 {
            let tags = (0..25).map(|tag| (format!("{tag:0128}"), "v".repeat(256)));
            tenants::create(
                &node,
                (TENANT_B, &format!("tagged-{queue}")),
                tags.collect(),
            )
            .await?;
        }
        Some(())
    });
    cluster.fill(leaver, BACKLOG, (80, 10), 400);
    cluster.wait("purge of every log", EVENTUALLY, |it| {
        match (1..=topology.founders).find(|node| !it.machine(*node).has_purged_every_group()) {
            Some(node) => Err(format!(
                "node {node} could send a whole log instead of a snapshot"
            )),
            None => Ok(()),
        }
    });

    cluster.start(topology.spare());
    cluster.start(topology.router());
    cluster.site.leaver.get_or_init(|| leaver);
    cluster.expect_progress(&stayers, Duration::from_secs(5));
    cluster.expect_replicated(EVENTUALLY);
    if cluster.running().contains(&leaver) {
        cluster.kill(leaver);
    }

    let partitions = cluster.node(topology.spare()).partitions().into_iter();
    let state_bytes = partitions
        .map(|it| it.group().with_machine(|it| it.encode().len()))
        .max();
    let queues = cluster.node(topology.router()).catalogue().all();
    let catalogue_bytes: usize = queues.iter().map(|it| it.encode().len()).sum();
    cluster.note(&format!(
        "bytes of state: {state_bytes:?}, of the catalogue: {catalogue_bytes}"
    ));
    assert!(
        state_bytes > Some(LARGE_BYTES),
        "the new node has a large state"
    );
    assert!(
        catalogue_bytes > LARGE_BYTES,
        "the router has a large catalogue"
    );
    lead_all(&mut cluster, topology.spare());
    let ticks = expect_next(&mut cluster, ticks);
    histories.replay(&mut cluster, topology.spare());
    cluster.drain(topology.router(), BACKLOG);

    let (metadata_leader, _) = cluster.roles(GroupKey::Metadata);
    cluster.kill(metadata_leader);
    expect_next(&mut cluster, ticks);
    cluster.start(metadata_leader);
    cluster.finish()
}

fn expect_next(cluster: &mut Driver, ticks: PendingTicks) -> PendingTicks {
    cluster.through_router(async move |client| ticks.expect_next(client).await)
}
