//! Commands that are killed or run side by side, and what a later one reuses.

use std::fs;
use std::path::Path;

use anyhow::{Context, ensure};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use super::node::{Node, WAIT, rejected, text};

/// Whether there is a complete file in or below a folder. The name of an incomplete one has a `#`.
fn has_file(path: &Path) -> bool {
    let mut entries = fs::read_dir(path).into_iter().flatten().flatten();
    entries.any(|it| match it.path().is_dir() {
        true => has_file(&it.path()),
        false => !it.file_name().to_string_lossy().contains('#'),
    })
}

fn written_percent(created: &Value) -> anyhow::Result<u64> {
    let bytes = |field: &str| created[field].as_u64().context("a size");
    Ok(100 * bytes("written_bytes")? / bytes("size_bytes")?)
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_reuses_what_a_killed_one_and_a_complete_one_wrote() -> anyhow::Result<()> {
    let node = Node::start(1).await?;
    let location = node.location();
    // Two packs.
    node.fill("q", 32, 250_000).await?;
    let mut killed = node.spawn_backup("create --rate 2", &location)?;
    WAIT.until("a pack", async || Ok(has_file(&location.join("indexes"))))
        .await?;
    killed.kill().await?;
    assert_eq!(node.backup("list", &location).await?, json!([]));

    for percent_max in [50, 10] {
        let created = node.backup("create --rate 0", &location).await?;
        let is_small = written_percent(&created)? < percent_max;
        ensure!(is_small && created["messages"] == 32, "{created}");
    }
    node.backup("verify --all", &location).await.map(drop)
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_restore_rejects_sends_and_resumes_without_duplicates() -> anyhow::Result<()> {
    const QUEUES: [&str; 2] = ["a", "b.fifo"];
    let (source, target) = tokio::try_join!(Node::start(1), Node::start(2))?;
    let location = source.location();
    source.fill(QUEUES[0], 20, 100).await?;
    source.fill(QUEUES[1], 24, 100_000).await?;
    let created = source.backup("create", &location).await?;

    // After its first 2 MiB, it waits for 40 s.
    let mut killed = target.spawn_backup("restore --rate 0.05", &location)?;
    WAIT.until("messages", async || Ok(target.count(QUEUES[1]).await? > 0))
        .await?;
    killed.kill().await?;
    ensure!(target.count(QUEUES[1]).await? < 24);
    rejected(&target.try_run("send a new").await?, "restore")?;
    let id = text(&created, "id")?;
    for line in ["queue resume a", "queue pause a", "queue purge a --yes"] {
        rejected(&target.try_run(line).await?, "restore")?;
    }
    assert_eq!(target.run("receive a").await?, json!([]));
    assert_eq!(target.run("queue show a").await?["RestoringFrom"], id);
    for list in ["queue list", "queue list --all-tenants"] {
        assert_eq!(target.run(list).await?[0]["RestoringFrom"], id, "{list}");
    }

    // A scheduled backup and prune must not delete the only copy.
    let partial = target.try_backup("create", &location).await?;
    rejected(&partial, "being restored")?;
    let partial = partial.shown;
    ensure!(
        partial["queues"] == 0 && partial["messages"] == 0,
        "{partial}"
    );
    let prune = format!("prune --keep 0 --cluster {}", text(&created, "cluster")?);
    assert_eq!(
        target.backup(&prune, &location).await?["deleted"],
        json!([])
    );

    let restore = format!("restore --backup {id}");
    let restored = target.backup(&restore, &location).await?;
    ensure!(restored["messages"] == 44, "{restored}");
    for queue in QUEUES {
        let (before, after) = tokio::try_join!(source.messages(queue), target.messages(queue))?;
        ensure!(before == after, "{queue} differs");
    }
    ensure!(target.run("queue show a").await?["RestoringFrom"].is_null());
    target.run("send a new").await?;
    assert_ne!(target.run("receive a").await?, json!([]));
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn prune_breaks_neither_a_kept_backup_nor_a_running_one() -> anyhow::Result<()> {
    let node = Node::start(1).await?;
    let location = node.location();
    node.fill("kept", 50, 1_000).await?;
    let first = node.backup("create", &location).await?;
    node.fill("dropped", 50, 4_000).await?;
    let second = node.backup("create", &location).await?;
    node.run("queue delete dropped --yes").await?;
    node.backup("create", &location).await?;

    let planned = node.backup("prune --keep 1 --dry-run", &location).await?;
    let pruned = node.backup("prune --keep 1", &location).await?;
    assert_eq!(pruned["deleted"], json!([first["id"], second["id"]]));
    let is_freed = pruned["freed_bytes"].as_u64() > Some(200_000);
    ensure!(is_freed && pruned == planned, "{pruned} {planned}");
    node.backup("verify --all", &location).await?;

    // The running backup relies on a pack whose only backup is deleted meanwhile.
    node.fill("new", 10, 20_000).await?;
    let mut running = node.spawn_backup("create --rate 0.1", &location)?;
    WAIT.until("a lease", async || Ok(has_file(&location.join("leases"))))
        .await?;
    let pid = running.id().and_then(|it| Pid::from_raw(it.cast_signed()));
    let pid = pid.context("it runs")?;
    kill_process(pid, Signal::STOP)?;
    let prune = format!("prune --keep 0 --cluster {}", text(&first, "cluster")?);
    let pruned = node.backup(&prune, &location).await?;
    ensure!(pruned["is_deferred"] == true, "{pruned}");
    kill_process(pid, Signal::CONT)?;
    ensure!(running.wait().await?.success());

    node.backup("prune --keep 1", &location).await?;
    node.backup("verify --all", &location).await?;
    node.backup("restore --queue kept --as copy", &location)
        .await?;
    assert_eq!(node.messages("copy").await?, node.messages("kept").await?);
    Ok(())
}
