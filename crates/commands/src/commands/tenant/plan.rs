//! `hikyaku plan`: named sets of limits.

use super::limits::{self, LimitArgs};
use crate::commands::block_on;
use crate::connection::admin::{Connection, Rejected, Unsupported};
use crate::connection::{ConnectionArgs, pages};
use crate::output::table::Table;
use crate::output::{confirm, note};
use clap::Subcommand;
use hikyaku_admin_api::v1;
use serde_json::json;
use tonic::Code;

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Create a plan, or change its limits. Limits that are not given keep their values.
    Set {
        /// The plan name. The plan named `default` applies to every tenant without a plan.
        name: String,

        #[command(flatten)]
        limits: LimitArgs,
    },
    /// List the plans with their limits.
    List,
    /// Delete a plan that is not assigned to any tenant.
    Delete {
        /// The plan name.
        name: String,

        /// Do not prompt for confirmation.
        #[arg(long)]
        yes: bool,
    },
}

impl Command {
    pub fn run(self, args: &ConnectionArgs) -> anyhow::Result<()> {
        match self {
            Self::Set { name, limits } => block_on(set(args, name, &limits)),
            Self::List => block_on(list(args)),
            Self::Delete { name, yes } => block_on(delete(args, name, yes)),
        }
    }
}

async fn set(args: &ConnectionArgs, name: String, changes: &LimitArgs) -> anyhow::Result<()> {
    let mut connection = Connection::open(args).await?;
    let update = v1::UpdatePlan {
        name: name.clone(),
        changes: v1::PlanChanges {
            name: None,
            limits: changes.patch(),
        },
    };
    let v1::UpdatedPlan { plan, existed } = match connection.request(&update).await {
        Err(error)
            if error.is::<Unsupported>() || Rejected::is(&error, Code::FailedPrecondition) =>
        {
            replace(&mut connection, name, changes).await?
        }
        result => result?,
    };
    if !existed {
        note("created a new plan");
    }
    args.output
        .print(&table(std::slice::from_ref(&plan)), || json!(plan))
}

/// Reads and replaces a plan, in a cluster that cannot patch it yet.
async fn replace(
    connection: &mut Connection,
    name: String,
    changes: &LimitArgs,
) -> anyhow::Result<v1::UpdatedPlan> {
    let current = match connection
        .request(&v1::GetPlan { name: name.clone() })
        .await
    {
        Err(error) if Rejected::is(&error, Code::NotFound) => None,
        result => Some(result?.limits),
    };
    let plan = v1::PlanDefinition {
        name: None,
        limits: changes.applied_to(current.unwrap_or_default()),
    };
    let plan = connection.request(&v1::PutPlan { name, plan }).await?;
    note(
        "warning: until the cluster is upgraded and finalized, concurrent changes of a plan can be lost",
    );
    let existed = current.is_some();
    Ok(v1::UpdatedPlan { plan, existed })
}

async fn list(args: &ConnectionArgs) -> anyhow::Result<()> {
    let mut connection = Connection::open(args).await?;
    let plans = pages::all(&mut connection, v1::ListPlans::default()).await?;
    args.output.print(&table(&plans), || json!(plans))
}

async fn delete(args: &ConnectionArgs, name: String, yes: bool) -> anyhow::Result<()> {
    let effect = match name.as_str() {
        "default" => " and lift its limits from every tenant without a plan",
        _ => "",
    };
    confirm(&format!("delete plan {name:?}{effect}"), yes)?;
    let mut connection = Connection::open(args).await?;
    connection.request(&v1::DeletePlan { name }).await
}

fn table(plans: &[v1::Plan]) -> Table {
    let heading = |name: &str| {
        name.replace("_per_second", "/s")
            .replace('_', " ")
            .to_uppercase()
    };
    let limits = v1::Limits::default()
        .fields()
        .map(|(name, _)| heading(name));
    let headings = [&["PLAN"][..], &limits.each_ref().map(String::as_str)].concat();
    let mut table = Table::new(&headings)
        .csv_name("REQUESTS/S", "requests_per_second")
        .csv_name("BYTES/S", "bytes_per_second");
    for plan in plans {
        let mut limits = plan.limits;
        let cells = limits
            .fields()
            .map(|(name, value)| value.map_or_else(|| "".into(), |it| limits::cell(name, it)));
        table.row([plan.name.as_str().into()].into_iter().chain(cells));
    }
    table
}
