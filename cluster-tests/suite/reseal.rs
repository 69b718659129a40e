//! A reseal while the nodes and routers of a cluster have different sealing keys.

use anyhow::ensure;
use hikyaku_cluster_tests::operator::{Answer, run, try_run};
use hikyaku_cluster_tests::process::Server;
use hikyaku_test_support::wait::{Wait, retry_unless};

const WAIT: Wait = Wait::for_secs(90);

async fn switch_key(server: &mut Server) -> anyhow::Result<()> {
    server.write_sealing_keys(&[2, 1])?;
    server.terminate().await?;
    server.restart().await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_reseal_changes_nothing_until_every_node_and_router_has_switched() -> anyhow::Result<()> {
    let mut servers = Server::partitioned_cluster(3, 1)?;
    servers.push(Server::routing(&servers)?);
    servers.iter_mut().try_for_each(Server::use_sealing_key)?;
    Server::restart_all(&mut servers).await?;
    for line in ["queue create jobs", "send jobs text", "key create default"] {
        run(&servers[0], line).await?;
    }
    let before = run(&servers[0], "encryption status").await?;

    switch_key(&mut servers[0]).await?;
    let Answer { code, said, .. } =
        try_run(&servers[0], "encryption reseal --allow-unchecked").await?;
    ensure!(
        code != 0 && said.matches("seals with key").count() == 3,
        "{said}"
    );

    switch_key(&mut servers[1]).await?;
    switch_key(&mut servers[3]).await?;
    servers[2].terminate().await?;
    // The last report of the router's previous process has to expire.
    WAIT.poll(async || {
        let Answer { code, said, .. } = try_run(&servers[0], "encryption reseal").await?;
        ensure!(code != 0, "{said}");
        retry_unless(said.contains("does not respond"), &said)
    })
    .await?;
    let unchanged = run(&servers[0], "encryption status").await?;
    assert_eq!(unchanged["wrapping_keys"], before["wrapping_keys"]);

    let after = run(&servers[3], "encryption reseal --allow-unchecked").await?;
    let in_use =
        serde_json::json!([{ "name": after["wrapping_key"], "data_keys": 1, "access_keys": 1 }]);
    assert_eq!(after["wrapping_keys"], in_use);
    Ok(())
}
