//! Publishes that still wait for a queue when it is deleted during a backup.

use hikyaku_backup::Repository;
use hikyaku_cluster_tests::requests::{allow_everybody, queue_arn, subscription};
use hikyaku_proto::admin as wire;
use serde_json::json;

use super::node::{Node, WAIT, bodies};
use super::port::{self, Client, Interceptor};

/// When the backlog of the deleted queue reaches the dead-letter queue.
#[derive(Clone, Copy, PartialEq)]
enum Arrival {
    BeforeItsCopy,
    AfterItsCopy,
    /// The backup keeps seeing the outbox as it first was, as if the relay had stalled.
    Never,
}

/// The admin port of a node. Once a backup has read the outboxes, it deletes the subscribed queue between two requests.
struct Deleting<'a> {
    node: &'a Node,
    arrival: Arrival,
    first_outboxes: Option<wire::SnapshotPage>,
    is_deleted: bool,
}

impl Interceptor for Deleting<'_> {
    async fn read_snapshot(
        &mut self,
        client: &mut Client,
        request: wire::ReadSnapshotRequest,
    ) -> anyhow::Result<wire::SnapshotPage> {
        if let Some(first) = &self.first_outboxes {
            if request.only_with_outboxes && self.arrival == Arrival::Never {
                return Ok(first.clone());
            }
            let is_due = self.arrival == Arrival::BeforeItsCopy || request.partition.is_none();
            if is_due && !std::mem::replace(&mut self.is_deleted, true) {
                delete_subscriber(self.node).await.expect("deleted");
            }
        }
        let page = client.read_snapshot(request).await.expect("responds");
        let page = page.into_inner();
        if request.only_with_outboxes {
            self.first_outboxes.get_or_insert_with(|| page.clone());
        }
        Ok(page)
    }
}

async fn delete_subscriber(node: &Node) -> anyhow::Result<()> {
    node.run_all(&[
        "queue delete inbox.fifo --yes",
        "tenant limits default --stored-bytes unlimited",
    ])
    .await?;
    WAIT.until("the dead letters", async || {
        Ok(node.count("dead.fifo").await? == 3)
    })
    .await
}

/// Leaves three publishes of another tenant waiting for `inbox.fifo`, whose own tenant is full.
async fn build_backlog(node: &Node) -> anyhow::Result<()> {
    let [send, subscribe] = ["sqs:SendMessage", "sns:Subscribe"].map(allow_everybody);
    node.run_all(&[
        &format!("queue create inbox.fifo Policy={send}"),
        &format!("queue create dead.fifo Policy={send}"),
        "queue create filler",
        &format!("send filler {}", "x".repeat(1_000)),
        "tenant create acme --id 111111111111",
        &format!("topic create news.fifo Policy={subscribe} --tenant acme"),
        "tenant limits default --stored-bytes 1000",
    ])
    .await?;
    let redrive = json!({ "deadLetterTargetArn": queue_arn("dead.fifo") }).to_string();
    let topic = "arn:aws:sns:us-east-1:111111111111:news.fifo";
    let subscribe = subscription(topic, &queue_arn("inbox.fifo")).with_attributes(&[
        ("RawMessageDelivery", "true"),
        ("RedrivePolicy", redrive.as_str()),
    ]);
    node.server.connect().await?.query(subscribe).await?;
    let send = json!({ "QueueUrl": "http://localhost/000000000000/filler", "MessageBody": "text" });
    WAIT.until("the limit", async || {
        Ok(node.call("SendMessage", send.clone()).await.is_err())
    })
    .await?;
    for body in ["a", "b", "c"] {
        node.run(&format!(
            "publish news.fifo {body} --group g --deduplication-id {body} --tenant acme"
        ))
        .await?;
    }
    Ok(())
}

async fn back_up_and_restore(arrival: Arrival) -> anyhow::Result<()> {
    let (node, target) = tokio::try_join!(Node::start(1), Node::start(2))?;
    build_backlog(&node).await?;
    let deleting = |node| Deleting {
        node,
        arrival,
        first_outboxes: None,
        is_deleted: false,
    };
    let repository = Repository::in_memory();
    let created = port::create(&node, &repository, deleting(&node)).await?;
    assert_eq!(
        created.warnings.len(),
        usize::from(arrival == Arrival::Never)
    );
    port::restore(&target, &repository, &created.backup, deleting(&target)).await?;
    assert_eq!(
        bodies(&target.messages("dead.fifo").await?),
        ["a", "b", "c"]
    );
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn the_backlog_of_a_deleted_queue_is_restored_as_dead_letters_once_and_in_order()
-> anyhow::Result<()> {
    tokio::try_join!(
        back_up_and_restore(Arrival::BeforeItsCopy),
        back_up_and_restore(Arrival::AfterItsCopy),
        back_up_and_restore(Arrival::Never),
    )?;
    Ok(())
}
