//! `hikyaku key`: the access keys of tenants.

use super::policy::{self, PolicyArgs};
use super::provisioning;
use crate::commands::block_on;
use crate::connection::ConnectionArgs;
use crate::connection::admin::Connection;
use crate::connection::channel::Client;
use crate::output::note;
use crate::output::table::Table;
use crate::times::{Time, epoch_ms, or_never, to_second};
use anyhow::ensure;
use clap::{ArgGroup, Args, Subcommand};
use hikyaku_admin_api::v1;
use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::AccessKeyChange;
use serde_json::{Value, json};
use std::path::PathBuf;

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Create an access key and print its secret. The secret cannot be retrieved later.
    ///
    /// Without --policy, --send, --consume or --publish, the key has all permissions of its tenant.
    Create(Create),
    /// List access keys, without their secrets.
    List {
        /// List only the keys of the tenant with this id or name.
        #[arg(long)]
        tenant: Option<String>,
    },
    /// Show an access key with its policy.
    Show(One),
    /// Change the policy or expiry of an access key.
    Update(Update),
    /// Disable an access key. Requests signed with it are rejected until it is enabled again.
    Disable(One),
    /// Enable a disabled access key.
    Enable(One),
    /// Delete an access key permanently.
    Delete(One),
}

#[derive(Debug, Args)]
pub struct One {
    /// The access key id.
    key: String,
}

#[derive(Debug, Args)]
pub struct Create {
    /// The tenant's id or name.
    tenant: String,

    /// A description of the key's purpose.
    #[arg(long, default_value = "", hide_default_value = true)]
    description: String,

    #[command(flatten)]
    permissions: PolicyArgs,

    /// When the key expires: an RFC 3339 time, a date in UTC, or a duration such as `90d`. By default it never does.
    #[arg(long, value_name = "TIME", value_parser = Time::parse)]
    expires: Option<Time>,

    /// Make the command safe to repeat: for 24 hours, the same value returns the same key and secret.
    #[arg(long, value_name = "TEXT")]
    idempotency_key: Option<String>,
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("changes").required(true).multiple(true))]
pub struct Update {
    #[command(flatten)]
    one: One,

    /// Replace the key's policy with the IAM policy in this JSON file; `-` reads standard input.
    #[arg(long, value_name = "FILE", group = "changes")]
    policy: Option<PathBuf>,

    /// Remove the policy, which gives the key all permissions of its tenant.
    #[arg(long, group = "changes", conflicts_with = "policy")]
    no_policy: bool,

    /// When the key expires: an RFC 3339 time, a date in UTC, or a duration such as `90d`.
    #[arg(long, value_name = "TIME", value_parser = Time::parse, group = "changes")]
    expires: Option<Time>,

    /// Remove the expiry.
    #[arg(long, group = "changes", conflicts_with = "expires")]
    no_expiry: bool,
}

impl Command {
    pub fn run(self, args: &ConnectionArgs) -> anyhow::Result<()> {
        match self {
            Self::Create(key) => block_on(create(args, key)),
            Self::List { tenant } => block_on(list(args, tenant.filter(|it| !it.is_empty()))),
            Self::Show(one) => block_on(show(args, one)),
            Self::Update(changes) => block_on(update(args, changes)),
            Self::Disable(one) => block_on(change(args, one, AccessKeyChange::Disable)),
            Self::Enable(one) => block_on(change(args, one, AccessKeyChange::Enable)),
            Self::Delete(one) => block_on(change(args, one, AccessKeyChange::Delete)),
        }
    }
}

async fn create(args: &ConnectionArgs, new: Create) -> anyhow::Result<()> {
    ensure!(
        new.idempotency_key.is_none() || !matches!(new.expires, Some(Time::Relative(_))),
        "with --idempotency-key, --expires must be a time or a date: a duration changes when the command is repeated"
    );
    let request = v1::CreateKey {
        tenant: new.tenant,
        key: v1::NewKey {
            description: new.description,
            policy: policy::read(new.permissions.policy.as_deref())?,
            send: new.permissions.send,
            consume: new.permissions.consume,
            publish: new.permissions.publish,
            expires_at: new.expires.map(Time::future),
            idempotency_key: new.idempotency_key,
        },
    };
    let mut table = Table::new(&["TENANT", "ACCESS KEY", "SECRET"]).named_by("ACCESS KEY");
    args.output.check_columns(&table)?;
    let mut connection = Connection::open(args).await?;
    let v1::CreatedKey {
        key,
        secret,
        existed,
    } = provisioning::create_key(&mut connection, request).await?;
    if existed {
        note("the access key already exists");
    }
    note("save the secret now: it cannot be retrieved later");
    let mut json = json_of(&key);
    json["secret"] = Value::from(&*secret);
    table.row([key.tenant, key.id, secret]);
    args.output.print(&table, || json)
}

