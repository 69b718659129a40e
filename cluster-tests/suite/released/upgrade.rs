//! A cluster at format level 4 is upgraded, finalized and restarted under load, behind a router that is never
//! upgraded.
//!
//! CI runs only the binary under test, on the volumes that a level 4 release wrote, and omits the steps that need an older
//! binary. The script `cluster-tests/upgrade` runs two versions together.

use std::cell::Cell;
use std::path::Path;
use std::time::Duration;
use std::{env, fs};

use anyhow::{Context, ensure};
use aws_sdk_sqs::config::Credentials;
use aws_sdk_sqs::config::retry::RetryConfig;
use aws_sdk_sqs::error::ProvideErrorMetadata;
use hikyaku_cluster_tests::operator::{Answer, operate};
use hikyaku_cluster_tests::process::Server;
use tokio::time::sleep;

use super::waiting::{LATEST, WAIT, healthy_at};
use super::{body, check, cluster_of, drain, unpack, url};

const QUEUE: &str = "load.fifo";

async fn finalize(server: &Server) -> anyhow::Result<Answer> {
    operate(&[server.admin()], &["cluster", "finalize"]).await
}

/// Checks that finalization fails, and names this member with this reason.
async fn blocked_by(server: &Server, member: &Server, reason: &str) -> anyhow::Result<()> {
    let result = finalize(server).await?;
    let address = member.peer_address().context("a member has an address")?;
    ensure!(
        result.said.contains(&format!("{address} {reason}")),
        "{result:?}"
    );
    ensure!(
        result.code == 3 && result.shown["format_level"] == 4,
        "{result:?}"
    );
    Ok(())
}

async fn replace(server: &mut Server, program: Option<&Path>) -> anyhow::Result<()> {
    ensure!(server.terminate().await?.success(), "{}", server.log_tail());
    server.use_binary(program);
    server.restart().await
}

/// Whether a level 4 release would accept the volume's `node` file.
fn allows_rollback(server: &Server) -> anyhow::Result<bool> {
    Ok(fs::read_to_string(server.data_dir().join("node"))?.starts_with("hikyaku node 1\n"))
}

