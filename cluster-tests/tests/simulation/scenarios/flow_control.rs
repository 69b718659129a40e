//! Caps and rates with waiting consumers, and across the loss of a leader.

use std::time::Duration;

use futures_util::future::{join, join_all};
use hikyaku_metadata::GroupKey;
use hikyaku_queue::{Operation, QueueId, decode_head};
use serde_json::json;
use tokio::time::sleep;

use super::driver::{Driver, EVENTUALLY};
use crate::options::client::Client;
use crate::options::limited::{LimitedQueue, Limits, numbered};
use crate::options::limited_partitions;
use crate::runner::Outcome;
use crate::site::Topology;
use crate::tenants::Load;

const POLLS: usize = 50;
const PER_SECOND: u32 = 100;

/// The initial burst is over after the first, and the rate is measured for the second.
const BURST: Duration = Duration::from_secs(1);
const MEASURED: Duration = Duration::from_secs(5);

/// The accuracy of log time when all clocks agree.
const TOLERANCE: Duration = Duration::from_millis(250);

/// From the start of a delete to the next delivery: two commits and their round trips, and far less than a poll waits.
const HANDOVER: Duration = Duration::from_millis(400);

pub fn run(seed: u64) -> Outcome {
    let mut cluster = Driver::new(seed, Topology::THREE_REPLICAS);
    cluster.site.tenants.set_load(Load::Idle);
    let router = cluster.router();
    let gateways = [router, 1].into_iter().cycle().take(POLLS);
    let mut clients: Vec<Client> = gateways.map(|number| cluster.client(number)).collect();
    cluster.call(router, async move |_, _| {
        polls_get_the_rate(&mut clients).await;
        polls_take_turns_under_a_cap(&mut clients).await;
        join_all(
            [false, true]
                .map(|is_fifo| limited_partitions::run(clients[0].clone(), is_fifo, TOLERANCE)),
        )
        .await;
        Some(())
    });
    limits_outlast_a_leader(&mut cluster);
    cluster.finish()
}

async fn polls_get_the_rate(clients: &mut [Client]) {
    let limits = Limits {
        per_second: Some(PER_SECOND),
        ..Limits::default()
    };
    let sender = &mut clients[0];
    let queue = LimitedQueue::create(sender, "rate", limits, Limits::default(), TOLERANCE).await;
    let expected = (PER_SECOND * MEASURED).as_secs() as usize;
    queue
        .send(sender, &numbered(0..expected + 3 * PER_SECOND as usize, 3))
        .await;
    let period = sender.now() + BURST..sender.now() + BURST + MEASURED;
    join_all(clients.iter_mut().map(async |client| {
        while client.now() < period.end {
            queue.consume(client, 10, Duration::ZERO).await;
        }
    }))
    .await;
    let delivered = queue.delivered_in(&period);
    assert!(
        delivered.abs_diff(expected) <= expected / 50,
        "{delivered} deliveries instead of {expected}"
    );
}

/// The queue's ledger rejects a second holder.
async fn polls_take_turns_under_a_cap(clients: &mut [Client]) {
    const MESSAGES: usize = 10;
    const HOLD: Duration = Duration::from_millis(50);
    let limits = Limits {
        in_flight: Some(1),
        ..Limits::default()
    };
    let mut sender = clients[0].clone();
    let queue =
        LimitedQueue::create(&mut sender, "cap", Limits::default(), limits, TOLERANCE).await;
    let end = sender.now() + HANDOVER + (HOLD + HANDOVER) * MESSAGES as u32;
    let consumers = join_all(clients.iter_mut().map(async |client| {
        while queue.consumed() < MESSAGES && client.now() < end {
            queue.consume(client, 10, HOLD).await;
        }
    }));
    // The messages arrive while the polls wait.
    let producer = async {
        sleep(HANDOVER).await;
        queue.send(&mut sender, &numbered(0..MESSAGES, 1)).await;
    };
    join(consumers, producer).await;
    assert_eq!(queue.delivered_in(&(Duration::ZERO..end)), MESSAGES);
}

/// Group `g0` is at its cap and `g1` has used its tokens. The next leader holds both, and serves a third.
fn limits_outlast_a_leader(cluster: &mut Driver) {
    let router = cluster.router();
    let mut client = cluster.client(router);
    let (url, in_flight, descriptor) = cluster.call(router, async move |node, _| {
        let attributes = json!({
            "Hikyaku.MaxInFlightPerGroup": "1",
            "Hikyaku.RatePerGroup": "1/3600:2",
            "Hikyaku.DeduplicationSeconds": "3600",
            "VisibilityTimeout": "3600",
        });
        let url = client.create_queue("held", attributes).await;
        client.send_deduplicated(&url, &numbered(0..6, 2)).await;
        let in_flight = client.long_poll(&url, 1).await.ok()?;
        for body in ["1", "3"] {
            assert_eq!(consume(&mut client, &url).await?, [body]);
        }
        let record = node
            .catalogue()
            .all()
            .into_iter()
            .find(|record| record.name == "held")?;
        Some((url, in_flight, record.descriptor.clone()))
    });

    let (leader, _) = cluster.roles(GroupKey::Partition(descriptor.spread[0]));
    cluster.kill(leader);
    cluster.expect_progress(&[router], EVENTUALLY);
    let before = logged_receives(cluster, descriptor.id);
    let mut client = cluster.client(router);
    let url = cluster.call(router, async move |_, _| {
        assert_eq!(consume(&mut client, &url).await?, [""; 0]);
        Some(url)
    });
    assert_eq!(
        logged_receives(cluster, descriptor.id),
        before,
        "a held poll wrote an entry"
    );

    let mut client = cluster.client(router);
    cluster.call(router, async move |_, _| {
        // Each goes to a new group, but 5 is a duplicate.
        client.send_deduplicated(&url, &numbered(5..7, 10)).await;
        assert_eq!(consume(&mut client, &url).await?, ["6"]);
        client.delete(&url, &in_flight).await;
        assert_eq!(consume(&mut client, &url).await?, ["2"]);
        Some(())
    });
    cluster.start(leader);
}

/// Makes one long poll, deletes its messages, and returns their bodies.
async fn consume(client: &mut Client, url: &str) -> Option<Vec<String>> {
    let messages = client.long_poll(url, 10).await.ok()?;
    client.delete(url, &messages).await;
    Some(messages.into_iter().map(|message| message.body).collect())
}

fn logged_receives(cluster: &Driver, queue: QueueId) -> usize {
    let partitions = cluster.site.applied.entries().expect("replicas agree");
    let entries = partitions.values().flat_map(|entries| entries.values());
    let commands = entries.flat_map(|entry| decode_head(&entry.head).expect("it was applied").1);
    commands
        .filter(|command| {
            command.queue == queue && matches!(command.operation, Operation::Receive { .. })
        })
        .count()
}
