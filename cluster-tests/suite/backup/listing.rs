//! `hikyaku backup show`.

use std::fs;

use serde_json::{Value, json};

use super::node::{Node, rejected, text};

#[tokio::test(crate = "seeded")]
async fn show_lists_tenants_queues_and_topics_even_without_their_messages() -> anyhow::Result<()> {
    let node = Node::start(2).await?;
    let location = &node.location();
    node.fill("orders", 7, 10).await?;
    node.run_all(&[
        "topic create events",
        "tenant create idle",
        "tenant create gone",
        "tenant delete gone --yes",
    ])
    .await?;
    let created = node.backup("create", location).await?;
    let id = text(&created, "id")?;
    node.fill("later", 1, 10).await?;
    node.backup("create", location).await?;

    let show_first = format!("show --backup {id}");
    let shown = node.backup(&show_first, location).await?;
    let tenants = shown["tenants"].as_array().into_iter().flatten();
    let names: Vec<_> = tenants.map(|tenant| tenant["name"].clone()).collect();
    assert_eq!(names, ["default", "idle"]);
    assert_eq!(
        shown["tenants"][0]["queues"],
        json!([{"name": "orders", "messages": 7, "history": 0}])
    );
    assert_eq!(shown["tenants"][0]["topics"][0]["name"], "events");
    let latest = node.backup("show --tenant default", location).await?;
    assert_eq!(latest["tenants"][0]["queues"][0]["name"], "later");
    assert_eq!(latest["tenants"][1], Value::Null);
    rejected(
        &node.try_backup("show --tenant gone", location).await?,
        "has no tenant",
    )?;

    let manifest: Value =
        serde_json::from_slice(&fs::read(location.join(format!("backups/{id}.json")))?)?;
    let list = text(&manifest["sections"][0]["lists"][0], "sha256")?;
    fs::remove_file(location.join("objects").join(list))?;
    let partial = node.try_backup(&show_first, location).await?;
    rejected(&partial, list)?;
    assert_eq!(partial.shown["tenants"][0]["queues"][0]["name"], "orders");
    Ok(())
}