async fn list(args: &ConnectionArgs, tenant: Option<String>) -> anyhow::Result<()> {
    let keys = provisioning::keys(&mut Connection::open(args).await?, tenant).await?;
    let mut table = Table::new(&[
        "ACCESS KEY",
        "TENANT",
        "STATE",
        "SEALED BY",
        "DESCRIPTION",
        "SCOPE",
        "EXPIRES",
        "LAST USED",
    ]);
    for key in &keys {
        table.row([
            &key.id,
            &key.tenant,
            state(key),
            &key.sealed_by,
            &key.description,
            &policy::scope(&key.tenant, key.policy.as_ref()),
            &or_never(key.expires_at.as_deref()),
            &last_used(key),
        ]);
    }
    args.output
        .print(&table, || keys.iter().map(json_of).collect())
}

async fn show(args: &ConnectionArgs, one: One) -> anyhow::Result<()> {
    let mut connection = Connection::open(args).await?;
    let key = connection.request(&v1::GetKey { key: one.key }).await?;
    args.output.print(&page(&key), || json_of(&key))
}

async fn update(args: &ConnectionArgs, update: Update) -> anyhow::Result<()> {
    let policy = policy::read(update.policy.as_deref())?;
    let expires_at = update.expires.map(Time::future);
    let request = v1::UpdateKey {
        key: update.one.key,
        changes: v1::KeyChanges {
            state: None,
            policy: (update.no_policy || policy.is_some()).then_some(policy),
            expires_at: (update.no_expiry || expires_at.is_some()).then_some(expires_at),
        },
    };
    let key = Connection::open(args).await?.request(&request).await?;
    args.output.print(&page(&key), || json_of(&key))
}

async fn change(args: &ConnectionArgs, one: One, change: AccessKeyChange) -> anyhow::Result<()> {
    let request = wire::ChangeAccessKeyRequest {
        key: one.key,
        change: change.into(),
    };
    let mut connection = Connection::open(args).await?;
    connection
        .call(Client::change_access_key, request)
        .await
        .map(drop)
}

fn state(key: &v1::AccessKey) -> &'static str {
    match key.state {
        v1::KeyState::Active => "active",
        v1::KeyState::Disabled => "disabled",
        v1::KeyState::Expired => "expired",
    }
}

/// Empty, not `never`: a use is not recorded at once, and not at all before 0.4.0.
fn last_used(key: &v1::AccessKey) -> String {
    key.last_used_at
        .as_deref()
        .map(to_second)
        .unwrap_or_default()
}

fn page(key: &v1::AccessKey) -> Table {
    let mut page = Table::page().about(&key.id);
    let mut line = |name: &str, text: &str| page.row([name, text]);
    line("access key", &key.id);
    line("tenant", &key.tenant);
    line("state", state(key));
    line("description", &key.description);
    line("scope", &policy::scope(&key.tenant, key.policy.as_ref()));
    line("created", &to_second(&key.created_at));
    line("expires", &or_never(key.expires_at.as_deref()));
    line("last used", &last_used(key));
    line("sealed by", &key.sealed_by);
    if let Some(policy) = &key.policy {
        line("policy", &json!(policy).to_string());
    }
    page
}

fn json_of(key: &v1::AccessKey) -> Value {
    json!({
        "access_key_id": key.id,
        "tenant": key.tenant,
        "state": state(key),
        "description": key.description,
        "created_at_ms": epoch_ms(Some(&key.created_at)),
        "sealed_by": key.sealed_by,
        "policy": key.policy,
        "expires_at_ms": epoch_ms(key.expires_at.as_deref()),
        "last_used_at_ms": epoch_ms(key.last_used_at.as_deref()),
    })
}
