//! Backups that releases have written still verify and restore.
//!
//! For a new backup format: `HIKYAKU_BIN=its binary HIKYAKU_FIXTURE=its fixture cargo test -p hikyaku-suite --
//! --ignored writes_a_backup_fixture`.

use std::process::Command;
use std::{env, fs};

use anyhow::{Context, ensure};
use serde_json::{Value, json};

use super::contents::{LASTING, UNDELIVERED, fill};
use super::node::{Node, bodies};

/// Beside the backup in a fixture: the messages of [`LASTING`].
const MESSAGES: &str = "messages.json";

async fn messages(node: &Node) -> anyhow::Result<Value> {
    let mut all = json!({});
    for queue in LASTING {
        all[queue] = node.messages(queue).await?.into();
    }
    Ok(all)
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_of_format_1_verifies_and_restores() -> anyhow::Result<()> {
    let node = Node::start(2).await?;
    let folder = node.server.folder();
    let fixture = concat!(env!("CARGO_MANIFEST_DIR"), "/../fixtures/backup-1.tar.gz");
    let mut tar = Command::new("tar");
    let tar = tar.args(["xzf", fixture, "-C"]).arg(folder);
    ensure!(tar.status()?.success(), "tar failed");

    node.backup("verify", &node.location()).await?;
    let restored = node.backup("restore", &node.location()).await?;
    let counts = ["queues", "topics", "subscriptions", "messages", "history"];
    assert_eq!(counts.map(|it| restored[it].clone()), [7, 1, 1, 20, 2]);
    let expected: Value = serde_json::from_slice(&fs::read(folder.join(MESSAGES))?)?;
    assert_eq!(messages(&node).await?, expected);
    assert_eq!(bodies(&node.messages("subscriber").await?), UNDELIVERED);
    let acme = node.run("tenant show acme").await?;
    ensure!(acme["plan"] == "pro" && acme["keys"] == 1, "{acme}");
    let audit = "audit --from 2026-01-01 --action CreateTenant";
    assert_eq!(node.run(audit).await?[0]["details"]["name"], "acme");
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
#[ignore = "it writes a file, and checks nothing"]
async fn writes_a_backup_fixture() -> anyhow::Result<()> {
    let fixture = env::var_os("HIKYAKU_FIXTURE").context("HIKYAKU_FIXTURE names no file")?;
    let node = Node::start(3).await?;
    let folder = node.server.folder();
    fill(&node).await?;
    node.backup("create", &node.location()).await?;
    fs::write(folder.join(MESSAGES), messages(&node).await?.to_string())?;
    let mut tar = Command::new("tar");
    let tar = tar.arg("czf").arg(fixture).arg("-C").arg(folder);
    let status = tar.args(["backups", MESSAGES]).status()?;
    ensure!(status.success(), "tar failed");
    Ok(())
}