/// The operator's steps. `sent` counts acknowledged messages; more must follow each step.
async fn upgrade(
    nodes: &mut [Server],
    previous: Option<&Path>,
    sent: &Cell<u32>,
) -> anyhow::Result<()> {
    let progress = async || {
        let before = sent.get();
        WAIT.until("more sends", async || Ok(sent.get() >= before + 7))
            .await
    };
    for node in nodes.iter_mut() {
        replace(node, None).await?;
        progress().await?;
    }
    healthy_at(&nodes[0], 4).await?;

    nodes[2].terminate().await?;
    blocked_by(&nodes[0], &nodes[2], "is unreachable").await?;
    ensure!(allows_rollback(&nodes[2])?);
    nodes[2].use_binary(previous);
    nodes[2].restart().await?;
    healthy_at(&nodes[0], 4).await?;
    if previous.is_some() {
        blocked_by(&nodes[0], &nodes[2], "only supports format level 4").await?;
        replace(&mut nodes[2], None).await?;
        healthy_at(&nodes[0], 4).await?;
    }

    for before in [4, LATEST] {
        let result = finalize(&nodes[0]).await?.well()?;
        ensure!(
            result["previous_level"] == before && result["format_level"] == LATEST,
            "{result}"
        );
        progress().await?;
    }

    // One node restarts from its checkpoints, the others from their logs.
    replace(&mut nodes[0], None).await?;
    for node in &mut nodes[1..] {
        progress().await?;
        let is_marked = async || Ok(matches!(allows_rollback(node), Ok(false)));
        WAIT.until("the level in the volume", is_marked).await?;
        node.kill()?;
        if previous.is_some() {
            node.use_binary(previous);
            node.launch()?;
            ensure!(!node.ended().await?.success());
            node.logged("the cluster is finalized; run hikyaku").await?;
            node.use_binary(None);
        }
        node.restart().await?;
    }
    if previous.is_some() {
        let mut joining = Server::joining_on(nodes, [127, 0, 0, 1].into())?;
        joining.use_binary(previous);
        joining.launch()?;
        joining
            .logged(&format!("format version {LATEST} is unknown"))
            .await?;
    }
    progress().await?;
    // Had the older node become a member, it would now be reported as down.
    healthy_at(&nodes[0], LATEST).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn one_version_finalizes_old_volumes_and_restarts_under_load() -> anyhow::Result<()> {
    upgrade_under_load(None).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs HIKYAKU_LEVEL_4_BIN; run it for each new format level"]
async fn a_level_4_release_is_upgraded_under_load() -> anyhow::Result<()> {
    let previous = env::var_os("HIKYAKU_LEVEL_4_BIN")
        .context("HIKYAKU_LEVEL_4_BIN must name the binary of a release at format level 4")?;
    upgrade_under_load(Some(Path::new(&previous))).await
}

async fn upgrade_under_load(previous: Option<&Path>) -> anyhow::Result<()> {
    let mut nodes = cluster_of("level-4-cluster.tar.gz")?;
    nodes.iter_mut().for_each(|node| node.use_binary(previous));
    Server::restart_all(&mut nodes).await?;
    let mut router = Server::routing(&nodes)?;
    router.require_keys()?;
    let fixture_key = nodes[0].folder().join("cluster/sealing.key");
    std::fs::copy(fixture_key, router.sealing_key_file())?;
    router.use_binary(previous);

    let key = operate(&[nodes[0].admin()], &["key", "create", "000000000000"]).await?;
    let key = key.well()?;
    let id = key["access_key_id"].as_str().context("a key has an id")?;
    let secret = key["secret"].as_str().context("a key has a secret")?;
    let mut connection = nodes[0].connect().await?;
    let queue_url = connection
        .create_queue(QUEUE, &[("FifoQueue", "true")])
        .await?;
    router.restart().await?;
    let credentials = Credentials::new(id, secret, None, None, "tests");
    let sqs = crate::sdk::client(router.address(), credentials, RetryConfig::standard());

    let (sent, done) = (Cell::new(0), Cell::new(false));
    let load = async {
        while !done.get() {
            let number = sent.get();
            sqs.send_message()
                .queue_url(&queue_url)
                .message_body(body(QUEUE, number))
                .message_group_id((number % 7).to_string())
                .message_deduplication_id(number.to_string())
                .send()
                .await?;
            sent.set(number + 1);
            sleep(Duration::from_millis(100)).await;
        }
        anyhow::Ok(())
    };
    let steps = async {
        upgrade(&mut nodes, previous, &sent).await?;
        done.set(true);
        Ok(())
    };
    tokio::try_join!(load, steps)?;

    // The router still follows the catalogue.
    let created = sqs.create_queue().queue_name("later").send().await?;
    let send = sqs.send_message().set_queue_url(created.queue_url);
    send.message_body("later").send().await?;
    operate(&[nodes[0].admin()], &["key", "disable", id])
        .await?
        .well()?;
    let is_revoked = async || {
        let listed = sqs.list_queues().send().await;
        Ok(listed.is_err_and(|error| error.code() == Some("InvalidClientTokenId")))
    };
    WAIT.until("the revocation", is_revoked).await?;

    let mut connection = nodes[1].connect().await?;
    let queue_url = url(&mut connection, QUEUE).await?;
    let mut received = drain(&mut connection, &queue_url).await?;
    let mut received = received.remove(QUEUE).unwrap_or_default();
    ensure!(super::in_order(&received), "out of order: {received:?}");
    received.sort_unstable();
    ensure!(
        received.iter().copied().eq(0..sent.get()),
        "{received:?} of {sent:?}"
    );
    check(&mut connection).await
}

#[tokio::test(crate = "seeded")]
async fn a_single_node_finalizes_by_itself_only_if_configured_to() -> anyhow::Result<()> {
    let mut held = Server::alone(&["--cluster-auto-finalize", "false"])?;
    unpack("first-release-dev.tar.gz", held.folder())?;
    held.place(held.folder().join("dev"));
    held.restart().await?;
    healthy_at(&held, 4).await?;
    held.terminate().await?;
    ensure!(allows_rollback(&held)?);

    let mut dev = Server::alone(&[])?;
    dev.place(held.data_dir());
    dev.restart().await?;
    healthy_at(&dev, LATEST).await
}
