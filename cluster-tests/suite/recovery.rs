//! Most volumes of a cluster are lost for good, and an operator has the rest go on.

use std::fs;
use std::time::Duration;

use anyhow::ensure;
use hikyaku_chaos::client::Wanted;
use hikyaku_cluster_tests::operator::operate;
use hikyaku_cluster_tests::process::Server;
use serde_json::json;
use tokio::time::{Instant, sleep};

/// For all that has to come back on a slow machine.
const DEADLINE: Duration = Duration::from_secs(300);

const MESSAGES: usize = 30;

/// Waits until `server` has applied all that the `others` have applied by now.
pub async fn caught_up(
    server: &Server,
    others: impl IntoIterator<Item = &Server>,
) -> anyhow::Result<()> {
    const APPLIED: &str = "hikyaku_raft_applied_index";
    let deadline = Instant::now() + DEADLINE;
    for other in others {
        for (partition, index) in other.by_partition(APPLIED).await? {
            while server.by_partition(APPLIED).await?.get(&partition) < Some(&index) {
                ensure!(Instant::now() < deadline, "partition {partition} lags");
                sleep(Duration::from_millis(100)).await;
            }
        }
    }
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn one_volume_of_three_carries_the_cluster_on() -> anyhow::Result<()> {
    let mut servers = Server::start_cluster(3).await?;
    let mut connection = servers[2].connect().await?;
    let url = connection.create_queue("orders", &[]).await?;
    for number in 0..MESSAGES {
        connection.send_text(&url, &number.to_string()).await?;
    }
    // An acknowledged entry is on two of three nodes, and the survivor may be the third.
    caught_up(&servers[2], &servers[..2]).await?;
    for server in &mut servers[..2] {
        server.kill()?;
    }
    for server in &mut servers[..2] {
        fs::remove_dir_all(server.data_dir())?;
        server.launch()?;
    }
    let admin = [servers[2].admin()];
    let deadline = Instant::now() + DEADLINE;
    while servers[2].is_ready().await {
        ensure!(Instant::now() < deadline, "ready without a majority");
        sleep(Duration::from_millis(100)).await;
    }
    let nodes = operate(&admin, &["node", "list"]).await?.well()?;
    let nodes = nodes.as_array().into_iter().flatten();
    let silent = nodes.filter(|node| node["answers"] == false);
    let lost: Vec<&str> = silent.filter_map(|node| node["node"].as_str()).collect();
    let [first, second] = lost[..] else {
        anyhow::bail!("two of three are lost, not {lost:?}");
    };
    let recover = ["cluster", "recover", "--lost", first, "--lost", second];

    let status = operate(&admin, &["cluster", "status"]).await?;
    let problems = &status.shown["troubles"];
    assert_eq!(problems.as_array().map(Vec::len), Some(1), "{problems}");
    assert!(
        problems.to_string().contains(&recover.join(" ")),
        "{problems}"
    );

    let asked = operate(&admin, &recover).await?;
    assert_eq!(asked.code, 1, "{asked:?}");
    assert!(asked.said.contains("pass --yes"), "{asked:?}");
    let half = ["cluster", "recover", "--lost", first, "--yes"];
    let refused = operate(&admin, &half).await?;
    assert_eq!(refused.code, 1, "{refused:?}");
    assert!(refused.said.contains("or declare it lost"), "{refused:?}");

    let recovered = operate(&admin, &[&recover[..], &["--yes"]].concat()).await?;
    let recovered = recovered.well()?;
    assert_eq!(
        recovered[0]["partition"],
        json!(null),
        "the metadata come first"
    );

    // The nodes with new volumes join, and all that was on the last one is there.
    for server in &servers {
        server.ready().await?;
    }
    let mut connection = servers[0].connect().await?;
    let url = connection.create_queue("orders", &[]).await?;
    let mut bodies = Vec::new();
    while bodies.len() < MESSAGES {
        ensure!(Instant::now() < deadline, "only {bodies:?} are there");
        let wanted = Wanted {
            max: 10,
            visibility_timeout: Some(600),
            wait: Some(1),
        };
        let received = connection.receive(&url, wanted).await?;
        bodies.extend(received.into_iter().map(|it| it.body));
    }
    loop {
        let status = operate(&admin, &["cluster", "status"]).await?;
        if status.code == 0 && status.shown["may_fail"] == 1 {
            return Ok(());
        }
        ensure!(Instant::now() < deadline, "{status:?}");
        sleep(Duration::from_secs(1)).await;
    }
}
