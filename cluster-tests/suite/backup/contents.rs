//! Fills a cluster with some of everything that a backup holds.

use anyhow::ensure;
use hikyaku_cluster_tests::operator::limit_storage_to_messages;
use hikyaku_cluster_tests::requests::{allow_everybody, queue_arn, subscription};
use serde_json::json;

use super::node::{Node, WAIT, text};

/// The queues whose messages do not change with time.
pub const LASTING: [&str; 4] = ["work", "dead", "orders.fifo", "own --tenant acme"];

/// The publishes that wait in an outbox for the queue `subscriber`.
pub const UNDELIVERED: [&str; 2] = ["first", "second"];

pub async fn fill(node: &Node) -> anyhow::Result<()> {
    node.run_all(&[
        "plan set pro --queues 100 --weight 4",
        "tenant create acme --plan pro --label customer=c1 --stored-bytes 1000000",
        "key create acme --send own* --expires 2100-01-01",
        "token create invoices --role billing",
        "queue create own --tenant acme",
        "send own private --tenant acme",
    ])
    .await?;
    fill_dead_letters(node).await?;
    node.fill("orders.fifo", 9, 10).await?;
    receive(node, "orders.fifo").await?;
    node.run_all(&[
        "queue pause orders.fifo --group g1",
        "queue pause dead",
        "queue create jobs Hikyaku.Priorities=true Hikyaku.OnExpiry=Drop Hikyaku.MaximumDelaySeconds=31622400 Hikyaku.MaximumBatchSize=100",
        "send jobs low --priority 0",
        "send jobs expiring --ttl 86400",
        "send jobs urgent --priority 3",
        "send jobs delayed --delay 900",
        "send jobs scheduled --delay 300d",
        "queue create events.fifo FifoQueue=true ContentBasedDeduplication=true Hikyaku.HistorySeconds=31622400",
        "send events.fifo consumed --group g",
        "send events.fifo waiting --group g",
        "receive events.fifo --delete",
    ])
    .await?;
    fill_outbox(node).await
}

/// Receives one message, which is visible again at once.
async fn receive(node: &Node, queue: &str) -> anyhow::Result<()> {
    let input = json!({ "QueueUrl": queue, "VisibilityTimeout": 0 });
    node.call("ReceiveMessage", input).await.map(drop)
}

/// Leaves a dead letter in `dead`, and a redriven message that was received once in `work`.
async fn fill_dead_letters(node: &Node) -> anyhow::Result<()> {
    let policy = allow_everybody("sqs:SendMessage");
    let arn = "arn:aws:sqs:us-east-1:000000000000:dead";
    let redrive = json!({ "deadLetterTargetArn": arn, "maxReceiveCount": 1 });
    node.run_all(&[
        "queue create dead MessageRetentionPeriod=1209600",
        &format!("queue create work RedrivePolicy={redrive} Policy={policy} VisibilityTimeout=45"),
        &format!("queue create subscriber Policy={policy}"),
        "send work failed -a kind=paid -a amount:Number=1.5 -a blob:Binary=AAEC --group fair",
        "send work redriven",
    ])
    .await?;
    let tags = json!({ "QueueUrl": "work", "Tags": { "team": "billing" } });
    node.call("TagQueue", tags).await?;
    let are_dead = async || {
        receive(node, "work").await?;
        Ok(node.count("dead").await? == 2)
    };
    WAIT.until("dead letters", are_dead).await?;
    node.run("message move dead --find redriven").await?;
    receive(node, "work").await
}

/// The owner of the subscriber is at its limit of stored bytes, so the publishes of another tenant wait.
pub async fn fill_outbox(node: &Node) -> anyhow::Result<()> {
    let policy = allow_everybody("sns:Subscribe");
    let create = format!("topic create news Policy={policy} --tenant acme");
    let topic = node.run(&create).await?;
    let subscribe =
        subscription(text(&topic, "Arn")?, &queue_arn("subscriber")).with_attributes(&[
            ("FilterPolicy", r#"{"kind":["paid"]}"#),
            ("RawMessageDelivery", "true"),
        ]);
    node.server.connect().await?.query(subscribe).await?;
    limit_storage_to_messages(&node.server).await?;
    for body in UNDELIVERED {
        let publish = format!("publish news {body} -a kind=paid --tenant acme");
        node.run(&publish).await?;
    }
    let topic = node.run("topic show news --tenant acme").await?;
    ensure!(topic["Subscriptions"][0]["Backlog"] == 2, "{topic}");
    Ok(())
}
