//! Most volumes of a cluster are lost for good, and an operator has the rest go on.

use std::fs;

use hikyaku_chaos::client::Wanted;
use hikyaku_cluster_tests::operator::operate;
use hikyaku_cluster_tests::process::Server;
use hikyaku_test_support::wait::{Wait, retry_unless};
use serde_json::json;

/// For all that has to come back on a slow machine.
const WAIT: Wait = Wait::for_secs(300);

const MESSAGES: usize = 30;

/// Waits until `server` has applied all that the `others` have applied by now.
pub async fn caught_up(
    server: &Server,
    others: impl IntoIterator<Item = &Server>,
) -> anyhow::Result<()> {
    const APPLIED: &str = "hikyaku_raft_applied_index";
    for other in others {
        for (partition, index) in other.by_partition(APPLIED).await? {
            WAIT.until(&format!("partition {partition}"), async || {
                Ok(server.by_partition(APPLIED).await?.get(&partition) >= Some(&index))
            })
            .await?;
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
    let has_noticed = async || Ok(!servers[2].is_ready().await);
    WAIT.until("the loss of readiness", has_noticed).await?;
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
    for warning in ["will be lost", "never start a lost node"] {
        assert!(recovered.said.contains(warning), "{recovered:?}");
    }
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
    WAIT.poll(async || {
        let wanted = Wanted {
            max: 10,
            visibility_timeout: Some(600),
            wait: Some(1),
        };
        let received = connection.receive(&url, wanted).await?;
        bodies.extend(received.into_iter().map(|it| it.body));
        retry_unless(
            bodies.len() >= MESSAGES,
            format!("only {bodies:?} are there"),
        )
    })
    .await?;
    let recovered = WAIT.every_ms(1_000).poll(async || {
        let status = operate(&admin, &["cluster", "status"]).await?;
        let is_redundant = status.code == 0 && status.shown["may_fail"] == 1;
        retry_unless(is_redundant, format!("{status:?}"))
    });
    recovered.await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_development_server_with_a_shortened_log_is_recovered() -> anyhow::Result<()> {
    let mut server = Server::start().await?;
    // A log that is corrupted before the end of the bootstrap cannot be recovered.
    let membership = server.data_dir().join("cluster");
    let has_ended = async || Ok(fs::read_to_string(&membership)?.contains("groups founded"));
    WAIT.until("the end of the bootstrap", has_ended).await?;
    let mut connection = server.connect().await?;
    let url = connection.create_queue("orders", &[]).await?;
    connection.send_text(&url, "kept").await?;
    let segment = server.data_dir().join("log/0000000000000001.seg");
    let content = fs::read(&segment)?;
    connection.send_text(&url, "lost").await?;
    server.kill()?;
    fs::write(&segment, content)?;
    server.launch()?;
    server.logged("salvaged the corrupted log").await?;
    let admin = [server.admin()];

    let status = operate(&admin, &["cluster", "status"]).await?;
    let problems = status.shown["troubles"].to_string();
    assert!(problems.contains("`hikyaku cluster recover`"), "{status:?}");
    let recovered = operate(&admin, &["cluster", "recover", "--yes"]).await?;
    assert_eq!(
        recovered.said.matches("may be undone").count(),
        1,
        "{recovered:?}"
    );

    server.ready().await?;
    let mut connection = server.connect().await?;
    let url = connection.create_queue("orders", &[]).await?;
    connection.send_text(&url, "later").await?;
    Ok(())
}
