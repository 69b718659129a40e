//! `hikyaku cluster finalize`: raises the format level after an upgrade.

use crate::commands::Unhealthy;
use crate::connection::ConnectionArgs;
use crate::connection::admin::Connection;
use crate::output::table::Table;
use crate::output::{confirm, is_interactive, names, note};
use anyhow::Error;
use clap::Args;
use hikyaku_proto::admin as wire;
use serde_json::{Value, json};

#[derive(Debug, Args)]
pub struct Finalize {
    /// Only check that all members are upgraded and reachable.
    #[arg(long)]
    dry_run: bool,

    /// Skip the confirmation prompt.
    #[arg(long)]
    yes: bool,
}

impl Finalize {
    pub async fn run(self, args: &ConnectionArgs) -> anyhow::Result<()> {
        let mut connection = Connection::open(args).await?;
        let mut response = connection.finalize(true).await?;
        let target = response.target_level;
        if let Some(warning) = router_warning(&response) {
            note(warning);
        }
        if !self.dry_run && response.level < target && response.blockers.is_empty() {
            let action = format!("raise the format level to {target} and rule out a rollback");
            confirm(&action, self.yes || !is_interactive())?;
            response = connection.finalize(false).await?;
        }
        let table = Table::value("FORMAT", &summary(&response));
        args.output.print(&table, || json_of(&response))?;
        if response.blockers.is_empty() {
            return Ok(());
        }
        let blockers: Vec<String> = response.blockers.iter().map(describe_blocker).collect();
        let message = format!("cannot finalize:\n  {}", blockers.join("\n  "));
        Err(Error::new(Unhealthy(message)))
    }
}

/// Routers are not members, so the cluster cannot tell which releases they run.
fn router_warning(plan: &wire::FinalizeResponse) -> Option<&'static str> {
    (plan.level < plan.target_level).then_some(
        "warning: routers are not checked, so upgrade all of them first. An older router can fail deliveries and \
         requests that use the new formats, and keeps its release's access rules; see docs/upgrading.md#older-routers",
    )
}

/// The level as `cluster status` shows it.
pub fn describe_level(wire::FormatStatus { level, supported }: wire::FormatStatus) -> String {
    if level < supported {
        format!("level {level}; `hikyaku cluster finalize` is pending for level {supported}")
    } else {
        format!("level {level}")
    }
}

fn summary(response: &wire::FinalizeResponse) -> String {
    let (previous, level) = (response.previous_level, response.level);
    let target = response.target_level;
    if previous >= target {
        format!("already finalized at format level {level}")
    } else if level >= target {
        format!("raised the format level from {previous} to {level}")
    } else if response.blockers.is_empty() {
        format!("the format level can be raised from {level} to {target}")
    } else {
        format!("the format level remains {level}")
    }
}

fn describe_blocker(blocker: &wire::FinalizeBlocker) -> String {
    let node = format!("node {} at {}", names::id(blocker.node), blocker.address);
    match blocker.supported_level {
        Some(level) => format!("{node} only supports format level {level}: upgrade it"),
        None => format!("{node} is unreachable: start it or decommission it"),
    }
}

fn json_of(response: &wire::FinalizeResponse) -> Value {
    let blockers = response.blockers.iter().map(|blocker| {
        json!({
            "node": names::id(blocker.node),
            "address": blocker.address,
            "reachable": blocker.supported_level.is_some(),
            "supported_level": blocker.supported_level,
        })
    });
    json!({
        "format_level": response.level,
        "previous_level": response.previous_level,
        "target_level": response.target_level,
        "finalized": response.level >= response.target_level,
        "blockers": blockers.collect::<Vec<_>>(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pending_finalization_warns_of_older_routers() {
        let plan = |level| wire::FinalizeResponse {
            previous_level: level,
            level,
            target_level: 17,
            blockers: Vec::new(),
        };
        assert!(router_warning(&plan(16)).is_some());
        assert_eq!(router_warning(&plan(17)), None);
    }
}
