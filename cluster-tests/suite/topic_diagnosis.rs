//! What the CLI says about subscriptions that only SNS requests can make or confirm.

use anyhow::{Context, ensure};
use hikyaku_cluster_tests::operator::{run, try_run};
use hikyaku_cluster_tests::process::Server;
use hikyaku_cluster_tests::requests::{allow_everybody, subscription};
use hikyaku_test_support::wait::{Wait, retry_unless};

use crate::webhook::Webhook;

const WAIT: Wait = Wait::for_secs(60);

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn another_tenants_subscription_is_named_and_left_unchanged() -> anyhow::Result<()> {
    const QUEUE: &str = "arn:aws:sqs:us-east-1:000000000000:inbox";
    let mut server = Server::alone(&[])?;
    server.restart().await?;
    let policy = allow_everybody("sns:Subscribe");
    run(&server, "tenant create acme").await?;
    let create = format!("topic create news Policy={policy} --tenant acme");
    let topic = run(&server, &create).await?;
    let subscribe = subscription(topic["Arn"].as_str().context("an ARN")?, QUEUE);
    server.connect().await?.query(subscribe).await?;

    let file = server.folder().join("queues.toml");
    let declared = format!(
        "['topic:news']\nDisplayName = 'News'\nsubscriptions.'{QUEUE}'.RawMessageDelivery = true"
    );
    std::fs::write(&file, declared)?;
    let set =
        format!("topic set news --subscription {QUEUE} RawMessageDelivery=true --tenant acme");
    for line in [
        &set,
        &format!("apply --file {} --tenant acme", file.display()),
    ] {
        let rejected = try_run(&server, line).await?;
        ensure!(
            rejected.code != 0 && rejected.said.contains("belongs to tenant 000000000000"),
            "{rejected:?}"
        );
    }
    let shown = run(&server, "topic show news --tenant acme").await?;
    ensure!(shown["Attributes"]["DisplayName"].is_null(), "{shown}");
    assert_eq!(shown["Subscriptions"][0]["OtherOwner"], "000000000000");

    run(
        &server,
        &format!("topic subscribe news {QUEUE} --tenant acme"),
    )
    .await?;
    run(&server, &set).await?;

    let unsubscribe = |meant: &str| format!("topic unsubscribe news {meant} --yes --tenant acme");
    run(&server, &unsubscribe(QUEUE)).await?;
    let repeated = try_run(&server, &unsubscribe(QUEUE)).await?;
    let foreign = shown["Subscriptions"][0]["Arn"]
        .as_str()
        .context("an ARN")?;
    ensure!(
        repeated.code != 0 && repeated.said.contains(foreign),
        "{repeated:?}"
    );
    run(&server, &unsubscribe(foreign)).await?;
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_full_buffer_hides_no_error_of_its_endpoint() -> anyhow::Result<()> {
    let mut server = Server::alone(&[
        "--topics-backlog-messages",
        "2",
        "--topics-allowed-networks",
        "127.0.0.0/8",
    ])?;
    server.restart().await?;
    let endpoint = Webhook::bind().await?;
    let url = &endpoint.url;
    let policy = r#"DeliveryPolicy={"healthyRetryPolicy":{"minDelayTarget":900,"maxDelayTarget":900,"numRetries":3}}"#;
    run(&server, "topic create news").await?;
    run(
        &server,
        &format!("topic subscribe news {url} RawMessageDelivery=true {policy}"),
    )
    .await?;
    endpoint.confirm(&server).await?;
    for _ in 0..2 {
        run(&server, "publish news {}").await?;
        endpoint.respond(500).await?;
    }
    run(&server, "publish news {}").await?;

    WAIT.poll(async || {
        let shown = run(&server, "topic show news").await?;
        let error = shown["Subscriptions"][0]["LastError"]["Message"].to_string();
        let is_explained = error.contains("500") && error.contains("buffer is full");
        retry_unless(is_explained, error)
    })
    .await?;
    for line in [
        "topic delete news",
        &format!("topic unsubscribe news {url}"),
    ] {
        let prompt = try_run(&server, line).await?;
        ensure!(
            prompt.said.contains("discarding undelivered messages"),
            "{prompt:?}"
        );
    }
    Ok(())
}
