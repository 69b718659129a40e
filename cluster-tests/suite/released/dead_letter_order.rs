//! The dead letters of a deleted FIFO queue, on three nodes, where FIFO queues have several partitions. Fixtures have them
//! from format level 11 on.

use std::ops::Range;

use anyhow::{Context, ensure};
use hikyaku_chaos::client::{Connection, Wanted};
use hikyaku_client::query::Form;
use hikyaku_cluster_tests::operator::run;
use hikyaku_cluster_tests::process::Server;
use hikyaku_cluster_tests::requests::{allow_everybody, subscription};
use serde_json::json;

use super::waiting::WAIT;

const GROUPS: u32 = 6;
const BACKLOG: u32 = 3 * GROUPS;
const ALL: u32 = 6 * GROUPS;
const ARN: &str = "arn:aws:sqs:us-east-1:000000000000";

async fn publish(
    connection: &mut Connection,
    topic: &str,
    numbers: Range<u32>,
) -> anyhow::Result<()> {
    for number in numbers {
        let publish = Form::new("Publish")
            .with("TopicArn", topic)
            .with("Message", &number.to_string())
            .with("MessageGroupId", &(number % GROUPS).to_string())
            .with("MessageDeduplicationId", &number.to_string());
        connection.query(publish).await?;
    }
    Ok(())
}

/// Deletes a subscribed queue with a backlog, and publishes on. The tenant `acme` must exist, and the default tenant must
/// be at its storage limit, so the dead letters wait too.
pub async fn fill(server: &Server) -> anyhow::Result<()> {
    let policy = allow_everybody(["sns:Subscribe", "sns:Publish"]);
    let topic = run(
        server,
        &format!("topic create events.fifo Policy={policy} --tenant acme"),
    )
    .await?;
    let topic = topic["Arn"].as_str().context("a topic has an ARN")?;
    let connection = &mut server.connect().await?;
    let policy = allow_everybody(["sqs:SendMessage"]);
    let attributes = [
        ("FifoQueue", "true"),
        ("DeduplicationScope", "messageGroup"),
        ("Policy", policy.as_str()),
    ];
    let deleted = connection.create_queue("deleted.fifo", &attributes).await?;
    connection.create_queue("dead.fifo", &attributes).await?;
    let redrive = json!({ "deadLetterTargetArn": format!("{ARN}:dead.fifo") }).to_string();
    let subscribe = subscription(topic, &format!("{ARN}:deleted.fifo")).with_attributes(&[
        ("RawMessageDelivery", "true"),
        ("RedrivePolicy", redrive.as_str()),
    ]);
    connection.query(subscribe).await?;
    publish(connection, topic, 0..BACKLOG).await?;
    connection
        .call("DeleteQueue", &json!({ "QueueUrl": deleted }))
        .await?;
    publish(connection, topic, BACKLOG..ALL).await
}

/// Takes the dead letters, for which the default tenant must have room.
pub async fn check(server: &Server) -> anyhow::Result<()> {
    let mut connection = server.connect().await?;
    let found = connection
        .call("GetQueueUrl", &json!({ "QueueName": "dead.fifo" }))
        .await?;
    let dead = found["QueueUrl"].as_str().context("a queue has a URL")?;
    let wanted = Wanted {
        max: 1,
        visibility_timeout: Some(600),
        wait: Some(20),
    };
    let mut numbers: Vec<u32> = Vec::new();
    for _ in 0..ALL {
        let message = connection.receive(dead, wanted).await?.pop();
        let message = message.with_context(|| format!("only {numbers:?} arrived"))?;
        numbers.push(message.body.parse()?);
        connection.delete(dead, &[message.receipt_handle]).await?;
    }
    let mut expected: Vec<u32> = (0..ALL).collect();
    for list in [&mut numbers, &mut expected] {
        list.sort_by_key(|number| number % GROUPS);
    }
    ensure!(numbers == expected, "{numbers:?}");
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn the_backlog_of_a_deleted_queue_and_later_messages_keep_their_group_order()
-> anyhow::Result<()> {
    let mut servers = Server::cluster(3)?;
    Server::restart_all(&mut servers).await?;
    let server = &servers[0];
    let is_finalized = async || {
        let status = run(server, "cluster status").await;
        Ok(status.is_ok_and(|status| status["finalize_pending"] == false))
    };
    WAIT.until("the latest format level", is_finalized).await?;
    for line in [
        "tenant create acme",
        "queue create ballast",
        &format!("send ballast {}", "x".repeat(10_000)),
        "tenant limits default --stored-bytes 10000",
    ] {
        run(server, line).await?;
    }
    fill(server).await?;
    run(server, "tenant limits default --stored-bytes unlimited").await?;
    check(server).await
}
