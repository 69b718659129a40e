//! `hikyaku backup abandon`: deletes what an interrupted restore has left closed.

use anyhow::ensure;
use clap::Args;
use hikyaku_backup::{Pace, UnfinishedRestore};
use serde_json::json;

use crate::connection::ConnectionArgs;
use crate::connection::admin::Connection;
use crate::output::table::Table;
use crate::output::{confirm, note};

#[derive(Debug, Args)]
pub struct Abandon {
    /// The backup whose restore to abandon. Required if several are unfinished.
    #[arg(long, value_name = "ID")]
    backup: Option<String>,
    /// Skip the confirmation prompt.
    #[arg(long)]
    yes: bool,
}

impl Abandon {
    pub async fn run(self, args: &ConnectionArgs) -> anyhow::Result<()> {
        args.output.check_columns(&table(&[]))?;
        let mut connection = Connection::open(args).await?;
        let mut report = |_| ();
        let pace = &mut Pace::new(None, &mut report);
        let mut restores = UnfinishedRestore::list(&mut connection, pace).await?;
        let ids: Vec<_> = restores
            .iter()
            .map(|restore| restore.backup.clone())
            .collect();
        if let Some(backup) = &self.backup {
            restores.retain(|restore| restore.backup == *backup);
        }
        ensure!(
            ids.is_empty() || restores.len() == 1,
            "name one of the unfinished restores with --backup: {}",
            ids.join(", ")
        );
        match restores.first() {
            None => note("no restore is unfinished"),
            Some(restore) => {
                let action = format!(
                    "abandon the restore of backup {}, and delete its unfinished queues ({}) and topics ({}), including any \
                     messages that other queues have moved or dead-lettered into them, and its unfinished event buses ({}) \
                     and schedule groups ({})",
                    restore.backup,
                    restore.queues,
                    restore.topics,
                    restore.event_buses,
                    restore.schedule_groups
                );
                confirm(&action, self.yes)?;
                restore.abandon(&mut connection, pace).await?;
            }
        }
        args.output.print(&table(&restores), || json!(restores))
    }
}

fn table(restores: &[UnfinishedRestore]) -> Table {
    let mut table = Table::new(&["BACKUP", "QUEUES", "TOPICS", "HTTP BUFFERS"]);
    for restore in restores {
        table.row([
            restore.backup.clone(),
            restore.queues.to_string(),
            restore.topics.to_string(),
            restore.buffers.to_string(),
        ]);
    }
    table
}
