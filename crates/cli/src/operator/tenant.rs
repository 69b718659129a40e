//! `hikyaku tenant`: tenants, which own queues and access keys.

use super::connection::Connection;
use super::listing::Listing;
use super::table::{Table, duration};
use super::{ConnectionArgs, block_on, names, note};
use anyhow::{Context, bail};
use clap::{Args, Subcommand};
use hikyaku_admin::status::json;
use hikyaku_admin_api::QueueStats;
use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::TenantState;

#[derive(Debug, Args)]
pub struct Tenant {
    #[command(flatten)]
    args: ConnectionArgs,

    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Create a tenant and show it. Also succeeds if a tenant with this name already exists.
    Create {
        /// The tenant name: lower-case letters, digits and hyphens, starting with a letter.
        name: String,

        /// The 12-digit tenant id, which must never have been used before. Generated if omitted.
        #[arg(long, value_name = "DIGITS")]
        id: Option<String>,
    },
    /// List the tenants.
    List {
        /// Include deleted tenants.
        #[arg(long)]
        all: bool,
    },
    /// Show a tenant's state and usage: queues, access keys, messages and stored bytes.
    Show(One),
    /// Suspend a tenant. Its requests are rejected; its queues and access keys are kept.
    Suspend(One),
    /// Reactivate a suspended tenant.
    Resume(One),
    /// Delete a tenant permanently, including its access keys and queues.
    Delete {
        #[command(flatten)]
        one: One,

        /// Confirm that the tenant and all its messages will be permanently deleted. Required.
        #[arg(long)]
        yes: bool,
    },
}

#[derive(Debug, Args)]
struct One {
    /// The tenant's id or name.
    tenant: String,
}

impl Tenant {
    pub fn run(self) -> anyhow::Result<()> {
        let args = &self.args;
        match self.command {
            Command::Create { name, id } => block_on(create(args, name, id)),
            Command::List { all } => block_on(list(args, all)),
            Command::Show(one) => block_on(show(args, &one.tenant)),
            Command::Suspend(one) => block_on(set(args, one, TenantState::Suspended)),
            Command::Resume(one) => block_on(set(args, one, TenantState::Active)),
            Command::Delete { one, yes } => block_on(delete(args, one, yes)),
        }
    }
}

async fn create(args: &ConnectionArgs, name: String, id: Option<String>) -> anyhow::Result<()> {
    let request = wire::CreateTenantRequest {
        name,
        tenant: id.unwrap_or_default(),
    };
    let (tenant, existed) = Connection::open(args).await?.create_tenant(request).await?;
    if existed {
        note("the tenant already exists");
    }
    show_one(args, &tenant)
}

async fn list(args: &ConnectionArgs, all: bool) -> anyhow::Result<()> {
    let mut tenants = Connection::open(args).await?.tenants().await?;
    tenants.retain(|it| all || it.state() != TenantState::Deleted);
    let json = || tenants.iter().map(json::tenant).collect();
    args.output.print(&table(&tenants), json)
}

async fn show(args: &ConnectionArgs, meant: &str) -> anyhow::Result<()> {
    let mut connection = Connection::open(args).await?;
    let tenants = connection.tenants().await?;
    let mut found = tenants.iter();
    let found = found.find(|it| it.tenant == meant || it.name == meant);
    let tenant = found.with_context(|| {
        format!("tenant {meant:?} not found; list tenants with `hikyaku tenant list --all`")
    })?;
    let usage = match tenant.state() {
        TenantState::Deleting | TenantState::Deleted => None,
        _ => {
            let listing = Listing::read_with("", async |request| {
                connection.operate(&tenant.tenant, request).await
            });
            let listing = listing.await?;
            listing.warn_if_incomplete();
            Some(Usage::of(&listing.queues))
        }
    };
    args.output.print(&page(tenant, usage.as_ref()), || {
        let mut shown = json::tenant(tenant);
        if let Some(usage) = &usage {
            shown["messages"] = usage.messages.into();
            shown["in_flight"] = usage.in_flight.into();
            shown["bytes"] = usage.bytes.into();
            shown["oldest_seconds"] = usage.oldest_seconds.into();
        }
        shown
    })
}

/// What the queues of a tenant have in them, together.
#[derive(Debug, Default)]
struct Usage {
    messages: u64,
    in_flight: u64,
    bytes: u64,
    oldest_seconds: f64,
}

impl Usage {
    fn of(queues: &[QueueStats]) -> Self {
        let mut usage = Self::default();
        for queue in queues {
            usage.messages += queue.messages();
            usage.in_flight += queue.in_flight;
            usage.bytes += queue.bytes.unwrap_or_default();
            let oldest = queue.oldest_seconds.unwrap_or_default();
            usage.oldest_seconds = usage.oldest_seconds.max(oldest);
        }
        usage
    }
}

fn page(tenant: &wire::Tenant, usage: Option<&Usage>) -> Table {
    let mut page = Table::page();
    let mut line = |name: &str, text: &str| page.row([name, text]);
    line("tenant", &tenant.tenant);
    line("name", &tenant.name);
    line("state", names::tenant_state(tenant.state()));
    line("queues", &tenant.queues.to_string());
    line("access keys", &tenant.keys.to_string());
    if let Some(usage) = usage {
        let (messages, in_flight) = (usage.messages, usage.in_flight);
        line(
            "messages",
            &format!("{messages}, {in_flight} of them in flight"),
        );
        line("stored", &names::size(usage.bytes));
        if messages > 0 {
            line("oldest", &duration(usage.oldest_seconds));
        }
    }
    page
}

async fn set(args: &ConnectionArgs, one: One, state: TenantState) -> anyhow::Result<()> {
    let mut connection = Connection::open(args).await?;
    let tenant = connection.set_tenant_state(one.tenant, state).await?;
    show_one(args, &tenant)
}

async fn delete(args: &ConnectionArgs, one: One, yes: bool) -> anyhow::Result<()> {
    if !yes {
        bail!(
            "this permanently deletes tenant {:?} with all its queues and access keys: pass --yes to confirm",
            one.tenant
        );
    }
    let mut connection = Connection::open(args).await?;
    let tenant = connection.set_tenant_state(one.tenant, TenantState::Deleted);
    let tenant = tenant.await?;
    if tenant.state() == TenantState::Deleting {
        note("the tenant's access keys are revoked, and its queues are being deleted");
    }
    show_one(args, &tenant)
}

fn show_one(args: &ConnectionArgs, tenant: &wire::Tenant) -> anyhow::Result<()> {
    let table = table(std::slice::from_ref(tenant));
    args.output.print(&table, || json::tenant(tenant))
}

fn table(tenants: &[wire::Tenant]) -> Table {
    let mut table = Table::new(&["TENANT", "NAME", "STATE", "QUEUES", "KEYS"]);
    for tenant in tenants {
        table.row([
            tenant.tenant.clone(),
            tenant.name.clone(),
            names::tenant_state(tenant.state()).to_owned(),
            tenant.queues.to_string(),
            tenant.keys.to_string(),
        ]);
    }
    table
}
