//! A reseal while the nodes and routers of a cluster have different sealing keys.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::ensure;
use hikyaku_cluster_tests::operator::{Answer, operate};
use hikyaku_cluster_tests::process::Server;
use tokio::time::{Instant, sleep};

use crate::encryption::write_keys;

fn key_file(server: &Server) -> PathBuf {
    server.folder().join("sealing.key")
}

async fn run(server: &Server, line: &str) -> anyhow::Result<Answer> {
    operate(&[server.admin()], &line.split(' ').collect::<Vec<_>>()).await
}

async fn switch_key(server: &mut Server) -> anyhow::Result<()> {
    write_keys(&key_file(server), &[2, 1])?;
    server.terminate().await?;
    server.restart().await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_reseal_changes_nothing_until_every_node_and_router_has_switched() -> anyhow::Result<()> {
    let mut servers = Server::partitioned_cluster(3, 1)?;
    servers.push(Server::routing(&servers)?);
    for server in &mut servers {
        let file = key_file(server);
        write_keys(&file, &[1])?;
        server.argue(&["--auth-sealing-key-file", &file.display().to_string()]);
    }
    Server::restart_all(&mut servers).await?;
    for line in ["queue create jobs", "send jobs text", "key create default"] {
        run(&servers[0], line).await?.well()?;
    }
    let before = run(&servers[0], "encryption status").await?.well()?;

    switch_key(&mut servers[0]).await?;
    let Answer { code, said, .. } = run(&servers[0], "encryption reseal --allow-unchecked").await?;
    ensure!(
        code != 0 && said.matches("seals with key").count() == 3,
        "{said}"
    );

    switch_key(&mut servers[1]).await?;
    switch_key(&mut servers[3]).await?;
    servers[2].terminate().await?;
    // The last report of the router's previous process has to expire.
    let deadline = Instant::now() + Duration::from_secs(90);
    loop {
        let Answer { code, said, .. } = run(&servers[0], "encryption reseal").await?;
        ensure!(code != 0 && Instant::now() < deadline, "{said}");
        if said.contains("does not respond") {
            break;
        }
        sleep(Duration::from_millis(100)).await;
    }
    let unchanged = run(&servers[0], "encryption status").await?.well()?;
    assert_eq!(unchanged["wrapping_keys"], before["wrapping_keys"]);

    let after = run(&servers[3], "encryption reseal --allow-unchecked")
        .await?
        .well()?;
    let in_use =
        serde_json::json!([{ "name": after["wrapping_key"], "data_keys": 1, "access_keys": 1 }]);
    assert_eq!(after["wrapping_keys"], in_use);
    Ok(())
}
