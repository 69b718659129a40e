//! Length limits while each node fails in turn.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_chaos::history::History;
use hikyaku_cluster_tests::replay;
use hikyaku_queue::{Reply, SendError};

use super::driver::{Driver, EVENTUALLY};
use crate::options::bounded;
use crate::runner::Outcome;
use crate::site::Topology;
use crate::tenants::Load;

/// Until the queues are full, and then between two faults. Three outages take less time than the clients need.
const INTERVAL: Duration = Duration::from_secs(2);

pub fn run(seed: u64) -> Outcome {
    let mut cluster = Driver::new(seed, Topology::THREE_REPLICAS);
    cluster.site.tenants.set_load(Load::Idle);
    let router = cluster.router();
    let client = cluster.client(router);
    let clients = cluster.begin_call(router, async move |_, _| {
        bounded::run(client, seed.is_multiple_of(2)).await;
    });
    for node in 1..=3 {
        cluster.run_for(INTERVAL);
        cluster.kill(node);
        cluster.run_for(INTERVAL);
        cluster.start(node);
    }
    cluster.wait("end of the clients", 3 * EVENTUALLY, |_| {
        clients.try_recv().map_err(|error| error.to_string())
    });

    let site = Arc::clone(&cluster.site);
    let outcome = cluster.finish();
    assert_eq!(replay::check(&site.applied, &History::default()), Ok(()));
    let partitions = site.applied.entries().expect("replicas agree");
    let entries = partitions.values().flat_map(|entries| entries.values());
    let replies: Vec<_> = entries
        .flat_map(|entry| &entry.outcomes)
        .map(|outcome| &outcome.reply)
        .collect();
    let is_rejected_send = |reply: &&Reply| matches!(reply, Reply::Sent(results) if matches!(results[..], [Err(SendError::QueueFull(_)), ..]));
    assert!(replies.iter().any(is_rejected_send));
    assert!(
        replies
            .iter()
            .any(|reply| matches!(reply, Reply::QueueFull { .. }))
    );
    outcome
}
