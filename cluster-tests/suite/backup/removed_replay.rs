//! A subscription that still gets messages from the archive after the removal of its replay.

use super::node::Node;

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_names_a_subscription_that_had_not_caught_up() -> anyhow::Result<()> {
    let (source, target) = tokio::try_join!(Node::start(1), Node::start(1))?;
    source
        .run_all(&[
            "tenant create acme",
            "queue create jobs.fifo --tenant acme",
            r#"topic create log.fifo ContentBasedDeduplication=true ArchivePolicy={"MessageRetentionPeriod":"1"} --tenant acme"#,
            "publish log.fifo archived --group g --tenant acme",
            "topic subscribe log.fifo jobs.fifo --tenant acme",
            // Keeps the replay from taking steps.
            "tenant suspend acme",
            r#"topic set log.fifo --subscription jobs.fifo ReplayPolicy={"PointType":"Timestamp","StartingPoint":"2020-01-01T00:00:00Z"} --tenant acme"#,
            "publish log.fifo withheld --group g --tenant acme",
            "topic set log.fifo --subscription jobs.fifo ReplayPolicy={} --tenant acme",
        ])
        .await?;
    let location = source.location();
    source.backup("create", &location).await?;

    let restored = target.backup("restore", &location).await?.to_string();
    assert!(restored.contains("its removed replay"), "{restored}");
    Ok(())
}
