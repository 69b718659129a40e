//! What the CLI says about subscriptions that only SNS requests can make or confirm.

use anyhow::{Context, ensure};
use hikyaku_client::query::Form;
use hikyaku_cluster_tests::operator::{run, try_run};
use hikyaku_cluster_tests::process::Server;
use hikyaku_test_support::wait::{Wait, retry_unless};
use tokio::net::TcpListener;

use crate::encryption::serve;

const WAIT: Wait = Wait::for_secs(60);

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn another_tenants_subscription_is_named_and_left_unchanged() -> anyhow::Result<()> {
    const QUEUE: &str = "arn:aws:sqs:us-east-1:000000000000:inbox";
    let mut server = Server::alone(&[])?;
    server.restart().await?;
    let policy =
        r#"Policy={"Statement":[{"Effect":"Allow","Principal":"*","Action":"sns:Subscribe"}]}"#;
    run(&server, "tenant create acme").await?;
    let topic = run(
        &server,
        &format!("topic create news {policy} --tenant acme"),
    )
    .await?;
    let subscribe = Form::new("Subscribe")
        .with("TopicArn", topic["Arn"].as_str().context("an ARN")?)
        .with("Protocol", "sqs")
        .with("Endpoint", QUEUE);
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
    let endpoint = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}/", endpoint.local_addr()?);
    let policy = r#"DeliveryPolicy={"healthyRetryPolicy":{"minDelayTarget":900,"maxDelayTarget":900,"numRetries":3}}"#;
    let topic = run(&server, "topic create news").await?;
    run(
        &server,
        &format!("topic subscribe news {url} RawMessageDelivery=true {policy}"),
    )
    .await?;
    let confirmation = serve(&endpoint, 200).await?;
    let confirm = Form::new("ConfirmSubscription")
        .with("TopicArn", topic["Arn"].as_str().context("an ARN")?)
        .with("Token", confirmation["Token"].as_str().context("a token")?);
    server.connect().await?.query(confirm).await?;
    for _ in 0..2 {
        run(&server, "publish news {}").await?;
        serve(&endpoint, 500).await?;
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
