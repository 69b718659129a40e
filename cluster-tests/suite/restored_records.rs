//! Usage and the audit log across backups and restores of whole clusters.

use anyhow::Context;
use hikyaku_cluster_tests::operator::run;
use hikyaku_cluster_tests::process::{Server, TIMEOUT};
use hikyaku_test_support::wait::Wait;
use serde_json::{Value, json};

const WAIT: Wait = Wait::for_secs(TIMEOUT.as_secs());

/// The value at a JSON pointer in each record that a command lists.
async fn list(server: &Server, line: &str, pointer: &str) -> anyhow::Result<Vec<Value>> {
    let shown = run(server, line).await?;
    let records = shown.as_array().context("a list")?.iter();
    Ok(records
        .filter_map(|it| it.pointer(pointer))
        .cloned()
        .collect())
}

/// The queues whose creation is in the audit log, and the number of creations in the usage.
async fn creations(server: &Server) -> anyhow::Result<Value> {
    let audit = "audit --action CreateQueue";
    let usage = "usage --granularity total";
    Ok(json!([
        list(server, audit, "/details/queue").await?,
        list(server, usage, "/requests_by_action/CreateQueue").await?,
    ]))
}

/// Starts a cluster, creates a queue, and waits until both records have that.
async fn cluster_with(queue: &str) -> anyhow::Result<Server> {
    let server = Server::start().await?;
    let input = json!({"QueueName": queue});
    server.connect().await?.call("CreateQueue", &input).await?;
    let is_recorded = async || Ok(creations(&server).await? == json!([[queue], [1]]));
    WAIT.until("the records", is_recorded).await?;
    Ok(server)
}

async fn back_up(server: &Server) -> anyhow::Result<String> {
    let location = server.folder().join("backups").display().to_string();
    run(server, &format!("backup create {location}")).await?;
    Ok(location)
}

async fn restore(server: &Server, location: &str) -> anyhow::Result<Value> {
    let line = format!("backup restore {location} --skip-existing");
    run(server, &line).await?;
    creations(server).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn each_record_is_restored_once_through_any_generation() -> anyhow::Result<()> {
    let first = cluster_with("a").await?;
    let (second, third) = (cluster_with("b").await?, cluster_with("c").await?);

    let of_first = back_up(&first).await?;
    for _ in 0..2 {
        assert_eq!(restore(&second, &of_first).await?, json!([["a", "b"], [2]]));
    }
    let of_second = back_up(&second).await?;
    for location in [&of_second, &of_first] {
        let restored = restore(&third, location).await?;
        assert_eq!(restored, json!([["a", "b", "c"], [3]]));
    }
    assert_eq!(restore(&first, &of_second).await?, json!([["b", "a"], [2]]));
    Ok(())
}
