//! The order and the pruning of backups that were taken with wrong clocks.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use anyhow::Context;
use hikyaku_admin_api::v1::time;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::node::{Node, text};

const DAY_MS: i64 = 86_400_000;

#[derive(Clone, Copy, PartialEq)]
enum Release {
    Current,
    /// 0.9, whose manifests have only the times of the client.
    Old,
}

fn manifest_path(location: &Path, id: &str) -> PathBuf {
    location.join(format!("backups/{id}.json"))
}

/// Takes a backup, and rewrites it as if a clock had been off by some days. Returns its id.
async fn create(
    node: &Node,
    location: &Path,
    release: Release,
    days: i64,
) -> anyhow::Result<String> {
    let created = node.backup("create", location).await?;
    let path = manifest_path(location, text(&created, "id")?);
    let mut manifest: serde_json::Map<_, _> = serde_json::from_slice(&fs::read(&path)?)?;
    if release == Release::Old {
        manifest.remove("order_ms");
        manifest.remove("corrections");
    }
    for field in ["started_at_ms", "finished_at_ms", "order_ms"] {
        if let Some(value) = manifest.get_mut(field) {
            *value = json!(value.as_i64().context(field)? + days * DAY_MS);
        }
    }
    let started = time::format(manifest["started_at_ms"].as_u64().context("a time")?);
    let bytes = serde_json::to_vec(&manifest)?;
    let checksum = Sha256::digest(&bytes)
        .iter()
        .take(6)
        .fold(0, |sum: u64, byte| (sum << 8) | u64::from(*byte));
    let id = format!("{}Z-{checksum:012x}", started[..19].replace(['-', ':'], ""));
    fs::remove_file(path)?;
    let path = manifest_path(location, &id);
    fs::write(&path, bytes)?;
    // A whole second would stand for any time within it.
    let written_ms = path
        .metadata()?
        .modified()?
        .duration_since(SystemTime::UNIX_EPOCH)?
        .as_millis() as u64;
    File::open(path)?
        .set_modified(SystemTime::UNIX_EPOCH + Duration::from_millis(written_ms | 1))?;
    Ok(id)
}

async fn listed(node: &Node, location: &Path) -> anyhow::Result<Vec<Value>> {
    let list = node.backup("list", location).await?;
    let backups = list.as_array().context("a list")?;
    Ok(backups.iter().map(|backup| backup["id"].clone()).collect())
}

fn postdate(path: &Path, days: u64) -> anyhow::Result<()> {
    let modified = path.metadata()?.modified()? + Duration::from_secs(days * 86_400);
    Ok(File::open(path)?.set_modified(modified)?)
}

/// Gives the manifests the times of a later copy that wrote the newest first.
fn copy_in_reverse(location: &Path, ids: &[String]) -> anyhow::Result<()> {
    for (days, id) in (10..).zip(ids.iter().rev()) {
        postdate(&manifest_path(location, id), days)?;
    }
    Ok(())
}

#[tokio::test(crate = "seeded")]
async fn a_backup_from_the_future_precedes_later_ones_of_every_cluster() -> anyhow::Result<()> {
    let (node, other) = tokio::try_join!(Node::start(1), Node::start(1))?;
    let location = &node.location();
    let ids = [
        create(&node, location, Release::Current, 1).await?,
        create(&other, location, Release::Current, 0).await?,
        create(&node, location, Release::Current, 0).await?,
    ];
    copy_in_reverse(location, &ids)?;
    assert_eq!(listed(&node, location).await?, ids);
    assert_eq!(node.backup("verify", location).await?[0]["id"], ids[2]);
    assert_eq!(
        node.backup("prune --keep 1", location).await?["deleted"],
        json!([ids[0]])
    );
    Ok(())
}

#[tokio::test(crate = "seeded")]
async fn backups_of_an_old_client_are_ordered_despite_its_clock_and_a_copy() -> anyhow::Result<()> {
    let node = Node::start(1).await?;
    let (location, mut ids) = (&node.location(), Vec::new());
    for days in [0, 1, 0, -1, -2, 0] {
        ids.push(create(&node, location, Release::Old, days).await?);
    }
    assert_eq!(listed(&node, location).await?, ids);
    let pruned = node
        .backup("prune --keep 1 --keep-within 12h", location)
        .await?;
    assert_eq!(pruned["deleted"], json!([]));

    ids.push(create(&node, location, Release::Current, 0).await?);
    ids.push(create(&node, location, Release::Old, 0).await?);
    copy_in_reverse(location, &ids)?;
    assert_eq!(listed(&node, location).await?, ids);
    Ok(())
}

#[tokio::test(crate = "seeded")]
async fn keep_within_holds_if_the_client_or_the_latest_backup_is_ahead() -> anyhow::Result<()> {
    let node = Node::start(1).await?;
    for (name, days) in [("client", [-40, -31, -30]), ("backup", [-10, -1, 30])] {
        let (location, mut ids) = (&node.location().join(name), Vec::new());
        for days in days {
            ids.push(create(&node, location, Release::Current, days).await?);
        }
        let pruned = node
            .backup("prune --keep 1 --keep-within 7d", location)
            .await?;
        assert_eq!(pruned["deleted"], json!([ids[0]]), "{name}");
    }
    Ok(())
}

#[tokio::test(crate = "seeded")]
async fn prune_deletes_what_a_killed_backup_from_the_future_left() -> anyhow::Result<()> {
    let node = Node::start(1).await?;
    let location = &node.location();
    node.backup("create", location).await?;
    let lease = location.join("leases/create-0");
    let partial = location.join(format!("objects/{}#1", "0".repeat(64)));
    let foreign = location.join("objects/notes#1");
    for path in [&lease, &partial, &foreign] {
        fs::write(path, "12345")?;
    }
    assert_eq!(
        node.backup("prune --keep 1", location).await?["is_deferred"],
        true
    );
    assert!(partial.exists());

    postdate(&lease, 1)?;
    assert_eq!(
        node.backup("prune --keep 1", location).await?["freed_bytes"],
        5
    );
    assert_eq!(
        [lease, partial, foreign].map(|path| path.exists()),
        [false, false, true]
    );
    Ok(())
}
