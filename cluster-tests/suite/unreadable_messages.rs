//! Messages whose only copy is corrupted, as consumers and an operator see them.

use std::fs;

use anyhow::{Context, ensure};
use hikyaku_cluster_tests::operator::{limit_storage_to_messages, run, try_run};
use hikyaku_cluster_tests::process::Server;
use hikyaku_cluster_tests::requests::{allow_everybody, queue_arn, subscription};
use hikyaku_test_support::wait::{Wait, retry, retry_unless};

const WAIT: Wait = Wait::for_secs(90).every_ms(500);

/// The body that [`corrupt`] changes.
const ROTTEN: &str = "this-body-rots";

/// Restarts the server with a flipped bit in each copy of [`ROTTEN`].
async fn corrupt(server: &mut Server) -> anyhow::Result<()> {
    server.terminate().await?;
    let mut flips = 0;
    for entry in fs::read_dir(server.data_dir().join("log"))? {
        let path = entry?.path();
        if path.extension().is_none_or(|extension| extension != "seg") {
            continue;
        }
        let mut bytes = fs::read(&path)?;
        for offset in 0..bytes.len() {
            if bytes[offset] != 0 && bytes[offset..].starts_with(ROTTEN.as_bytes()) {
                bytes[offset] ^= 1;
                flips += 1;
            }
        }
        fs::write(&path, bytes)?;
    }
    ensure!(flips > 0, "the log lacks the body");
    server.restart().await
}

/// Receives once, deletes the messages, and returns their bodies.
async fn consume(server: &Server, arguments: &str) -> anyhow::Result<Vec<String>> {
    let received = run(server, &format!("receive {arguments} --delete")).await?;
    let messages = received.as_array().into_iter().flatten();
    let bodies = messages.filter_map(|message| message["Body"].as_str());
    Ok(bodies.map(str::to_owned).collect())
}

async fn conditions(server: &Server) -> anyhow::Result<String> {
    let status = try_run(server, "cluster status").await?;
    let conditions = status.shown.get("conditions").context(status.said)?;
    Ok(conditions.to_string())
}

/// Waits until the status names a message at this place, and returns its id.
async fn named_message(server: &Server, place: &str) -> anyhow::Result<String> {
    WAIT.poll(async || {
        let conditions = conditions(server).await?;
        let before = conditions.split_once(&format!(" {place} of tenant default"));
        let id = before.and_then(|(before, _)| before.rsplit(' ').next());
        id.map(str::to_owned).ok_or_else(|| retry(&conditions))
    })
    .await
}

async fn wait_until_cleared(server: &Server) -> anyhow::Result<()> {
    WAIT.poll(async || {
        let conditions = conditions(server).await?;
        retry_unless(!conditions.contains("message_unreadable"), conditions)
    })
    .await
}

#[tokio::test(crate = "seeded")]
async fn a_fifo_group_waits_until_an_operator_deletes_the_message() -> anyhow::Result<()> {
    let mut server = Server::start().await?;
    run(
        &server,
        "queue create steps.fifo ContentBasedDeduplication=true",
    )
    .await?;
    for body in ["0", ROTTEN, "2", "3", "4"] {
        run(&server, &format!("send steps.fifo {body} --group a")).await?;
    }
    run(&server, "send steps.fifo other --group b").await?;
    corrupt(&mut server).await?;

    let mut bodies = consume(&server, "steps.fifo --max 10").await?;
    bodies.extend(consume(&server, "steps.fifo --max 10").await?);
    bodies.sort();
    assert_eq!(bodies, ["0", "other"]);
    let id = named_message(&server, "in queue steps.fifo").await?;
    let waiting = run(&server, "peek steps.fifo").await?;
    assert_eq!(waiting[0]["MessageId"], id);
    // A receive that counted would turn them into dead letters that nobody has seen.
    for position in 0..4 {
        assert_eq!(
            waiting[position]["Attributes"]["ApproximateReceiveCount"],
            "0"
        );
    }

    run(&server, &format!("message delete steps.fifo {id} --yes")).await?;
    assert_eq!(
        consume(&server, "steps.fifo --max 10").await?,
        ["2", "3", "4"]
    );
    wait_until_cleared(&server).await
}

#[tokio::test(crate = "seeded")]
async fn a_standard_queue_continues_and_the_condition_follows_a_move() -> anyhow::Result<()> {
    let mut server = Server::start().await?;
    run(&server, "queue create jobs").await?;
    run(&server, "queue create parked").await?;
    for body in [ROTTEN, "1"] {
        run(&server, &format!("send jobs {body} --group a")).await?;
    }
    corrupt(&mut server).await?;

    assert_eq!(consume(&server, "jobs --wait 20").await?, ["1"]);
    let id = named_message(&server, "in queue jobs").await?;
    run(
        &server,
        &format!("message move jobs {id} --to parked --force --yes"),
    )
    .await?;
    assert_eq!(named_message(&server, "in queue parked").await?, id);
    run(&server, &format!("message delete parked {id} --yes")).await?;
    wait_until_cleared(&server).await
}

#[tokio::test(crate = "seeded")]
async fn an_outbox_passes_the_message_unless_its_queue_is_fifo() -> anyhow::Result<()> {
    let mut server = Server::start().await?;
    run(&server, "tenant create acme").await?;
    let policy = allow_everybody("sns:Subscribe");
    let create = format!(
        "topic create news.fifo Policy={policy} ContentBasedDeduplication=true --tenant acme"
    );
    let topic = run(&server, &create).await?;
    for queue in ["inbox", "inbox.fifo"] {
        let policy = allow_everybody("sqs:SendMessage");
        run(&server, &format!("queue create {queue} Policy={policy}")).await?;
        let subscribe = subscription(topic["Arn"].as_str().context("an ARN")?, &queue_arn(queue))
            .with_attributes(&[("RawMessageDelivery", "true")]);
        server.connect().await?.query(subscribe).await?;
    }
    // The copies stay in their outboxes while the subscriber has no room.
    run(&server, "queue create ballast").await?;
    run(&server, &format!("send ballast {}", "x".repeat(20_000))).await?;
    limit_storage_to_messages(&server).await?;
    for body in [ROTTEN, "1"] {
        run(
            &server,
            &format!("publish news.fifo {body} --group a --tenant acme"),
        )
        .await?;
    }
    corrupt(&mut server).await?;
    run(&server, "tenant limits default --stored-bytes unlimited").await?;

    let has_passed = async || Ok(consume(&server, "inbox --wait 10").await? == ["1"]);
    WAIT.until("the next message", has_passed).await?;
    let topic = run(&server, "topic show news.fifo --tenant acme").await?;
    ensure!(
        topic.to_string().contains("a message was dropped"),
        "{topic}"
    );

    assert!(consume(&server, "inbox.fifo").await?.is_empty());
    let id = named_message(&server, "for queue inbox.fifo").await?;
    let other_queue = try_run(&server, &format!("message delete ballast {id} --yes")).await?;
    ensure!(other_queue.said.contains("not found"), "{other_queue:?}");
    run(&server, &format!("message delete inbox.fifo {id} --yes")).await?;
    assert_eq!(consume(&server, "inbox.fifo --wait 20").await?, ["1"]);
    wait_until_cleared(&server).await
}
