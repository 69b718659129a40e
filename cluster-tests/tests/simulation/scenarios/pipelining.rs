//! A leader fails while several batches of one outbox are in progress. A replay creates the backlog.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use hikyaku_admin_api::replays::StartReplay;
use hikyaku_chaos::history::History;
use hikyaku_chaos::recorder::TENANT;
use hikyaku_cluster_tests::replay;
use hikyaku_cluster_tests::requests::queue_url;
use hikyaku_metadata::TenantId;
use hikyaku_queue::{Operation, PartitionId, QueueId, Reply, decode_head};
use rand::RngExt;
use serde_json::json;

use super::driver::{Driver, EVENTUALLY};
use crate::replicas;
use crate::retry::retry;
use crate::runner::Outcome;
use crate::site::{PARTITIONS, Topology};
use crate::tenants::Load;

/// A batch is at most a quarter of a peer message, so a backlog takes over 25 batches.
const TOPOLOGY: Topology = Topology {
    message_bytes: Some(512 << 10),
    entry_bytes: 512 << 10,
    purge_budget_bytes: 64 << 20,
    ..Topology::THREE_REPLICAS
};
const NODES: [u64; 3] = [1, 2, 3];

const MESSAGES: u32 = 320;
const BODY_BYTES: usize = 10 << 10;
const FLUSH_MS: u64 = 100;

/// Longer than any process counts a tenant as steady. Beside such a tenant, the relay starts with one batch at a time.
const IDLE_TIME: Duration = Duration::from_secs(22);

#[derive(Clone, Copy)]
enum Fault {
    Crash,
    Isolation,
}

/// A FIFO queue with one partition.
struct Queue {
    url: String,
    id: QueueId,
    partition: PartitionId,
}

/// The messages that the relay has inserted into a queue.
#[derive(Debug, Default)]
struct Inserted {
    all: u32,
    /// Those whose batch named a predecessor.
    pipelined: u32,
}

/// The destination's leader fails during one backlog, and the source's leader during another. Seeds alternate the faults.
pub fn leaders_fail(seed: u64) -> Outcome {
    let mut cluster = Driver::new(seed, TOPOLOGY);
    cluster.site.tenants.set_load(Load::Idle);
    cluster.run_for(IDLE_TIME);
    let mut faults = [Fault::Crash, Fault::Isolation];
    faults.rotate_left(seed as usize % 2);

    for (round, fault) in faults.into_iter().enumerate() {
        let source = create_queue(&mut cluster, &format!("source-{round}.fifo"));
        fill(&mut cluster, &source);
        let destination = create_destination(&mut cluster, round, &source);
        set_flush_time(&cluster, Duration::from_millis(FLUSH_MS));
        replay_until_pipelined(&mut cluster, &source, &destination);

        let partition = [destination.partition, source.partition][round];
        let victim = cluster.wait("leader", EVENTUALLY, |cluster| leader(cluster, partition));
        match fault {
            Fault::Crash => cluster.kill(victim),
            Fault::Isolation => set_isolated(&cluster, victim, true),
        }
        cluster.wait("delivery of the backlog", EVENTUALLY, |cluster| {
            let counts = inserted(cluster, &destination);
            (counts.all >= MESSAGES)
                .then_some(())
                .ok_or(format!("{counts:?}"))
        });
        set_flush_time(&cluster, Duration::ZERO);
        match fault {
            Fault::Crash => cluster.start(victim),
            Fault::Isolation => set_isolated(&cluster, victim, false),
        }
        // Unlike `expect_replicated`, this leaves the other tenants idle.
        cluster.wait("full replication", EVENTUALLY, |cluster| {
            replicas::missing(&NODES.map(|node| cluster.machine(node)), &cluster.site)
        });
        assert_eq!(
            drain(&mut cluster, &destination),
            Vec::from_iter(0..MESSAGES)
        );
        assert_eq!(inserted(&cluster, &destination).all, MESSAGES);
    }

    let site = Arc::clone(&cluster.site);
    let outcome = cluster.finish();
    assert_eq!(replay::check(&site.applied, &History::default()), Ok(()));
    outcome
}

fn create_queue(cluster: &mut Driver, name: &str) -> Queue {
    let attributes =
        json!({ "FifoQueue": "true", "VisibilityTimeout": "5", "Hikyaku.HistorySeconds": "3600" });
    let request = json!({ "QueueName": name, "Attributes": attributes });
    cluster.through_router(async move |mut client| {
        retry("creation", async || {
            client.call("CreateQueue", &request).await
        })
        .await;
    });
    let tenant = TenantId::parse(TENANT).expect("twelve digits");
    let router = cluster.node(cluster.router());
    let record = router.catalogue().find(tenant, name);
    let record = record.expect("the router knows the queue");
    Queue {
        url: queue_url(name),
        id: record.descriptor.id,
        partition: record.descriptor.spread[0],
    }
}

