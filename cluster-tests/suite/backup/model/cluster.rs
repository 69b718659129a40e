//! Starts clusters that require access keys, and compares them with the ledger.

use std::collections::BTreeMap;

use anyhow::{Context, ensure};
use hikyaku_chaos::client::{CallError, Connection};
use hikyaku_client::{Credentials, SqsClient};
use hikyaku_cluster_tests::process::{Server, TIMEOUT};
use serde_json::json;

use super::ledger::{Tenant, Tenants};
use crate::backup::node::{Node, WAIT, bodies, text};

/// The queue of every tenant.
pub const QUEUE: &str = "jobs.fifo";

pub struct AccessKey {
    pub id: String,
    pub secret: String,
}

pub async fn start(sealing_key: u8) -> anyhow::Result<Node> {
    let mut server = Server::alone(&["--multi-tenant", "--cluster-partitions", "1"])?;
    server.use_sealing_key()?;
    let mut node = Node { server };
    start_with_keys(&mut node, &[sealing_key]).await?;
    Ok(node)
}

pub async fn start_with_keys(node: &mut Node, sealing_keys: &[u8]) -> anyhow::Result<()> {
    node.server.write_sealing_keys(sealing_keys)?;
    node.server.restart().await?;
    let encrypts = async || Ok(node.try_run("encryption status").await?.shown["enabled"] == true);
    WAIT.until("encryption", encrypts).await
}

/// Checks what an operator sees, and which of all access keys ever created are accepted.
pub async fn check(node: &Node, expected: &Tenants, keys: &[AccessKey]) -> anyhow::Result<()> {
    let found = tenants(node, keys).await?;
    for name in expected.keys().chain(found.keys()) {
        let (found, expected) = (found.get(name), expected.get(name));
        ensure!(
            found == expected,
            "tenant {name} is {found:?}, expected {expected:?}"
        );
    }
    for (number, key) in keys.iter().enumerate() {
        let mut active = expected.values().filter(|tenant| !tenant.is_suspended);
        let is_valid = active.any(|tenant| tenant.keys.get(&number) == Some(&true));
        let agrees = async || Ok(is_accepted(node, key).await? == is_valid);
        WAIT.until(&format!("key {number} to be valid: {is_valid}"), agrees)
            .await?;
    }
    Ok(())
}

async fn tenants(node: &Node, created: &[AccessKey]) -> anyhow::Result<Tenants> {
    let (listed, listed_keys) = tokio::try_join!(node.run("tenant list"), node.run("key list"))?;
    let mut tenants = Tenants::new();
    for record in listed.as_array().context("a list")? {
        if record["state"] == "deleting" {
            continue;
        }
        let mut keys = BTreeMap::new();
        let all_keys = listed_keys.as_array().context("a list")?;
        for key in all_keys
            .iter()
            .filter(|key| key["tenant"] == record["tenant"])
        {
            let number = created
                .iter()
                .position(|known| key["access_key_id"] == known.id);
            keys.insert(number.context("an unknown key")?, key["state"] == "active");
        }
        let name = text(record, "name")?;
        let queue = format!("{QUEUE} --tenant {name}");
        let shown = node.run(&format!("queue show {queue}")).await?;
        let messages = node.messages(&queue).await?;
        let tenant = Tenant {
            is_suspended: record["state"] == "suspended",
            keys,
            is_shared: !shown["Attributes"]["Policy"].is_null(),
            messages: bodies(&messages).into_iter().map(str::to_owned).collect(),
        };
        tenants.insert(name.to_owned(), tenant);
    }
    Ok(tenants)
}

async fn is_accepted(node: &Node, key: &AccessKey) -> anyhow::Result<bool> {
    let (secret, region) = (key.secret.clone().into(), "us-east-1".to_owned());
    let credentials = Credentials::new(key.id.clone(), secret, None, region)?;
    let url = format!("http://{}", node.server.address());
    let mut connection = Connection::signed(SqsClient::new(&url, None, credentials, TIMEOUT)?);
    match connection.call("ListQueues", &json!({})).await {
        Ok(_) => Ok(true),
        Err(CallError::Refused { code, .. }) if code == "InvalidClientTokenId" => Ok(false),
        Err(error) => Err(error.into()),
    }
}
