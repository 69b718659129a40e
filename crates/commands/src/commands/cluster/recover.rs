//! `hikyaku cluster recover`: groups go on that lost most of their replicas for good.

use crate::connection::ConnectionArgs;
use crate::connection::admin::Connection;
use crate::output::table::Table;
use crate::output::{confirm, names, note};
use clap::Args;
use hikyaku_proto::admin as wire;
use serde_json::{Value, json};
use std::time::{Duration, UNIX_EPOCH};

#[derive(Debug, Args)]
pub struct Recover {
    /// A permanently lost node: its id, a prefix of its id, or its address. Repeat the flag for each lost node. Omit it
    /// if all nodes are running but Raft groups have no quorum after corruption of their logs or a restore from disk images.
    #[arg(long, value_name = "NODE")]
    lost: Vec<String>,

    /// If a partition has no surviving replica, recreate it empty.
    #[arg(long)]
    start_empty: bool,

    /// Show the recovery plan without changing anything.
    #[arg(long, visible_alias = "plan", conflicts_with = "yes")]
    dry_run: bool,

    /// Skip the confirmation prompt.
    #[arg(long)]
    yes: bool,
}

impl Recover {
    pub async fn run(self, args: &ConnectionArgs) -> anyhow::Result<()> {
        let mut connection = Connection::open(args).await?;
        let nodes = connection.survey().await?.nodes;
        let lost = self.lost.iter().map(|meant| lost_node(&nodes, meant));
        let mut request = wire::RecoverRequest {
            lost: lost.collect::<anyhow::Result<_>>()?,
            start_empty: self.start_empty,
            plan_only: true,
        };
        let planned = connection.recover(request.clone()).await?;
        note(&effect(&planned));
        if !self.lost.is_empty() {
            note("never start a lost node with its old volume: it could serve stale data");
        }
        if self.dry_run {
            print(args, &planned)?;
        }
        // Also with `--yes`: after an interruption, the cluster can no longer tell what was undone.
        let announced = rollback_of(&planned);
        if let Some(rollback) = announced {
            note(rollback_text(rollback).trim_end());
        }
        if self.dry_run {
            return Ok(());
        }
        confirm(
            "force the recovery and permanently remove any lost nodes",
            self.yes,
        )?;
        request.plan_only = false;
        let recovered = connection.recover(request).await?;
        print(args, &recovered)?;
        let outcome = rollback_of(&recovered).map(|rollback| outcome_text(rollback, announced));
        if let Some(text) = outcome.filter(|text| !text.is_empty()) {
            note(text.trim_end());
        }
        Ok(())
    }
}

/// The id of a lost node. A whole id need not be in the list, because the list may be older than the node.
fn lost_node(nodes: &[wire::Node], meant: &str) -> anyhow::Result<u64> {
    match u64::from_str_radix(meant, 16) {
        Ok(node) if names::id(node).eq_ignore_ascii_case(meant) => Ok(node),
        Ok(_) | Err(_) => Ok(names::find(nodes, meant)?.node),
    }
}

/// What an operator should know before agreeing.
fn effect(planned: &[wire::RecoveredGroup]) -> String {
    let groups = planned.len();
    let empty = planned.iter().filter(|it| it.node.is_none()).count();
    let mut effect = match groups {
        0 => "every group has a quorum without the lost nodes".to_owned(),
        _ => format!(
            "{groups} groups will be recovered from one replica each; data that no remaining replica has will be lost"
        ),
    };
    if empty > 0 {
        effect.push_str(&format!("; {empty} of them will be recreated empty"));
    }
    effect
}

fn print(args: &ConnectionArgs, recovered: &[wire::RecoveredGroup]) -> anyhow::Result<()> {
    let json = || recovered.iter().map(in_json).collect();
    args.output.print(&table(recovered), json)?;
    for group in recovered {
        if let Some(lost @ 1..) = group.lost_entries {
            let name = names::group_of(group.partition);
            note(&format!(
                "{name}: at least {lost} of its log entries could not be recovered"
            ));
        }
    }
    Ok(())
}

fn rollback_of(recovered: &[wire::RecoveredGroup]) -> Option<&wire::Rollback> {
    recovered.iter().find_map(|group| group.rollback.as_ref())
}

/// What became of the records. The warning is repeated only if the plan `announced` another rollback, or none.
fn outcome_text(rollback: &wire::Rollback, announced: Option<&wire::Rollback>) -> String {
    match announced {
        Some(planned) if planned.since_ms == rollback.since_ms => records_text(rollback),
        Some(_) | None => rollback_text(rollback),
    }
}

