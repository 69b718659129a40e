//! A dry run has the outcome of the run, also for publishes that are encrypted for a tenant that is not restored.

use std::path::Path;

use anyhow::ensure;
use hikyaku_cluster_tests::requests::allow_everybody;
use serde_json::{Value, json};

use super::contents::{UNDELIVERED, fill_outbox};
use super::lineage::{NEW_KEY, OLD_KEY, back_up};
use super::node::{Node, bodies, rejected};

async fn encrypting() -> anyhow::Result<Node> {
    let node = Node::start(1).await?;
    node.run("encryption enable --yes").await?;
    Ok(node)
}

/// A topic of `acme` has a backlog for a queue of the default tenant.
async fn with_foreign_backlog() -> anyhow::Result<Node> {
    let node = encrypting().await?;
    let policy = allow_everybody("sqs:SendMessage");
    node.run_all(&[
        "tenant create acme",
        &format!("queue create subscriber Policy={policy}"),
    ])
    .await?;
    node.fill("ballast", 1, 100).await?;
    fill_outbox(&node).await?;
    Ok(node)
}

/// Returns the summary that the dry run and the run agree on.
async fn rehearse_and_restore(node: &Node, line: &str, location: &Path) -> anyhow::Result<Value> {
    let before = node.run("queue list").await?.as_array().map(Vec::len);
    let planned = node.backup(&format!("{line} --dry-run"), location).await?;
    assert_eq!(
        node.run("queue list").await?.as_array().map(Vec::len),
        before
    );
    assert_eq!(node.backup(line, location).await?, planned);
    Ok(planned)
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_tenant_gets_its_backlog_from_the_topic_of_one_that_is_not_restored() -> anyhow::Result<()>
{
    let (source, target) = tokio::try_join!(with_foreign_backlog(), encrypting())?;
    let location = source.location();
    source.backup("create", &location).await?;

    let restored = rehearse_and_restore(&target, "restore --tenant default", &location).await?;
    assert_eq!(bodies(&target.messages("subscriber").await?), UNDELIVERED);
    ensure!(
        restored["messages"] == 3 && restored["left_out"]["subscriptions"][0].is_string(),
        "{restored}"
    );
    rejected(&target.try_run("tenant show acme").await?, "acme")
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn the_summary_names_what_was_left_out() -> anyhow::Result<()> {
    let (source, target) = tokio::try_join!(Node::start(1), Node::start(1))?;
    let location = source.location();
    for node in [&source, &target] {
        node.run_all(&["tenant create acme", "topic create news"])
            .await?;
        node.fill("both", 2, 10).await?;
    }
    source.fill("new", 3, 10).await?;
    source.backup("create", &location).await?;

    let restored = rehearse_and_restore(&target, "restore --skip-existing", &location).await?;
    ensure!(
        restored["messages"] == 3 && restored["complete"] == false,
        "{restored}"
    );
    let left_out = json!({
        "issuers": [], "iam_roles": [],
        "tenants": ["acme"], "queues": ["000000000000/both"], "topics": ["000000000000/news"], "messages": 2,
        "access_keys": [], "subscriptions": [], "objects": [], "unfinished_restores": [],
        "event_buses": [], "schedule_groups": [],
    });
    assert_eq!(restored["left_out"], left_out);
    let copy = target
        .backup("restore --queue both --as copy", &location)
        .await?;
    ensure!(copy["complete"] == true, "{copy}");
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_backlog_that_cannot_be_decrypted_stops_a_restore_before_its_first_change()
-> anyhow::Result<()> {
    let (source, mut resealed, mut target) =
        tokio::try_join!(with_foreign_backlog(), encrypting(), Node::start(1))?;
    let location = source.location();
    let restore = back_up(&source, &location).await? + " --tenant default";
    // The new sealing key then opens the data keys of the subscriber, but not those of the topic's owner.
    resealed.backup(&restore, &location).await?;
    resealed.restart_with(&[NEW_KEY, OLD_KEY]).await?;
    resealed.run("encryption reseal").await?;
    back_up(&resealed, &location).await?;
    target.restart_with(&[NEW_KEY]).await?;
    target.run("encryption enable --yes").await?;

    for line in [&format!("{restore} --dry-run"), &restore] {
        let answer = target.try_backup(line, &location).await?;
        rejected(&answer, "Nothing was changed; leave that out")?;
    }
    assert_eq!(target.run("queue list").await?, json!([]));
    let skipping = format!("{restore} --skip-unreadable");
    let restored = rehearse_and_restore(&target, &skipping, &location).await?;
    ensure!(
        restored["messages"] == 1 && restored["left_out"]["messages"] == 2,
        "{restored}"
    );
    Ok(())
}
