//! The records of grants: their limit, their stored form, and what they repeat after a rollback.

use std::collections::BTreeMap;

use hikyaku_metadata::{
    ChangeRule, Command, CreateSource, FORMER_GRANTS_PER_TENANT_MAX, FormatLevel, Records, Reply,
    RestoreError, RuleChange, RuleKey, SourceKind, Standing, plan_revocations,
};
use hikyaku_queue::QueueId;

use crate::encodings::hex;
use crate::fixtures::{envelope, hold_outage, tenant};
use crate::harness::{Cluster, SECOND};
use crate::tenant_settings::{at_level, run};
use crate::topics::copy;

const LEVEL: FormatLevel = FormatLevel(16);

fn key() -> RuleKey {
    RuleKey {
        bus: QueueId(1),
        name: "r".to_owned(),
    }
}

fn change(change: RuleChange) -> Command {
    ChangeRule { key: key(), change }.into()
}

fn put_target(id: &str, text: &str) -> Command {
    change(RuleChange::PutTargets(
        [(id.to_owned(), text.to_owned())].into(),
    ))
}

fn remove_target(id: &str) -> Command {
    change(RuleChange::RemoveTargets([id.to_owned()].into()))
}

/// With the target `t`.
fn with_rule() -> Cluster {
    with_rule_at(LEVEL)
}

fn with_rule_at(level: FormatLevel) -> Cluster {
    let mut cluster = at_level(level);
    run(
        &mut cluster,
        CreateSource::new(SourceKind::Bus, tenant(0), "orders"),
    )
    .unwrap();
    let put = RuleChange::Put {
        definition: "d".to_owned(),
        schedule: None,
        is_enabled: true,
        tags: BTreeMap::new(),
    };
    cluster.ask_all(SECOND, vec![change(put), put_target("t", "first")]);
    cluster
}

fn records(cluster: &Cluster) -> Records {
    copy(&cluster.metadata, LEVEL)
}

fn plan(before: &Records, cluster: &Cluster) -> Vec<Command> {
    plan_revocations(before, &records(cluster))
        .into_iter()
        .map(|(_, command)| command)
        .collect()
}

fn target(cluster: &Cluster) -> Option<&str> {
    cluster
        .metadata
        .rule(&key())
        .unwrap()
        .targets
        .get("t")
        .map(String::as_str)
}

#[test]
fn the_latest_copy_prevails_whichever_process_repeats_its_changes_first() {
    for last_change in [Some("first"), Some("third"), None] {
        let mut lost = with_rule();
        lost.ask(2 * SECOND, put_target("t", "second"));
        let behind = records(&lost);
        lost.ask(
            3 * SECOND,
            last_change.map_or_else(|| remove_target("t"), |text| put_target("t", text)),
        );
        let latest = records(&lost);
        for copies in [[&behind, &latest], [&latest, &behind]] {
            let mut cluster = with_rule();
            for (copy, commands) in copies.map(|copy| (copy, plan(copy, &cluster))) {
                let replies = cluster.ask_all(4 * SECOND, commands);
                if replies.contains(&Reply::RecordRestored(Err(RestoreError::ChangeRejected))) {
                    cluster.ask_all(4 * SECOND, plan(copy, &cluster));
                }
            }
            assert_eq!(target(&cluster), last_change);
            assert_eq!(copies.map(|copy| plan(copy, &cluster)), [[], []]);
        }
    }
}

#[test]
fn dropped_records_are_bounded_and_not_taken_for_a_rollback() {
    let mut cluster = with_rule();
    cluster.ask(2 * SECOND, remove_target("t"));
    let behind = records(&cluster);
    let ids: Vec<_> = (0..FORMER_GRANTS_PER_TENANT_MAX)
        .map(|number| number.to_string())
        .collect();
    for ids in ids.chunks(1_000) {
        let churn = ids
            .iter()
            .flat_map(|id| [put_target(id, ""), remove_target(id)]);
        cluster.ask_all(3 * SECOND, churn.collect());
    }
    cluster.ask(4 * SECOND, put_target("t", "again"));
    let now = records(&cluster);
    let former = now
        .grants
        .values()
        .filter(|record| record.standing != Standing::Held);
    assert_eq!(former.count(), FORMER_GRANTS_PER_TENANT_MAX);
    assert!(now.forgotten_until_ms(tenant(0)).is_some());
    assert_eq!(plan(&behind, &cluster), []);
}

#[test]
fn the_command_with_a_record_is_pinned() {
    let mut lost = with_rule();
    lost.ask(2 * SECOND, remove_target("t"));
    let command = plan(&records(&lost), &with_rule()).remove(0);
    assert_eq!(
        hex(&envelope(1, 2, command).encode()),
        include_str!("grants.hex").trim_end()
    );
}

#[test]
fn dropped_records_with_a_future_date_hide_no_later_revocation() {
    let churn = |number: usize| {
        let id = number.to_string();
        [put_target(&id, ""), remove_target(&id)]
    };
    let forgotten_until_ms = |cluster: &Cluster| {
        copy(&cluster.metadata, FormatLevel::LATEST).forgotten_until_ms(tenant(0))
    };
    let mut cluster = with_rule_at(FormatLevel::LATEST);
    cluster.ask(2 * SECOND, hold_outage(2_000 * SECOND));
    let numbers: Vec<usize> = (0..=FORMER_GRANTS_PER_TENANT_MAX).collect();
    for chunk in numbers.chunks(1_000) {
        cluster.ask_all(3 * SECOND, chunk.iter().copied().flat_map(churn).collect());
    }
    cluster.ask(4 * SECOND, hold_outage(0));
    assert_eq!(forgotten_until_ms(&cluster), Some(4 * SECOND));
    cluster.ask(5 * SECOND, remove_target("t"));
    assert_eq!(forgotten_until_ms(&cluster), Some(5 * SECOND));
}