/// Creates queues until one has another leader than the source.
fn create_destination(cluster: &mut Driver, round: usize, source: &Queue) -> Queue {
    let partition = cluster.wait("second leader", EVENTUALLY, |cluster| {
        let source_leader = leader(cluster, source.partition)?;
        (0..PARTITIONS)
            .map(PartitionId)
            .find(|other| leader(cluster, *other).is_ok_and(|node| node != source_leader))
            .ok_or(format!("only {source_leader} leads"))
    });
    (0..4 * PARTITIONS)
        .map(|number| create_queue(cluster, &format!("copies-{round}-{number}.fifo")))
        .find(|queue| queue.partition == partition)
        .expect("a new queue gets the partition with the fewest")
}

/// Sends numbered messages to one group.
fn fill(cluster: &mut Driver, queue: &Queue) {
    let url = queue.url.clone();
    cluster.through_router(async move |mut client| {
        let entry = |number: u32| {
            let id = number.to_string();
            let body = format!("{number} {}", "x".repeat(BODY_BYTES));
            json!({ "Id": id, "MessageBody": body, "MessageGroupId": "g", "MessageDeduplicationId": id })
        };
        for first in (0..MESSAGES).step_by(10) {
            let entries: Vec<_> = (first..first + 10).map(entry).collect();
            let request = json!({ "QueueUrl": url, "Entries": entries });
            retry("send", async || {
                let response = client.call("SendMessageBatch", &request).await?;
                anyhow::ensure!(response["Failed"][0].is_null(), "{response}");
                anyhow::Ok(())
            })
            .await;
        }
    });
}

/// Starts a replay, and runs until shortly after the destination has accepted a pipelined batch.
fn replay_until_pipelined(cluster: &mut Driver, source: &Queue, destination: &Queue) {
    let request = StartReplay {
        queue_url: source.url.clone(),
        destination_queue_url: Some(destination.url.clone()),
        ..StartReplay::default()
    };
    let operator = cluster.site.operator.clone();
    // The backlog may begin to move before the response arrives, so the fault can also lose that response.
    cluster.machine(cluster.router()).submit(Box::new(move |_| {
        Box::pin(async move {
            if let Err(error) = operator.call(&request).await {
                println!("the replay may not have started: {error:#}");
            }
        })
    }));
    cluster.wait("pipelined batch", EVENTUALLY, |cluster| {
        let counts = inserted(cluster, destination);
        (counts.pipelined > 0)
            .then_some(())
            .ok_or(format!("{counts:?}"))
    });
    let offset = Duration::from_millis(cluster.rng.random_range(0..FLUSH_MS));
    cluster.run_for(offset);
    let counts = inserted(cluster, destination);
    assert!(counts.all < MESSAGES, "the backlog is over: {counts:?}");
}

/// Consumes all messages, and returns their numbers in the order of their first receives.
fn drain(cluster: &mut Driver, queue: &Queue) -> Vec<u32> {
    let url = queue.url.clone();
    cluster.through_router(async move |mut client| {
        let mut sequences = BTreeSet::new();
        let mut numbers: Vec<u32> = Vec::new();
        loop {
            let messages = retry("receive", async || client.receive(&url, 10).await).await;
            if messages.is_empty() && client.is_empty(&url).await {
                return numbers;
            }
            for message in &messages {
                let sequence = message.attribute("SequenceNumber").expect("a FIFO queue");
                if sequences.insert(sequence.to_owned()) {
                    let (number, _) = message.body.split_once(' ').expect("a numbered body");
                    numbers.push(number.parse().expect("a number"));
                }
            }
            client.delete(&url, &messages).await;
        }
    })
}

fn inserted(cluster: &Driver, queue: &Queue) -> Inserted {
    let partitions = cluster.site.applied.entries().expect("the replicas agree");
    let mut counts = Inserted::default();
    for entry in partitions[&queue.partition].values() {
        let (_, commands) = decode_head(&entry.head).expect("the entry was applied");
        for (command, outcome) in commands.iter().zip(&entry.outcomes) {
            if command.queue == queue.id
                && let Operation::Deliver(deliver) = &command.operation
                && let Reply::Delivered { inserted } = outcome.reply
            {
                counts.all += inserted;
                if deliver.after.is_some() {
                    counts.pipelined += inserted;
                }
            }
        }
    }
    counts
}

/// All nodes must be running.
fn leader(cluster: &Driver, partition: PartitionId) -> Result<u64, String> {
    let leads = |node: &u64| {
        let replica = cluster.node(*node).router().partition(partition);
        replica.is_some_and(|replica| replica.leadership().serving)
    };
    let found = NODES.into_iter().find(leads);
    found.ok_or(format!("no node leads {partition:?}"))
}

fn set_flush_time(cluster: &Driver, flush_time: Duration) {
    for node in NODES {
        cluster.machine(node).disk().set_flush_time(flush_time);
    }
}

/// Stalls all peer connections of a node, or lets their data arrive late.
fn set_isolated(cluster: &Driver, node: u64, is_isolated: bool) {
    cluster.note(&format!("{node} is isolated: {is_isolated}"));
    for other in cluster.running().into_iter().filter(|other| *other != node) {
        cluster.site.links.set_blocked(node, other, is_isolated);
        cluster.site.links.set_blocked(other, node, is_isolated);
    }
}
