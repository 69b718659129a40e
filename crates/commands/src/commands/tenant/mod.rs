//! `hikyaku tenant`: tenants, which own queues and access keys.

pub mod iam_role;
pub mod key;
mod limits;
pub mod plan;
mod policy;
mod provisioning;
mod storage;
pub mod usage;

use super::block_on;
use super::queue::listing::Listing;
use crate::connection::ConnectionArgs;
use crate::connection::admin::{Connection, Rejected};
use crate::output::table::{Table, duration, pairs};
use crate::output::{confirm, names, note};
use crate::times::epoch_ms;
use anyhow::{bail, ensure};
use clap::{ArgGroup, Args, Subcommand};
use hikyaku_admin_api::QueueStats;
use hikyaku_admin_api::v1::{self, TenantState};
use hikyaku_proto::admin as wire;
use limits::LimitArgs;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use tonic::Code;

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Create a tenant and show it. Also succeeds if a tenant with this name and the given settings already exists.
    Create(Create),
    /// List the tenants.
    List(List),
    /// Show a tenant's state, plan, labels and usage: queues, access keys, messages and stored bytes.
    Show(One),
    /// Change a tenant's plan or labels.
    Update(Update),
    /// Show a tenant's limits with its current use, or change them.
    ///
    /// A tenant's own limit overrides its plan's. Limits that are not given keep their values.
    Limits {
        #[command(flatten)]
        one: One,

        #[command(flatten)]
        changes: LimitArgs,
    },
    /// Show which queues, topics and HTTP subscriptions hold a tenant's stored bytes, largest first.
    Storage(One),
    /// Suspend a tenant. Its requests are rejected; its queues and access keys are kept.
    Suspend(One),
    /// Reactivate a suspended tenant.
    Resume(One),
    /// Delete a tenant permanently, including its access keys and queues.
    ///
    /// Reports the steps that remain to make its messages unreadable in volumes and backups.
    Delete {
        #[command(flatten)]
        one: One,

        /// Confirm that the tenant and all its messages will be permanently deleted. Required.
        #[arg(long)]
        yes: bool,
    },
    /// Erase the labels of a deleted tenant. Its usage and audit records no longer show them.
    EraseLabels {
        /// The tenant's id.
        tenant: String,

        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
    },
}

#[derive(Debug, Args)]
pub struct One {
    /// The tenant's id or name.
    tenant: String,
}

#[derive(Debug, Args)]
pub struct Create {
    /// The tenant name: lower-case letters, digits and hyphens, starting with a letter.
    name: String,

    /// The 12-digit tenant id, which must never have been used before. Generated if omitted.
    #[arg(long, value_name = "DIGITS")]
    id: Option<String>,

    /// The plan that provides the tenant's limits.
    #[arg(long)]
    plan: Option<String>,

    /// A label, such as the customer id in your billing system. May be repeated.
    #[arg(long, value_name = "KEY=VALUE", value_parser = label)]
    label: Vec<(String, String)>,

    #[command(flatten)]
    limits: LimitArgs,
}

#[derive(Debug, Args)]
pub struct List {
    /// Include deleted tenants.
    #[arg(long)]
    all: bool,

    /// List only tenants with this label. If repeated, all must match.
    #[arg(long, value_name = "KEY=VALUE", value_parser = label)]
    label: Vec<(String, String)>,

    /// List only tenants that have this plan assigned.
    #[arg(long)]
    plan: Option<String>,
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("changes").required(true).multiple(true))]
pub struct Update {
    #[command(flatten)]
    one: One,

    /// Assign this plan.
    #[arg(long, group = "changes")]
    plan: Option<String>,

    /// Unassign the plan. The plan named `default` then applies, if it exists.
    #[arg(long, group = "changes", conflicts_with = "plan")]
    no_plan: bool,

    /// Set a label. May be repeated.
    #[arg(long, value_name = "KEY=VALUE", value_parser = label, group = "changes")]
    label: Vec<(String, String)>,

    /// Remove a label. May be repeated.
    #[arg(long, value_name = "KEY", group = "changes")]
    remove_label: Vec<String>,
}

fn label(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}

/// The labels of the flags, each of which may be given once.
fn distinct<V>(
    labels: impl IntoIterator<Item = (String, V)>,
) -> anyhow::Result<BTreeMap<String, V>> {
    let mut distinct = BTreeMap::new();
    for (key, value) in labels {
        ensure!(
            !distinct.contains_key(&key),
            "label {key:?} is given more than once"
        );
        distinct.insert(key, value);
    }
    Ok(distinct)
}

