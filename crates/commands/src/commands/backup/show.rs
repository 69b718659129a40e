//! `hikyaku backup show`: lists the tenants, queues and topics of a backup.

use anyhow::ensure;
use clap::Args;
use hikyaku_backup::{ListedTenant, Listing, Location, Repository, listing};
use serde_json::json;

use super::view;
use crate::commands::Unhealthy;
use crate::connection::ConnectionArgs;
use crate::output::note;
use crate::output::table::Table;
use crate::times::ms_to_second;

#[derive(Debug, Args)]
pub struct Show {
    /// A directory, or `s3://BUCKET[/PREFIX]` with the endpoint and credentials in the `AWS_*` variables or the AWS profile.
    location: Location,
    /// The backup to show. Defaults to the latest, if all are of one cluster.
    #[arg(long, value_name = "ID")]
    backup: Option<String>,
    /// Show only this tenant, given by its id or name in the backup.
    #[arg(long)]
    tenant: Option<String>,
}

impl Show {
    pub async fn run(self, args: &ConnectionArgs) -> anyhow::Result<()> {
        args.output.check_columns(&table(&[]))?;
        let repository = Repository::open(self.location, false, note)?;
        let backup = repository.choose(self.backup.as_deref(), true).await?;
        let (id, manifest) = (&backup.id, &backup.manifest);
        let Listing {
            mut tenants,
            corrupted,
        } = listing(&repository, &backup).await?;
        if let Some(wanted) = &self.tenant {
            tenants
                .retain(|listed| listed.tenant == *wanted || listed.name.as_ref() == Some(wanted));
            ensure!(!tenants.is_empty(), "backup {id} has no tenant {wanted:?}");
        }
        if args.output.is_text() {
            let started = ms_to_second(manifest.started_at_ms);
            note(&format!(
                "backup {id} of cluster {}, started {started}",
                manifest.cluster
            ));
        }
        args.output.print(
            &table(&tenants),
            || json!({"backup": view::json(&backup), "tenants": tenants, "corrupted": corrupted}),
        )?;
        if !manifest.contents.is_complete() {
            note(&format!("backup {id} is incomplete"));
        }
        ensure!(
            corrupted.is_empty(),
            Unhealthy(format!(
                "the counts are too low, because the backup is corrupted; run `hikyaku backup verify --backup {id}`"
            ))
        );
        Ok(())
    }
}

/// Each tenant with its totals, followed by what it owns. A group's schedules are in the column of messages.
fn table(tenants: &[ListedTenant]) -> Table {
    let mut table = Table::new(&["TENANT", "KIND", "NAME", "MESSAGES", "HISTORY"]).named_by("NAME");
    for tenant in tenants {
        let mut row = |kind: &str, name: &str, messages: u64, history: u64| {
            table.row([
                tenant.tenant.clone(),
                kind.to_owned(),
                name.to_owned(),
                messages.to_string(),
                history.to_string(),
            ]);
        };
        let all = || tenant.queues.iter().chain(&tenant.topics);
        let messages: u64 = all().map(|queue| queue.messages).sum();
        let history: u64 = all().map(|queue| queue.history).sum();
        let name = tenant.name.as_ref().unwrap_or(&tenant.tenant);
        row("tenant", name, messages + tenant.http_messages, history);
        for (kind, queues) in [("queue", &tenant.queues), ("topic", &tenant.topics)] {
            for queue in queues {
                row(kind, &queue.name, queue.messages, queue.history);
            }
        }
        for name in tenant.event_buses.keys() {
            row("bus", name, 0, 0);
        }
        for (name, schedules) in &tenant.schedule_groups {
            row("schedule group", name, *schedules, 0);
        }
    }
    table
}
