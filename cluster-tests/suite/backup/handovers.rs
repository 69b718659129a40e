//! Backups of a FIFO queue that has changed its partitions.

use std::collections::BTreeMap;

use anyhow::{Context, ensure};
use hikyaku_proto::admin as wire;
use serde_json::json;

use super::node::{Node, WAIT};
use super::port::{self, Client, Interceptor};

const QUEUE: &str = "orders.fifo";
const DEAD: &str = "dead.fifo";
const PARKED: &str = "parked.fifo";
const GROUPS: usize = 20;
const PARTITIONS: u32 = 4;

async fn send_round(node: &Node, body: &str) -> anyhow::Result<()> {
    for group in 0..GROUPS {
        let message = json!({
            "QueueUrl": QUEUE, "MessageBody": body, "MessageGroupId": group.to_string(),
            "MessageDeduplicationId": format!("{body}-{group}"),
        });
        node.call("SendMessage", message).await?;
    }
    Ok(())
}

/// The bodies of each group, joined in the order of their delivery.
async fn drain(node: &Node, queue: &str) -> anyhow::Result<Vec<String>> {
    let receive =
        json!({ "QueueUrl": queue, "MaxNumberOfMessages": 10, "AttributeNames": ["All"] });
    let mut groups = BTreeMap::<String, String>::new();
    while let Some(messages) =
        node.call("ReceiveMessage", receive.clone()).await?["Messages"].as_array()
    {
        for message in messages {
            let group = groups.entry(message["Attributes"]["MessageGroupId"].to_string());
            group
                .or_default()
                .push_str(message["Body"].as_str().context("a body")?);
            node.call(
                "DeleteMessage",
                json!({ "QueueUrl": queue, "ReceiptHandle": message["ReceiptHandle"] }),
            )
            .await?;
        }
    }
    Ok(groups.into_values().collect())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_during_handovers_keeps_the_order_of_each_group() -> anyhow::Result<()> {
    let node = Node::start(PARTITIONS).await?;
    node.run(&format!(
        "queue create {QUEUE} DeduplicationScope=messageGroup"
    ))
    .await?;
    for (body, width) in [("a", 4), ("b", 1), ("c", 3), ("d", 2)] {
        node.run(&format!("queue set {QUEUE} Hikyaku.Spread={width}"))
            .await?;
        send_round(&node, body).await?;
    }
    let shown = node.run(&format!("queue show {QUEUE}")).await?;
    ensure!(
        shown["Handovers"]
            .as_array()
            .is_some_and(|handovers| handovers.len() >= 3),
        "{shown}"
    );
    node.backup("create", &node.location()).await?;

    let restored = Node::start(PARTITIONS).await?;
    restored.backup("restore", &node.location()).await?;
    let shown = restored.run(&format!("queue show {QUEUE}")).await?;
    ensure!(
        shown["Partitions"] == 2 && shown["Handovers"].is_null(),
        "{shown}"
    );
    assert_eq!(drain(&restored, QUEUE).await?, vec!["abcd"; GROUPS]);
    Ok(())
}

/// An admin port behind which all messages become dead letters, just after one partition was copied.
struct DyingMeanwhile<'a> {
    node: &'a Node,
    /// The messages pass through these queues, and stay in the last.
    chain: &'a [&'a str],
    /// `None` once they have died.
    before_partition: Option<u32>,
}

impl Interceptor for DyingMeanwhile<'_> {
    async fn read_snapshot(
        &mut self,
        client: &mut Client,
        request: wire::ReadSnapshotRequest,
    ) -> anyhow::Result<wire::SnapshotPage> {
        if !request.only_with_outboxes
            && self
                .before_partition
                .take_if(|due| Some(*due) == request.partition)
                .is_some()
        {
            let (last, sources) = self.chain.split_last().context("a chain")?;
            WAIT.until("all messages are dead letters", async || {
                for queue in sources {
                    let receive = json!({ "QueueUrl": queue, "MaxNumberOfMessages": 10, "VisibilityTimeout": 0 });
                    self.node.call("ReceiveMessage", receive).await?;
                }
                let in_outboxes = wire::ReadSnapshotRequest {
                    only_with_outboxes: true,
                    ..request
                };
                let is_trimmed = client
                    .read_snapshot(in_outboxes)
                    .await?
                    .into_inner()
                    .data
                    .is_empty();
                Ok(is_trimmed && self.node.count(last).await? == GROUPS as u64)
            })
            .await?;
        }
        Ok(client.read_snapshot(request).await?.into_inner())
    }
}

fn dead_letters_to(queue: &str) -> String {
    let arn = hikyaku_cluster_tests::requests::queue_arn(queue);
    json!({ "deadLetterTargetArn": arn, "maxReceiveCount": 1 }).to_string()
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_dead_letter_that_moves_to_a_copied_partition_is_in_the_backup() -> anyhow::Result<()> {
    check_backup_of_dying_messages(&[QUEUE, DEAD]).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_forwarded_dead_letter_that_moves_on_is_in_the_backup() -> anyhow::Result<()> {
    check_backup_of_dying_messages(&[QUEUE, DEAD, PARKED]).await
}

async fn check_backup_of_dying_messages(chain: &[&str]) -> anyhow::Result<()> {
    let node = Node::start(2).await?;
    node.run(&format!("queue create {DEAD}")).await?;
    let attributes = json!({
        "FifoQueue": "true", "DeduplicationScope": "messageGroup", "Hikyaku.Spread": "2", "RedrivePolicy": dead_letters_to(DEAD),
    });
    node.call(
        "CreateQueue",
        json!({ "QueueName": QUEUE, "Attributes": attributes }),
    )
    .await?;
    node.run(&format!("queue set {QUEUE} Hikyaku.Spread=1"))
        .await?;
    node.run(&format!("queue create {PARKED}")).await?;
    let attributes = json!({ "RedrivePolicy": dead_letters_to(PARKED) });
    node.call(
        "SetQueueAttributes",
        json!({ "QueueUrl": DEAD, "Attributes": attributes }),
    )
    .await?;
    send_round(&node, "a").await?;
    let dying = DyingMeanwhile {
        node: &node,
        chain,
        before_partition: Some(1),
    };
    port::create(&node, &port::open(&node.location(), true)?, dying).await?;

    let restored = Node::start(2).await?;
    restored.backup("restore", &node.location()).await?;
    let last = chain.last().context("a chain")?;
    assert_eq!(drain(&restored, last).await?, vec!["a"; GROUPS]);
    Ok(())
}
