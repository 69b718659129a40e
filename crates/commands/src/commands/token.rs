//! `hikyaku token`: named tokens for the admin port.

use super::block_on;
use crate::connection::admin::Connection;
use crate::connection::{ConnectionArgs, pages};
use crate::output::table::Table;
use crate::output::{confirm, note};
use crate::times::{Time, epoch_ms, or_never, to_second};
use clap::{Args, Subcommand, ValueEnum};
use hikyaku_admin_api::{Role, v1};
use serde_json::{Value, json};

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Create a token and print its secret. The secret cannot be retrieved later.
    Create(Create),
    /// List tokens, without their secrets.
    List,
    /// Delete a token. Requests with it are rejected.
    Delete {
        /// The token name.
        name: String,

        /// Do not prompt for confirmation.
        #[arg(long)]
        yes: bool,
    },
}

#[derive(Debug, Args)]
pub struct Create {
    /// The name that identifies the token in the audit log: lower-case letters, digits and hyphens, starting with a letter.
    name: String,

    /// What the token permits.
    #[arg(long, value_enum)]
    role: TokenRole,

    /// The id or name of the token's tenant, for the role `tenant`.
    #[arg(long, required_if_eq("role", "tenant"))]
    tenant: Option<String>,

    /// When the token expires: an RFC 3339 time, a date in UTC, or a duration such as `90d`. By default it never does.
    #[arg(long, value_name = "TIME", value_parser = Time::parse)]
    expires: Option<Time>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum TokenRole {
    /// Everything.
    Admin,
    /// Manage tenants, plans and access keys.
    Provisioning,
    /// Read tenants, plans and usage.
    Billing,
    /// Read everything except messages.
    #[value(alias = "read_only")]
    ReadOnly,
    /// Manage the queues, messages and access keys of one tenant, and read its usage and audit log.
    Tenant,
}

impl Command {
    pub fn run(self, args: &ConnectionArgs) -> anyhow::Result<()> {
        match self {
            Self::Create(token) => block_on(create(args, token)),
            Self::List => block_on(list(args)),
            Self::Delete { name, yes } => block_on(delete(args, name, yes)),
        }
    }
}

async fn create(args: &ConnectionArgs, token: Create) -> anyhow::Result<()> {
    let request = v1::CreateToken {
        name: token.name,
        role: match token.role {
            TokenRole::Admin => Role::Admin,
            TokenRole::Provisioning => Role::Provisioning,
            TokenRole::Billing => Role::Billing,
            TokenRole::ReadOnly => Role::ReadOnly,
            TokenRole::Tenant => Role::Tenant,
        },
        tenant: token.tenant,
        expires_at: token.expires.map(Time::future),
    };
    let mut table = Table::new(&["TOKEN", "ROLE", "SECRET"]);
    args.output.check_columns(&table)?;
    let mut connection = Connection::open(args).await?;
    let v1::CreatedToken { token, secret } = connection.request(&request).await?;
    note("save the secret now: it cannot be retrieved later");
    if matches!(request.role, Role::Provisioning) {
        note(
            "warning: this token can create access keys, and with them read and delete every tenant's messages",
        );
    }
    if matches!(request.role, Role::Tenant) {
        note(
            "warning: this token can read, move and delete the tenant's messages, whatever its queue policies say",
        );
    }
    table.row([&token.name, token.role.name(), &secret]);
    let mut json = json_of(&token);
    json["secret"] = secret.into();
    args.output.print(&table, || json)
}

async fn list(args: &ConnectionArgs) -> anyhow::Result<()> {
    let mut connection = Connection::open(args).await?;
    let tokens = pages::all(&mut connection, v1::ListTokens::default()).await?;
    let mut table = Table::new(&["TOKEN", "ROLE", "TENANT", "CREATED", "EXPIRES"]);
    for token in &tokens {
        table.row([
            &token.name,
            token.role.name(),
            token.tenant.as_deref().unwrap_or_default(),
            &to_second(&token.created_at),
            &or_never(token.expires_at.as_deref()),
        ]);
    }
    args.output
        .print(&table, || tokens.iter().map(json_of).collect())
}

async fn delete(args: &ConnectionArgs, name: String, yes: bool) -> anyhow::Result<()> {
    confirm(&format!("permanently delete token {name:?}"), yes)?;
    let mut connection = Connection::open(args).await?;
    connection.request(&v1::DeleteToken { name }).await
}

fn json_of(token: &v1::Token) -> Value {
    json!({
        "name": token.name,
        "role": token.role,
        "tenant": token.tenant,
        "created_at_ms": epoch_ms(Some(&token.created_at)),
        "expires_at_ms": epoch_ms(token.expires_at.as_deref()),
    })
}
