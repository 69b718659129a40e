//! `hikyaku key`: the access keys of tenants.

use super::connection::Connection;
use super::table::Table;
use super::{ConnectionArgs, block_on, note};
use clap::{Args, Subcommand};
use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::AccessKeyChange;
use serde_json::{Value, json};

#[derive(Debug, Args)]
pub struct Key {
    #[command(flatten)]
    args: ConnectionArgs,

    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Create an access key and print its secret. The secret cannot be retrieved later.
    Create {
        /// The tenant's id or name.
        tenant: String,

        /// A description of the key's purpose.
        #[arg(long, default_value = "", hide_default_value = true)]
        description: String,
    },
    /// List access keys, without their secrets.
    List {
        /// List only the keys of the tenant with this id or name.
        #[arg(long)]
        tenant: Option<String>,
    },
    /// Disable an access key. Requests signed with it are rejected until it is enabled again.
    Disable(One),
    /// Enable a disabled access key.
    Enable(One),
    /// Delete an access key permanently.
    Delete(One),
}

#[derive(Debug, Args)]
struct One {
    /// The access key id.
    key: String,
}

impl Key {
    pub fn run(self) -> anyhow::Result<()> {
        let args = &self.args;
        match self.command {
            Command::Create {
                tenant,
                description,
            } => block_on(create(args, tenant, description)),
            Command::List { tenant } => block_on(list(args, tenant.unwrap_or_default())),
            Command::Disable(one) => block_on(change(args, one, AccessKeyChange::Disable)),
            Command::Enable(one) => block_on(change(args, one, AccessKeyChange::Enable)),
            Command::Delete(one) => block_on(change(args, one, AccessKeyChange::Delete)),
        }
    }
}

async fn create(args: &ConnectionArgs, tenant: String, description: String) -> anyhow::Result<()> {
    let request = wire::CreateAccessKeyRequest {
        tenant,
        description,
    };
    let mut connection = Connection::open(args).await?;
    let (key, secret) = connection.create_access_key(request).await?;
    note("save the secret now: it cannot be retrieved later");
    let mut json = json_of(&key);
    json["secret"] = Value::from(&*secret);
    let mut table = Table::new(&["TENANT", "ACCESS KEY", "SECRET"]).named_by("ACCESS KEY");
    table.row([key.tenant, key.key, secret]);
    args.output.print(&table, || json)
}

async fn list(args: &ConnectionArgs, tenant: String) -> anyhow::Result<()> {
    let keys = Connection::open(args).await?.access_keys(tenant).await?;
    let mut table = Table::new(&["ACCESS KEY", "TENANT", "STATE", "SEALED BY", "DESCRIPTION"]);
    for key in &keys {
        table.row([
            &*key.key,
            &*key.tenant,
            state(key),
            &format!("{:08x}", key.sealed_by),
            &*key.description,
        ]);
    }
    args.output
        .print(&table, || keys.iter().map(json_of).collect())
}

async fn change(args: &ConnectionArgs, one: One, change: AccessKeyChange) -> anyhow::Result<()> {
    let mut connection = Connection::open(args).await?;
    connection.change_access_key(one.key, change).await
}

fn state(key: &wire::AccessKey) -> &'static str {
    if key.active { "active" } else { "disabled" }
}

fn json_of(key: &wire::AccessKey) -> Value {
    json!({
        "access_key_id": key.key,
        "tenant": key.tenant,
        "state": state(key),
        "description": key.description,
        "created_at_ms": key.created_at_ms,
        "sealed_by": format!("{:08x}", key.sealed_by),
    })
}
