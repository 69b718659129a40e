//! What format level 15 adds to a fixture: past plans, and a deleted tenant with erased labels.

use anyhow::ensure;
use hikyaku_cluster_tests::operator::run;
use hikyaku_cluster_tests::process::Server;

use super::tenancy::SINCE;

pub async fn fill(server: &Server) -> anyhow::Result<()> {
    for command in [
        "plan set first --weight 1",
        "tenant update default --plan first",
        "tenant update default --no-plan",
        "tenant create erased --id 000000000015 --label contact=private",
        "tenant delete erased --yes",
        "tenant erase-labels 000000000015 --yes",
    ] {
        run(server, command).await?;
    }
    Ok(())
}

pub async fn check(server: &Server) -> anyhow::Result<()> {
    let usage = run(
        server,
        &format!("usage --tenant default --from {SINCE} --granularity total"),
    )
    .await?;
    ensure!(
        usage[0]["plans"][0]["plan"] == "first" && usage[0]["plan"].is_null(),
        "{usage}"
    );
    let audit = run(
        server,
        &format!("audit --tenant 000000000015 --from {SINCE}"),
    )
    .await?
    .to_string();
    ensure!(
        audit.contains("CreateTenant") && !audit.contains("private"),
        "{audit}"
    );
    Ok(())
}

pub async fn check_rejected(server: &Server) -> anyhow::Result<()> {
    let rejected = run(server, "tenant erase-labels acme --yes").await.err();
    ensure!(
        format!("{rejected:?}").contains("cluster finalize"),
        "{rejected:?}"
    );
    Ok(())
}
