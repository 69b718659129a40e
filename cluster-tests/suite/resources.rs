//! The server under a memory limit and on a full file system, and connections to a host that drops packets.
//!
//! These tests mount file systems, so they need root, and `.ci/run resources` runs them:
//! `cargo test -p hikyaku-suite -- --ignored resources::`.

mod silent_address;

use std::fs::File;
use std::io::{ErrorKind, Write};
use std::path::Path;
use std::process::Command;

use anyhow::{Context, ensure};
use hikyaku_chaos::client::Wanted;
use hikyaku_cluster_tests::process::{Server, binary};

use super::volume::Volume;

const MIB: u64 = 1 << 20;
const MESSAGES: usize = 20;

/// For a private mount namespace: simulates cgroups with a memory limit of `$1`, and prints the configuration of `$0`.
const UNDER_LIMIT: &str = r#"
for point in $(findmnt --list --noheadings --types cgroup,cgroup2 --output TARGET); do
    mount -t tmpfs limit "$point"
    echo "$1" | tee "$point/memory.max" >"$point/memory.limit_in_bytes"
done
exec "$0" server --print-config"#;

fn memory_budget_under(limit_bytes: u64) -> anyhow::Result<u64> {
    let output = Command::new("unshare")
        .args(["--mount", "sh", "-ec", UNDER_LIMIT])
        .arg(binary()?)
        .arg(limit_bytes.to_string())
        .output()?;
    ensure!(output.status.success(), "{output:?}");
    let config = String::from_utf8(output.stdout)?;
    let line = config
        .lines()
        .find(|it| it.starts_with("limits.memory_bytes "));
    let value = line.and_then(|it| it.split('"').nth(1));
    Ok(value.context("the budget is printed")?.parse()?)
}

#[test]
#[ignore = "needs root and mounted cgroups"]
fn the_memory_budget_follows_the_cgroup_limit() -> anyhow::Result<()> {
    let budget_mib = memory_budget_under(256 * MIB)? / MIB;
    assert!(
        budget_mib <= 128,
        "a budget of {budget_mib} MiB under a limit of 256 MiB"
    );
    assert_eq!(memory_budget_under(2_048 * MIB)?, 1_024 * MIB);
    Ok(())
}

/// Takes all free space, as another program on the same file system might.
fn fill(directory: &Path) -> anyhow::Result<()> {
    let mut file = File::options()
        .create(true)
        .append(true)
        .open(directory.join("filler"))?;
    for bytes in [1 << 20, 4 << 10] {
        let block = vec![1; bytes];
        let error = loop {
            if let Err(error) = file.write_all(&block) {
                break error;
            }
        };
        ensure!(error.kind() == ErrorKind::StorageFull, error);
        file.sync_all()?;
    }
    Ok(())
}

/// Starts a server on the volume and sends [`MESSAGES`] to a queue. Returns the queue's URL too.
async fn server_with_backlog(volume: &Volume) -> anyhow::Result<(Server, String)> {
    let mut server = Server::alone(&[])?;
    server.place(volume.mounted().join("data"));
    server.restart().await?;
    let mut connection = server.connect().await?;
    let url = connection.create_queue("orders", &[]).await?;
    for number in 0..MESSAGES {
        connection.send_text(&url, &number.to_string()).await?;
    }
    Ok((server, url))
}

/// Receives and deletes the backlog, and fills the volume before each message.
async fn drain_while_full(server: &Server, volume: &Volume, url: &str) -> anyhow::Result<()> {
    let mut connection = server.connect().await?;
    for number in 0..MESSAGES {
        fill(&volume.mounted())?;
        let wanted = Wanted {
            max: 1,
            visibility_timeout: Some(600),
            wait: Some(10),
        };
        let failed = |action| format!("{action} {number} on a full disk\n{}", server.log_tail());
        let received = connection.receive(url, wanted).await;
        let mut received = received.with_context(|| failed("receive"))?;
        let message = received.pop().with_context(|| failed("empty receive"))?;
        let deleted = connection.delete(url, &[message.receipt_handle]).await;
        for entry in deleted.with_context(|| failed("delete"))? {
            entry.with_context(|| failed("delete"))?;
        }
    }
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root, btrfs and a loop device"]
async fn receives_and_deletes_continue_on_a_full_btrfs() -> anyhow::Result<()> {
    let volume = Volume::new("btrfs", 160 * MIB)?;
    let (server, url) = server_with_backlog(&volume).await?;
    drain_while_full(&server, &volume, &url).await
}

/// At startup, the node writes to its catalogue cache and records the end of its bootstrap.
#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root, btrfs and a loop device"]
async fn a_node_restarts_on_a_full_btrfs() -> anyhow::Result<()> {
    let volume = Volume::new("btrfs", 160 * MIB)?;
    let (mut server, url) = server_with_backlog(&volume).await?;
    server.kill()?;
    // As if the disk had filled just before the node recorded that its bootstrap was complete.
    let membership = server.data_dir().join("cluster");
    let text = std::fs::read_to_string(&membership)?.replace("groups founded", "groups new");
    ensure!(text.contains("groups new"), "{text}");
    std::fs::write(&membership, text)?;
    fill(&volume.mounted())?;
    server.restart().await?;
    drain_while_full(&server, &volume, &url).await
}