impl Command {
    pub fn run(self, args: &ConnectionArgs) -> anyhow::Result<()> {
        match self {
            Self::Create(tenant) => block_on(create(args, tenant)),
            Self::List(filter) => block_on(list(args, filter)),
            Self::Show(one) => block_on(show(args, &one.tenant)),
            Self::Update(changes) => block_on(update(args, changes)),
            Self::Limits { one, changes } => block_on(limit(args, one.tenant, changes.patch())),
            Self::Storage(one) => block_on(storage::show(args, one.tenant)),
            Self::Suspend(one) => block_on(set(args, one, wire::TenantState::Suspended)),
            Self::Resume(one) => block_on(set(args, one, wire::TenantState::Active)),
            Self::Delete { one, yes } => block_on(delete(args, one, yes)),
            Self::EraseLabels { tenant, yes } => block_on(erase_labels(args, tenant, yes)),
        }
    }
}

async fn create(args: &ConnectionArgs, new: Create) -> anyhow::Result<()> {
    let request = v1::CreateTenant {
        name: new.name,
        id: new.id.filter(|id| !id.is_empty()),
        plan: new.plan,
        limits: new.limits.applied_to(v1::Limits::default()),
        labels: distinct(new.label)?,
    };
    let created = provisioning::create_tenant(&mut Connection::open(args).await?, request).await?;
    if created.existed {
        note("the tenant already exists");
    }
    show_one(args, &created.tenant)
}

async fn list(args: &ConnectionArgs, list: List) -> anyhow::Result<()> {
    let filter = v1::ListTenants {
        label: list
            .label
            .first()
            .map(|(key, value)| format!("{key}={value}")),
        plan: list.plan,
        ..v1::ListTenants::default()
    };
    let mut connection = Connection::open(args).await?;
    let mut tenants = provisioning::tenants(&mut connection, filter, list.all).await?;
    for (key, value) in &list.label {
        tenants.retain(|it| it.labels.get(key) == Some(value));
    }
    let json = || tenants.iter().map(json_of).collect();
    args.output.print(&table(&tenants), json)
}

async fn show(args: &ConnectionArgs, meant: &str) -> anyhow::Result<()> {
    let mut connection = Connection::open(args).await?;
    let tenant = &provisioning::find_tenant(&mut connection, meant).await?;
    let usage = match tenant.state {
        TenantState::Deleting | TenantState::Deleted => None,
        TenantState::Active | TenantState::Suspended => {
            Usage::read(&mut connection, &tenant.id).await?
        }
    };
    args.output.print(&page(tenant, usage.as_ref()), || {
        let mut shown = json_of(tenant);
        if let Some(usage) = &usage {
            shown["messages"] = usage.messages.into();
            shown["in_flight"] = usage.in_flight.into();
            shown["bytes"] = usage.bytes.into();
            shown["oldest_seconds"] = usage.oldest_seconds.into();
        }
        shown
    })?;
    report_erasure(args, tenant);
    Ok(())
}

async fn update(args: &ConnectionArgs, update: Update) -> anyhow::Result<()> {
    let set = update.label.into_iter().map(|(key, it)| (key, Some(it)));
    let removed = update.remove_label.into_iter().map(|key| (key, None));
    let request = v1::UpdateTenant {
        tenant: update.one.tenant,
        changes: v1::TenantChanges {
            plan: (update.no_plan || update.plan.is_some()).then_some(update.plan),
            labels: distinct(set.chain(removed))?,
            ..v1::TenantChanges::default()
        },
    };
    show_one(
        args,
        &Connection::open(args).await?.request(&request).await?,
    )
}