fn rollback_text(rollback: &wire::Rollback) -> String {
    let since = match rollback.since_ms {
        0 => "the last entry of the surviving metadata".to_owned(),
        ms => httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_millis(ms)),
    };
    let mut text = format!(
        "Changes after {since} may be undone, also to tokens, roles, policies, subscriptions and schedules.\n\
         After the recovery, repeat them, and check `hikyaku key list` for revoked keys that are enabled again.\n\
         Compare the queues and `hikyaku schedule list --all-tenants` with your definitions.\n\
         A recreated FIFO queue may deliver new messages ahead of old ones.\n\
         If the audit log began after that time, it may become unreadable.\n"
    );
    if rollback.later_queues > 0 {
        let queues = rollback.later_queues;
        text.push_str(&format!(
            "At least {queues} queues were created since then. Routers log the names that only they know.\n"
        ));
    }
    text + &records_text(rollback)
}

fn records_text(rollback: &wire::Rollback) -> String {
    let mut text = String::new();
    let mut table = Table::new(&["KIND", "TENANT", "NAME", "STATE"]);
    for it in &rollback.records {
        table.row([&it.kind, &it.tenant, &it.name, &it.state].map(String::as_str));
    }
    if !rollback.records.is_empty() {
        text.push_str(&table.text(true, Default::default()));
    }
    if rollback.omitted > 0 {
        text.push_str(&format!("and {} more", rollback.omitted));
    }
    text
}

fn table(recovered: &[wire::RecoveredGroup]) -> Table {
    let mut table =
        Table::new(&["GROUP", "SOURCE NODE", "LAST ENTRY"]).csv_name("SOURCE NODE", "goes_on_from");
    for group in recovered {
        let (from, last) = match group.node {
            Some(node) => (names::id(node), group.last_index.to_string()),
            None => ("nothing".to_owned(), String::new()),
        };
        table.row([names::group_of(group.partition), from, last]);
    }
    table
}

fn in_json(group: &wire::RecoveredGroup) -> Value {
    let mut json = json!({
        "partition": group.partition,
        "node": group.node.map(names::id),
        "last_entry": group.node.map(|_| group.last_index),
    });
    if let Some(lost) = group.lost_entries {
        json["lost_entries"] = json!(lost);
    }
    if let Some(rollback) = &group.rollback {
        let records = rollback.records.iter().map(|it| {
            json!({ "kind": it.kind, "tenant": it.tenant, "name": it.name, "state": it.state })
        });
        json["rollback"] = json!({
            "since_ms": rollback.since_ms,
            "records": records.collect::<Value>(),
            "later_queues": rollback.later_queues,
            "omitted": rollback.omitted,
        });
    }
    json
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_id_names_a_lost_node_that_the_list_lacks() {
        let listed = [wire::Node {
            node: 0xab00_0000_0000_0001,
            ..wire::Node::default()
        }];
        assert_eq!(lost_node(&listed, "ab").unwrap(), listed[0].node);
        assert_eq!(lost_node(&listed, "00000000000000CD").unwrap(), 0xcd);
        for partial in ["cd", "+0000000000000cd"] {
            assert!(lost_node(&listed, partial).is_err(), "{partial}");
        }
    }

    #[test]
    fn a_rollback_is_reported_with_its_time_and_records() {
        let key = wire::AffectedRecord {
            kind: "key".to_owned(),
            tenant: "000000000007".to_owned(),
            name: "HIKYA".to_owned(),
            state: "enabled".to_owned(),
        };
        let rollback = wire::Rollback {
            since_ms: 86_400_000,
            records: vec![key],
            omitted: 2,
            later_queues: 3,
        };
        let text = rollback_text(&rollback);
        for part in [
            "02 Jan 1970",
            "HIKYA",
            "enabled",
            "and 2 more",
            "audit log",
            "tokens, roles",
            "schedule list",
            "At least 3 queues",
        ] {
            assert!(text.contains(part), "{text}");
        }
        let group = wire::RecoveredGroup {
            rollback: Some(rollback),
            ..wire::RecoveredGroup::default()
        };
        assert_eq!(in_json(&group)["rollback"]["records"][0]["name"], "HIKYA");
    }

    #[test]
    fn the_question_says_what_is_lost() {
        assert!(effect(&[]).contains("every group has a quorum"));
        let whole = wire::RecoveredGroup {
            partition: None,
            node: Some(1),
            last_index: 90,
            lost_entries: Some(2),
            rollback: None,
        };
        let empty = wire::RecoveredGroup {
            partition: Some(4),
            ..wire::RecoveredGroup::default()
        };
        assert_eq!(in_json(&whole)["lost_entries"], 2);
        let both = effect(&[whole, empty.clone()]);
        assert!(both.starts_with("2 groups will be recovered from one replica each"));
        assert!(both.ends_with("1 of them will be recreated empty"));
        assert_eq!(
            in_json(&empty),
            json!({ "partition": 4, "node": null, "last_entry": null })
        );
    }
}
