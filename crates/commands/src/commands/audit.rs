//! `hikyaku audit`: the audit log.

use super::block_on;
use super::records::{self, Record};
use crate::connection::ConnectionArgs;
use crate::output::table::{Table, pairs};
use crate::times::{Time, to_second};
use clap::Args;
use hikyaku_admin_api::v1;

#[derive(Debug, Args)]
pub struct Audit {
    #[command(flatten)]
    args: ConnectionArgs,

    /// Show only the tenant with this id or name.
    #[arg(long)]
    tenant: Option<String>,

    /// The start of the range: an RFC 3339 time, a date in UTC, or a duration ago such as `7d`. Defaults to 24 hours before
    /// the end.
    #[arg(long, value_name = "TIME", value_parser = Time::parse)]
    from: Option<Time>,

    /// The end of the range, exclusive. Defaults to now.
    #[arg(long, value_name = "TIME", value_parser = Time::parse)]
    to: Option<Time>,

    /// Show only this admin operation, SQS action or SNS action, such as `PurgeQueue`.
    #[arg(long)]
    action: Option<String>,

    /// Show only the requests of this token name or access key id.
    #[arg(long)]
    actor: Option<String>,
}

impl Audit {
    pub fn run(self) -> anyhow::Result<()> {
        let request = v1::ListAudit {
            tenant: self.tenant,
            from: self.from.map(Time::past),
            to: self.to.map(Time::past),
            action: self.action,
            actor: self.actor,
            ..v1::ListAudit::default()
        };
        block_on(records::print(&self.args, request))
    }
}

impl Record for v1::AuditRecord {
    fn table(records: &[Self]) -> Table {
        let headings = [
            "TIME", "ACTOR", "SOURCE", "ACTION", "TENANT", "OUTCOME", "DETAILS",
        ];
        let mut table = Table::new(&headings).named_by("ACTION").cut("DETAILS", 100);
        for record in records {
            table.row([
                &*to_second(&record.time),
                &actor(&record.actor),
                record.source.as_deref().unwrap_or_default(),
                &record.action,
                record.tenant.as_deref().unwrap_or_default(),
                &record.outcome,
                &pairs(&record.details),
            ]);
        }
        table
    }
}

fn actor(actor: &v1::AuditActor) -> String {
    let name = actor.name.as_ref().unwrap_or(&actor.kind);
    match &actor.role {
        Some(role) if actor.kind == "web_identity" => format!("{name} as {role}"),
        _ => name.clone(),
    }
}