async fn limit(
    args: &ConnectionArgs,
    tenant: String,
    limits: v1::LimitsPatch,
) -> anyhow::Result<()> {
    let mut connection = Connection::open(args).await?;
    if limits != v1::LimitsPatch::default() {
        let request = v1::UpdateTenant {
            tenant: tenant.clone(),
            changes: v1::TenantChanges {
                limits,
                ..v1::TenantChanges::default()
            },
        };
        connection.request(&request).await?;
    }
    let current = connection.request(&v1::GetLimits { tenant }).await?;
    args.output
        .print(&limits::table(&current), || json!(current))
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
    /// `None` if the token's role may read tenants but not their queues.
    async fn read(connection: &mut Connection, tenant: &str) -> anyhow::Result<Option<Self>> {
        let listing = Listing::read_with("", async |request| {
            connection.operate(tenant, request).await
        });
        let listing = match listing.await {
            Err(error) if Rejected::is(&error, Code::PermissionDenied) => return Ok(None),
            listing => listing?,
        };
        listing.warn_if_incomplete();
        Ok(Some(Self::of(&listing.queues)))
    }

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

fn page(tenant: &v1::Tenant, usage: Option<&Usage>) -> Table {
    let mut page = Table::page().about(&tenant.id);
    let mut line = |name: &str, text: &str| page.row([name, text]);
    line("tenant", &tenant.id);
    line("name", &tenant.name);
    line("state", state(tenant));
    if let Some(plan) = &tenant.plan {
        line("plan", plan);
    }
    for (key, value) in &tenant.labels {
        line(&format!("label {key}"), value);
    }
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

async fn set(args: &ConnectionArgs, one: One, state: wire::TenantState) -> anyhow::Result<()> {
    let mut connection = Connection::open(args).await?;
    let tenant = provisioning::set_tenant_state(&mut connection, one.tenant, state).await?;
    if tenant.state == TenantState::Suspended {
        note(
            "warning: its messages and pending deliveries still expire, and its access keys and sessions work again when it is \
             resumed; if one has leaked, run `hikyaku key disable` or `hikyaku iam-role revoke`",
        );
    }
    show_one(args, &tenant)
}

async fn delete(args: &ConnectionArgs, one: One, yes: bool) -> anyhow::Result<()> {
    if !yes {
        bail!(
            "this permanently deletes tenant {:?} with all its queues, topics and access keys, and drops its undelivered \
             publishes, even those for other tenants: pass --yes to confirm",
            one.tenant
        );
    }
    let mut connection = Connection::open(args).await?;
    let tenant =
        provisioning::set_tenant_state(&mut connection, one.tenant, wire::TenantState::Deleted);
    let tenant = tenant.await?;
    if tenant.state == TenantState::Deleting {
        note("the tenant's access keys are revoked, and its queues are being deleted");
    }
    show_one(args, &tenant)?;
    report_erasure(args, &tenant);
    Ok(())
}

async fn erase_labels(args: &ConnectionArgs, tenant: String, yes: bool) -> anyhow::Result<()> {
    confirm(&format!("erase the labels of tenant {tenant}"), yes)?;
    let mut connection = Connection::open(args).await?;
    let tenant = connection.request(&v1::EraseLabels { tenant }).await?;
    show_one(args, &tenant)?;
    report_erasure(args, &tenant);
    Ok(())
}

/// JSON has the report in a field.
fn report_erasure(args: &ConnectionArgs, tenant: &v1::Tenant) {
    if let Some(erasure) = tenant.erasure.as_ref().filter(|_| !args.output.is_json()) {
        note(&erasure.report.join("\n"));
    }
}

fn show_one(args: &ConnectionArgs, tenant: &v1::Tenant) -> anyhow::Result<()> {
    let table = table(std::slice::from_ref(tenant));
    args.output.print(&table, || json_of(tenant))
}

fn state(tenant: &v1::Tenant) -> &'static str {
    match tenant.state {
        TenantState::Active => "active",
        TenantState::Suspended => "suspended",
        TenantState::Deleting => "deleting",
        TenantState::Deleted => "deleted",
    }
}

fn table(tenants: &[v1::Tenant]) -> Table {
    let headings = [
        "TENANT", "NAME", "STATE", "QUEUES", "KEYS", "PLAN", "LABELS",
    ];
    let mut table = Table::new(&headings).cut("LABELS", 100);
    for tenant in tenants {
        table.row([
            &tenant.id,
            &tenant.name,
            state(tenant),
            &tenant.queues.to_string(),
            &tenant.keys.to_string(),
            tenant.plan.as_deref().unwrap_or_default(),
            &pairs(&tenant.labels),
        ]);
    }
    table
}

fn json_of(tenant: &v1::Tenant) -> Value {
    let mut shown = json!({
        "tenant": tenant.id,
        "name": tenant.name,
        "state": state(tenant),
        "created_at_ms": epoch_ms(tenant.created_at.as_deref()),
        "queues": tenant.queues,
        "keys": tenant.keys,
        "plan": tenant.plan,
        "labels": tenant.labels,
        "limits": tenant.limits,
        "effective_limits": tenant.effective_limits,
    });
    if let Some(erasure) = &tenant.erasure {
        shown["erasure"] = json!(erasure);
    }
    shown
}
