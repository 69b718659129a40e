//! What format level 8 adds to a fixture: topics, subscriptions, a certificate, and signed messages that wait in an
//! outbox, because the tenant of their queue is at its limit.

use anyhow::{Context, ensure};
use hikyaku_chaos::client::Wanted;
use hikyaku_cluster_tests::operator::limit_storage_to_messages;
use hikyaku_cluster_tests::operator::run;
use hikyaku_cluster_tests::process::Server;
use hikyaku_cluster_tests::requests::{allow_everybody, queue_arn, subscription};
use serde_json::Value;

const QUEUE: &str = "old-subscriber";
const MESSAGES: [&str; 3] = ["first", "second", "third"];

pub async fn fill(server: &Server) -> anyhow::Result<()> {
    let policy = allow_everybody("sns:Subscribe");
    let create = format!("topic create news Policy={policy} SignatureVersion=2 --tenant acme");
    run(server, &create).await?;
    let topic = run(server, "topic show news --tenant acme").await?;
    let mut connection = server.connect().await?;
    let policy = allow_everybody("sqs:SendMessage");
    connection
        .create_queue(QUEUE, &[("Policy", &policy)])
        .await?;
    let topic = topic["Arn"].as_str().context("a topic has an ARN")?;
    let subscribe = subscription(topic, &queue_arn(QUEUE))
        .with_attributes(&[("FilterPolicy", r#"{"kind":["paid"]}"#)]);
    connection.query(subscribe).await?;
    run(server, "queue create ballast").await?;
    run(server, &format!("send ballast {}", "x".repeat(20_000))).await?;
    limit_storage_to_messages(server).await?;
    for message in MESSAGES {
        run(
            server,
            &format!("publish news {message} --attribute kind=paid --tenant acme"),
        )
        .await?;
    }
    run(server, "publish news unpaid --tenant acme")
        .await
        .map(drop)
}

pub async fn check(server: &Server) -> anyhow::Result<()> {
    let topic = run(server, "topic show news --tenant acme").await?;
    let subscription = &topic["Subscriptions"][0];
    // A storage limit may admit a message while the partitions elect their leaders.
    let counts = ["Backlog", "Delivered"].map(|name| subscription[name].as_u64());
    let kept: Option<u64> = counts.into_iter().sum();
    ensure!(
        topic["Published"] == 4 && subscription["Filtered"] == 1 && kept == Some(3),
        "{topic}"
    );
    run(server, "tenant limits default --stored-bytes unlimited").await?;

    let mut connection = server.connect().await?;
    let queue_url = connection.create_queue(QUEUE, &[]).await?;
    let wanted = Wanted {
        max: 1,
        visibility_timeout: Some(600),
        wait: Some(20),
    };
    for expected in MESSAGES {
        let received = connection.receive(&queue_url, wanted).await?;
        let envelope: Value =
            serde_json::from_str(&received.first().context("nothing arrived")?.body)?;
        ensure!(
            envelope["Message"] == expected && envelope["SignatureVersion"] == "2",
            "{envelope}"
        );
        let certificate = envelope["SigningCertURL"]
            .as_str()
            .and_then(|it| it.rsplit('/').next());
        let url = format!(
            "{}/{}",
            queue_url.split("/000000000000").next().unwrap_or_default(),
            certificate.unwrap_or_default()
        );
        let pem = std::process::Command::new("curl")
            .args(["-sS", "-m", "20", "--noproxy", "*", &url])
            .output()?;
        ensure!(
            pem.stdout.starts_with(b"-----BEGIN CERTIFICATE-----"),
            "{pem:?}"
        );
    }
    Ok(())
}
