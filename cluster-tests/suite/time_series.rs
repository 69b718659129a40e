//! The console's time series on real processes.

use std::time::Duration;

use anyhow::Context;
use hikyaku_cluster_tests::process::{Server, connect};
use hikyaku_test_support::wait::{Wait, retry_unless};
use serde_json::{Value, json};
use tokio::time::sleep;

const ORDERS: &str = "series/hour/queues/default/orders";
const TENANT: &str = "series/hour/tenants/default";
const WAIT: Wait = Wait::for_secs(90).every_ms(500);

async fn read_when(
    server: &Server,
    path: &str,
    holds: impl Fn(&Value) -> bool,
) -> anyhow::Result<Value> {
    let mut admin = connect(server.admin()).await?;
    WAIT.poll(async || {
        let (status, text) = admin.get(&format!("/console/api/{path}")).await?;
        let response: Value = serde_json::from_str(&text)?;
        retry_unless(status == 200 && holds(&response), format!("{path}: {text}"))?;
        Ok(response)
    })
    .await
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn latest(chart: &Value, name: &str) -> Option<f64> {
    list(&chart["series"][name]).last()?.as_f64()
}

/// The count behind a series of rates.
fn total(chart: &Value, name: &str) -> u64 {
    let rates = list(&chart["series"][name]).filter_map(Value::as_f64);
    (rates.sum::<f64>() * 10.0).round() as u64
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn the_past_survives_the_leader_of_a_queue_and_a_restart_of_all_nodes() -> anyhow::Result<()>
{
    let mut nodes = Server::partitioned_cluster(3, 1)?;
    Server::restart_all(&mut nodes).await?;
    let router = Server::start_router(&nodes).await?;
    let mut client = router.connect().await?;
    client.create_queue("dead", &[]).await?;
    let policy = r#"{"deadLetterTargetArn": "arn:aws:sqs:us-east-1:000000000000:dead", "maxReceiveCount": 1}"#;
    let url = client
        .create_queue("orders", &[("RedrivePolicy", policy)])
        .await?;
    read_when(&router, ORDERS, |chart| latest(chart, "sent").is_some()).await?;

    client.send_text(&url, "poison").await?;
    for _ in 0..2 {
        let receive = json!({"QueueUrl": url, "VisibilityTimeout": 0, "WaitTimeSeconds": 1});
        client.call("ReceiveMessage", &receive).await?;
    }
    for _ in 0..3 {
        client.send_text(&url, "waiting").await?;
    }
    assert!(
        client
            .send_text(&format!("{url}-missing"), "lost")
            .await
            .is_err()
    );
    read_when(&router, TENANT, |chart| total(chart, "client_errors") == 1).await?;
    let mut leader = None;
    for (index, node) in nodes.iter().enumerate() {
        if node.by_partition("hikyaku_raft_leader").await?.get(&0) == Some(&1) {
            leader = Some(index);
        }
    }
    nodes.swap(0, leader.context("a leader")?);
    nodes[0].kill()?;

    let has_recovered = |chart: &Value| {
        let has = |kind: &str| list(&chart["events"]).any(|event| event["kind"] == kind);
        has("down") && has("failover") && latest(chart, "depth") == Some(3.0)
    };
    let orders = read_when(&router, ORDERS, has_recovered).await?;
    assert_eq!(
        ["sent", "dead_lettered"].map(|name| total(&orders, name)),
        [4, 1]
    );
    let has_resumed = |chart: &Value| latest(chart, "requests").is_some();
    let tenant = read_when(&router, TENANT, has_resumed).await?;
    assert_eq!(
        ["sent", "received"].map(|name| total(&tenant, name)),
        [4, 1]
    );
    let processes = read_when(&router, "processes", |_| true).await?;
    let measured = list(&processes["processes"]).filter(|process| process["cpu_cores"].is_number());
    assert_eq!(measured.count(), 4, "{processes}");

    nodes[0].restart().await?;
    for node in &mut nodes[1..] {
        node.terminate().await?;
        node.restart().await?;
    }
    for path in [ORDERS, TENANT] {
        read_when(&router, path, |chart| total(chart, "sent") == 4).await?;
    }
    check_slow_node(&nodes).await
}

/// A node that takes a second to respond is not down.
async fn check_slow_node(nodes: &[Server]) -> anyhow::Result<()> {
    let all_respond = |status: &Value| {
        list(&status["nodes"])
            .filter(|node| node["release"].is_string())
            .count()
            == 3
    };
    read_when(&nodes[0], "cluster", all_respond).await?;
    nodes[2].pause(true)?;
    let resume = async {
        sleep(Duration::from_secs(1)).await;
        nodes[2].pause(false)
    };
    let (status, ()) = tokio::try_join!(read_when(&nodes[0], "cluster", |_| true), resume)?;
    assert!(all_respond(&status), "{status}");
    Ok(())
}
