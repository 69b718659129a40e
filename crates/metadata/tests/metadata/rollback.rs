//! What a rollback repeats of changed tags, and of queues that were created again.

use std::collections::BTreeMap;
use std::sync::Arc;

use hikyaku_metadata::{
    Attributes, ChangeSubscription, Command, Endpoint, FormatLevel, Grant, ReplacePolicy,
    SetHeldTime, SetTimeOfDay, SubscriptionChange, TagQueue, UntagQueue, plan_revocations,
};
use hikyaku_queue::{HeldTime, QueueId, SubscriptionId};

use crate::fixtures::hold_outage;
use crate::harness::{Cluster, SECOND, create};
use crate::tenant_settings::at_level;
use crate::topics::{self, copy};

const POLICY: &str = r#"{"Statement":[{"Effect":"Allow","Principal":"*","Action":"sqs:*","Condition":{"StringEquals":{"aws:ResourceTag/shared":"yes"}}}]}"#;
const QUEUE: QueueId = QueueId(1);
const NAMESAKE: QueueId = QueueId(2);

fn with_policy(policy: &str) -> Attributes {
    Attributes {
        policy: Some(policy.to_owned()),
        ..Attributes::default()
    }
}

fn create_shared(queue: QueueId) -> Vec<Command> {
    let attributes = with_policy(POLICY);
    let tags = [("shared".to_owned(), "yes".to_owned())].into();
    vec![create("q", attributes), TagQueue { queue, tags }.into()]
}

fn untag(queue: QueueId) -> Command {
    UntagQueue {
        queue,
        keys: ["shared".to_owned()].into(),
    }
    .into()
}

fn with_shared_queue(level: FormatLevel) -> Cluster {
    let mut cluster = at_level(level);
    cluster.ask_all(SECOND, create_shared(QUEUE));
    cluster
}

fn plan(before: &Cluster, now: &Cluster) -> Vec<Command> {
    let [before, now] = [before, now].map(|cluster| copy(&cluster.metadata, FormatLevel::LATEST));
    plan_revocations(&before, &now)
        .into_iter()
        .map(|(_, command)| command)
        .collect()
}

/// Whether the queue gives access after a rollback from `lost`.
fn is_shared_after_rollback(lost: &Cluster) -> bool {
    let mut cluster = with_shared_queue(FormatLevel::LATEST);
    assert_eq!(
        plan(&cluster, lost),
        [],
        "a copy that is behind changes nothing"
    );
    cluster.ask_all(200 * SECOND, plan(lost, &cluster));
    assert_eq!(plan(lost, &cluster), []);
    let record = cluster.record(QUEUE);
    record.settings.policy == POLICY && record.tags.contains_key("shared")
}

#[test]
fn a_removed_tag_stays_removed() {
    let mut lost = with_shared_queue(FormatLevel::LATEST);
    lost.ask(2 * SECOND, untag(QUEUE));
    assert!(!is_shared_after_rollback(&lost));
    lost.delete(3 * SECOND, QUEUE);
    assert!(!is_shared_after_rollback(&lost));
}

#[test]
fn what_a_recreated_queue_has_revoked_stays_revoked() {
    let remove_policy = ReplacePolicy {
        queue: NAMESAKE,
        current: POLICY.to_owned(),
        policy: String::new(),
    };
    for revocation in [remove_policy.into(), untag(NAMESAKE)] {
        let mut lost = with_shared_queue(FormatLevel::LATEST);
        lost.delete(2 * SECOND, QUEUE);
        lost.ask_all(100 * SECOND, create_shared(NAMESAKE));
        assert!(is_shared_after_rollback(&lost));
        lost.ask(101 * SECOND, revocation);
        assert!(!is_shared_after_rollback(&lost));
        lost.delete(102 * SECOND, NAMESAKE);
        assert!(!is_shared_after_rollback(&lost));
    }
}

#[test]
fn tags_leave_no_record_before_finalization() {
    let level = FormatLevel(18);
    let mut cluster = with_shared_queue(level);
    cluster.ask(2 * SECOND, untag(QUEUE));
    cluster.delete(3 * SECOND, QUEUE);
    assert_eq!(copy(&cluster.metadata, level).grants.values().count(), 0);
}

#[test]
fn a_late_process_undoes_no_change_made_after_the_rollback() {
    let mut lost = with_shared_queue(FormatLevel::LATEST);
    lost.delete(2 * SECOND, QUEUE);
    lost.create(100 * SECOND, "q");
    let mut cluster = with_shared_queue(FormatLevel::LATEST);
    cluster.ask_all(200 * SECOND, plan(&lost, &cluster));
    assert_ne!(cluster.record(QUEUE).settings.policy, POLICY);
    cluster.set(201 * SECOND, QUEUE, with_policy(POLICY));
    assert_eq!(plan(&lost, &cluster), []);

    let mut unrepaired = with_shared_queue(FormatLevel::LATEST);
    let later = POLICY.replace("yes", "later");
    unrepaired.set(201 * SECOND, QUEUE, with_policy(&later));
    unrepaired.ask_all(202 * SECOND, plan(&lost, &unrepaired));
    assert_eq!(unrepaired.record(QUEUE).settings.policy, later);
}

#[test]
fn a_deleted_namesake_counts_with_the_policy_that_it_was_created_with() {
    let mut lost = with_shared_queue(FormatLevel::LATEST);
    lost.delete(2 * SECOND, QUEUE);
    lost.ask(
        100 * SECOND,
        create("q", with_policy(&POLICY.replace("yes", "no"))),
    );
    lost.delete(101 * SECOND, NAMESAKE);
    assert!(!is_shared_after_rollback(&lost));
    let records = copy(&lost.metadata, FormatLevel::LATEST);
    assert!(
        records
            .grants
            .values()
            .all(|record| record.version.is_secondary())
    );
}

#[test]
fn unknown_tags_close_a_policy_that_denies_by_a_tag() {
    let policy = POLICY
        .replace("Allow", "Deny")
        .replace('[', r#"[{"Effect":"Allow"},"#);
    let [mut lost, mut cluster] = [(); 2].map(|()| {
        let mut cluster = at_level(FormatLevel::LATEST);
        cluster.ask(SECOND, create("q", with_policy(&policy)));
        cluster
    });
    let tags = [("shared".to_owned(), "yes".to_owned())].into();
    lost.ask(2 * SECOND, TagQueue { queue: QUEUE, tags }.into());
    lost.delete(3 * SECOND, QUEUE);
    cluster.ask_all(4 * SECOND, plan(&lost, &cluster));
    assert!(!cluster.record(QUEUE).settings.policy.contains("Allow"));
}

#[test]
fn a_queue_that_excluded_a_topic_is_never_left_without_a_policy() {
    let cluster = with_shared_queue(FormatLevel::LATEST);
    let admitting = |topics: &[&str]| {
        let mut queue = cluster.record(QUEUE).clone();
        let arns: Vec<_> = topics
            .iter()
            .map(|name| format!("arn:aws:sns:r:{}:{name}", queue.tenant))
            .collect();
        queue.settings.policy = match topics {
            [] => String::new(),
            _ => format!(
                r#"{{"Statement":{{"Effect":"Allow","Principal":"*","Action":"*","Condition":{{"ArnEquals":{{"aws:SourceArn":{arns:?}}}}}}}}}"#
            ),
        };
        Grant::Policy(Arc::new(queue))
    };
    for (earlier, later, admits_kept) in [
        (vec!["old"], vec!["new"], false),
        (vec![], vec!["kept"], true),
        (vec!["kept"], vec![], true),
        (vec!["kept", "old"], vec!["kept", "new"], true),
    ] {
        let Some(Grant::Policy(common)) =
            admitting(&earlier).restricted_by(&admitting(&later), &[])
        else {
            panic!("a policy has a restricted form");
        };
        let policy = &common.settings.policy;
        assert!(!policy.is_empty());
        assert_eq!(
            ["old", "new", "kept"].map(|name| policy.contains(name)),
            [false, false, admits_kept],
            "{policy}"
        );
    }
}

#[test]
fn unknown_tags_of_a_deleted_namesake_close_a_policy_that_denies_by_a_tag() {
    let policy = POLICY
        .replace("Allow", "Deny")
        .replace('[', r#"[{"Effect":"Allow"},"#);
    for is_tagged in [false, true] {
        let [mut lost, mut cluster] = [(); 2].map(|()| {
            let mut cluster = at_level(FormatLevel::LATEST);
            cluster.ask(SECOND, create("q", with_policy(&policy)));
            cluster
        });
        lost.delete(2 * SECOND, QUEUE);
        lost.ask(100 * SECOND, create("q", with_policy(&policy)));
        if is_tagged {
            let queue = NAMESAKE;
            let tags = [("shared".to_owned(), "yes".to_owned())].into();
            lost.ask(101 * SECOND, TagQueue { queue, tags }.into());
        }
        lost.delete(102 * SECOND, NAMESAKE);
        cluster.ask_all(200 * SECOND, plan(&lost, &cluster));
        let allows = cluster.record(QUEUE).settings.policy.contains("Allow");
        assert_eq!(allows, !is_tagged);
    }
}

#[test]
fn a_late_process_keeps_a_subscription_that_was_edited_after_the_rollback() {
    let filter = |kind: &str| {
        BTreeMap::from([("FilterPolicy".to_owned(), format!(r#"{{"k":["{kind}"]}}"#))])
    };
    let create_subscribed = |topic: QueueId| {
        let mut record = topics::subscription(topic, 1);
        record.key.id = SubscriptionId(u128::from(topic.0).to_be_bytes());
        record.attributes = filter("old");
        vec![topics::create("t", None), topics::subscribe(record)]
    };
    let [mut lost, mut cluster] = [(); 2].map(|()| {
        let mut cluster = at_level(FormatLevel::LATEST);
        cluster.ask_all(SECOND, create_subscribed(QUEUE));
        cluster
    });
    // A copy without any record of a grant repairs nothing.
    let tags = [("a".to_owned(), "b".to_owned())].into();
    lost.ask(2 * SECOND, TagQueue { queue: QUEUE, tags }.into());
    lost.delete(3 * SECOND, QUEUE);
    lost.ask_all(100 * SECOND, create_subscribed(NAMESAKE));
    let subscription = |cluster: &Cluster| {
        let records = copy(&cluster.metadata, FormatLevel::LATEST);
        records
            .subscriptions
            .by_key()
            .values()
            .next_back()
            .unwrap()
            .clone()
    };
    assert_eq!(subscription(&lost).key.topic, NAMESAKE);

    let returned = subscription(&cluster);
    let edit = ChangeSubscription {
        key: returned.key,
        revision: returned.revision,
        change: SubscriptionChange::Attributes(filter("new")),
    };
    cluster.ask(200 * SECOND, edit.into());
    cluster.ask_all(201 * SECOND, plan(&lost, &cluster));
    assert_eq!(subscription(&cluster).attributes, filter("new"));
}

#[test]
fn a_returned_topic_loses_only_the_earlier_subscriptions_that_its_namesake_lacked() {
    let subscribe = |topic: QueueId, number: u32, endpoint: &str| {
        let mut record = topics::subscription(topic, number);
        record.endpoint = Endpoint::Queue(endpoint.to_owned());
        topics::subscribe(record)
    };
    let [mut lost, mut cluster] = [(); 2].map(|()| {
        let mut cluster = at_level(FormatLevel::LATEST);
        cluster.ask_all(
            SECOND,
            vec![
                topics::create("t", None),
                subscribe(QUEUE, 1, "dropped"),
                subscribe(QUEUE, 2, "kept"),
            ],
        );
        cluster
    });
    lost.delete(3 * SECOND, QUEUE);
    lost.ask_all(
        100 * SECOND,
        vec![
            topics::create("t", None),
            subscribe(NAMESAKE, 3, "kept"),
            subscribe(NAMESAKE, 4, "again"),
        ],
    );
    let key = topics::subscription(NAMESAKE, 4).key;
    let unsubscribe = ChangeSubscription {
        key,
        revision: copy(&lost.metadata, FormatLevel::LATEST)
            .subscriptions
            .by_key()[&key]
            .revision,
        change: SubscriptionChange::Remove,
    };
    lost.ask(101 * SECOND, unsubscribe.into());

    cluster.ask_all(
        200 * SECOND,
        vec![subscribe(QUEUE, 5, "again"), subscribe(QUEUE, 6, "new")],
    );
    cluster.ask_all(201 * SECOND, plan(&lost, &cluster));
    let records = copy(&cluster.metadata, FormatLevel::LATEST);
    let endpoints: Vec<_> = records
        .subscriptions
        .values()
        .map(|record| record.endpoint.as_str())
        .collect();
    assert_eq!(endpoints, ["kept", "again", "new"]);
    assert_eq!(plan(&lost, &cluster), []);
}

#[test]
fn a_tag_that_both_denies_and_admits_keeps_its_later_value() {
    let statements = [("111111111111", "StringEquals"), ("222222222222", "StringNotEquals")].map(|(account, operator)| {
format!(r#"{{"Effect":"Allow","Principal":{{"AWS":"{account}"}},"Action":"sqs:*","Condition":{{"{operator}":{{"aws:ResourceTag/locked":"yes"}}}}}}"#)
});
    let policy = format!(r#"{{"Statement":[{}]}}"#, statements.join(","));
    for queue in [QUEUE, NAMESAKE] {
        let [mut lost, mut cluster] = [(); 2].map(|()| {
            let mut cluster = at_level(FormatLevel::LATEST);
            cluster.ask(SECOND, create("q", with_policy(&policy)));
            cluster
        });
        if queue == NAMESAKE {
            lost.delete(3 * SECOND, QUEUE);
            lost.ask(100 * SECOND, create("q", with_policy(&policy)));
        }
        let tags = [("locked".to_owned(), "yes".to_owned())].into();
        lost.ask(101 * SECOND, TagQueue { queue, tags }.into());
        cluster.ask_all(200 * SECOND, plan(&lost, &cluster));
        assert!(
            cluster.record(QUEUE).tags.contains_key("locked"),
            "{queue:?}"
        );
    }
}

#[test]
fn a_deleted_namesake_without_a_policy_revokes_from_level_20() {
    for (level, is_shared) in [(FormatLevel(19), true), (FormatLevel::LATEST, false)] {
        let mut lost = with_shared_queue(level);
        lost.delete(2 * SECOND, QUEUE);
        lost.create(100 * SECOND, "q");
        lost.delete(101 * SECOND, NAMESAKE);
        assert_eq!(is_shared_after_rollback(&lost), is_shared, "{level}");
    }
}

#[test]
fn a_name_that_never_had_a_policy_or_tags_leaves_no_record() {
    let mut cluster = at_level(FormatLevel::LATEST);
    cluster.create(SECOND, "q");
    cluster.delete(2 * SECOND, QUEUE);
    assert_eq!(
        copy(&cluster.metadata, FormatLevel::LATEST)
            .grants
            .values()
            .count(),
        0
    );
}

/// Whether a late process keeps a subscription that the recreated topic lacked. The topic was deleted in second 3.
fn is_kept_after(change: SubscriptionChange, changed_at: u64, owner: u8) -> bool {
    let mut record = topics::subscription(QUEUE, 1);
    record.owner = crate::fixtures::tenant(owner);
    let key = record.key;
    let [mut lost, mut cluster] = [(); 2].map(|()| {
        let mut cluster = at_level(FormatLevel::LATEST);
        cluster.ask(SECOND, topics::create("t", None));
        cluster.set(SECOND, QUEUE, with_policy(POLICY));
        cluster.ask(SECOND, topics::subscribe(record.clone()));
        cluster
    });
    lost.delete(3 * SECOND, QUEUE);
    lost.ask(100 * SECOND, topics::create("t", None));

    let revision = copy(&cluster.metadata, FormatLevel::LATEST).subscriptions[&key].revision;
    cluster.ask(
        changed_at,
        ChangeSubscription {
            key,
            revision,
            change,
        }
        .into(),
    );
    cluster.ask_all(201 * SECOND, plan(&lost, &cluster));
    let records = copy(&cluster.metadata, FormatLevel::LATEST);
    let is_kept = records.subscriptions.get(&key).is_some();
    assert!(is_kept || records.repeated_at_ms(&record).is_none());
    is_kept
}

#[test]
fn an_edit_after_the_rollback_keeps_a_subscription_unless_the_namesake_excluded_its_owner() {
    let filter = [("FilterPolicy".to_owned(), r#"{"k":["a"]}"#.to_owned())];
    let edit = SubscriptionChange::Attributes(filter.into());
    assert!(is_kept_after(edit.clone(), 200 * SECOND, 0));
    assert!(!is_kept_after(edit, 200 * SECOND, 1));
}

#[test]
fn a_repeated_subscribe_keeps_a_subscription_only_if_it_follows_the_rollback() {
    assert!(is_kept_after(SubscriptionChange::Repeat, 200 * SECOND, 0));
    assert!(!is_kept_after(SubscriptionChange::Repeat, 2 * SECOND, 0));
    assert!(!is_kept_after(SubscriptionChange::Repeat, 200 * SECOND, 1));
}

#[test]
fn a_deleted_namesake_with_another_policy_ends_the_subscriptions_of_other_tenants() {
    for (owner, has_same_policy, is_kept) in [(1, false, false), (1, true, true), (0, false, true)]
    {
        let mut record = topics::subscription(QUEUE, 1);
        record.owner = crate::fixtures::tenant(owner);
        let [mut lost, mut cluster] = [(); 2].map(|()| {
            let mut cluster = at_level(FormatLevel::LATEST);
            cluster.ask(SECOND, topics::create("t", None));
            cluster.set(SECOND, QUEUE, with_policy(POLICY));
            cluster.ask(SECOND, topics::subscribe(record.clone()));
            cluster
        });
        lost.delete(3 * SECOND, QUEUE);
        lost.ask(100 * SECOND, topics::create("t", None));
        let recreated = copy(&lost.metadata, FormatLevel::LATEST);
        let namesake = recreated.queues.values().last().unwrap().descriptor.id;
        if has_same_policy {
            lost.set(100 * SECOND, namesake, with_policy(POLICY));
        }
        lost.delete(101 * SECOND, namesake);

        cluster.ask_all(200 * SECOND, plan(&lost, &cluster));

        let records = copy(&cluster.metadata, FormatLevel::LATEST);
        assert_eq!(
            records.subscriptions.get(&record.key).is_some(),
            is_kept,
            "{owner} {has_same_policy}"
        );
    }
}

#[test]
fn a_revocation_during_a_held_outage_ranks_after_the_lost_changes() {
    let mut lost = with_shared_queue(FormatLevel::LATEST);
    lost.ask(1_000 * SECOND, untag(QUEUE));
    let held = HeldTime {
        ahead_ms: (2_000 * SECOND).cast_signed(),
        step_ms: 0,
        has_outage: true,
    };
    let mut image = with_shared_queue(FormatLevel::LATEST);
    image.ask(2 * SECOND, Command::SetHeldTime(SetHeldTime { held }));
    image.ask(3 * SECOND, untag(QUEUE));

    let changed_at_ms = |cluster: &Cluster| {
        let records = copy(&cluster.metadata, FormatLevel::LATEST);
        let key = Grant::Tags(Arc::new(cluster.record(QUEUE).clone())).key();
        records.grants[&key].version.changed_at_ms()
    };
    assert_eq!(changed_at_ms(&lost), Some(1_000 * SECOND));
    assert_eq!(changed_at_ms(&image), Some(2_003 * SECOND));
    let reopened = hikyaku_metadata::Metadata::decode(&image.metadata.encode()).unwrap();
    assert_eq!(reopened.held_time(), held);
}

#[test]
fn namesakes_keep_their_order_during_and_after_a_held_outage() {
    let mut cluster = at_level(FormatLevel::LATEST);
    cluster.ask(SECOND, hold_outage(2_000 * SECOND));
    cluster.create(2 * SECOND, "q");
    assert_eq!(cluster.record(QUEUE).created_at_ms, 2_002 * SECOND);
    cluster.ask(3 * SECOND, hold_outage(0));
    cluster.delete(4 * SECOND, QUEUE);
    cluster.create(100 * SECOND, "q");
    assert_eq!(cluster.record(NAMESAKE).created_at_ms, 2_002 * SECOND + 1);
}

#[test]
fn a_subscribe_that_wrong_clocks_dated_does_not_outlast_its_topic() {
    let record = topics::subscription(QUEUE, 1);
    let key = record.key;
    let [mut lost, mut cluster] = [(); 2].map(|()| {
        let mut cluster = at_level(FormatLevel::LATEST);
        cluster.ask(SECOND, topics::create("t", None));
        cluster.ask(SECOND, topics::subscribe(record.clone()));
        let repeat = ChangeSubscription {
            key,
            revision: copy(&cluster.metadata, FormatLevel::LATEST).subscriptions[&key].revision,
            change: SubscriptionChange::Repeat,
        };
        cluster.ask_all(
            2 * SECOND,
            vec![hold_outage(2_000 * SECOND), repeat.into(), hold_outage(0)],
        );
        cluster
    });
    lost.delete(3 * SECOND, QUEUE);
    lost.ask(100 * SECOND, topics::create("t", None));
    cluster.ask_all(200 * SECOND, plan(&lost, &cluster));
    let records = copy(&cluster.metadata, FormatLevel::LATEST);
    assert!(records.subscriptions.get(&key).is_none());
}

fn share_with(cluster: &mut Cluster, now: u64, account: &str) {
    let replace = ReplacePolicy {
        queue: QUEUE,
        current: cluster.record(QUEUE).settings.policy.clone(),
        policy: format!(
            r#"{{"Statement":[{{"Effect":"Allow","Principal":{{"AWS":"{account}"}},"Action":"sqs:*","Resource":"*"}}]}}"#
        ),
    };
    cluster.ask_all(now, vec![replace.into()]);
}

#[test]
fn a_lost_change_with_a_future_date_undoes_no_later_revocation() {
    const PARTNER: &str = "222222222222";
    let set_day = |offset_ms| Command::SetTimeOfDay(SetTimeOfDay { offset_ms });
    let held = [hold_outage(2_000 * SECOND), hold_outage(0)];
    let accepted = [set_day((2_000 * SECOND).cast_signed()), set_day(0)];
    let image = || {
        let mut cluster = with_shared_queue(FormatLevel::LATEST);
        share_with(&mut cluster, 2 * SECOND, "111111111111");
        cluster
    };
    for [error, correction] in [held, accepted] {
        let mut lost = image();
        lost.ask(3 * SECOND, error);
        share_with(&mut lost, 4 * SECOND, PARTNER);
        lost.ask(5 * SECOND, correction);
        for is_revoked in [false, true] {
            let mut cluster = image();
            if is_revoked {
                share_with(&mut cluster, 100 * SECOND, "333333333333");
            }
            // The wrong date has passed by now.
            cluster.ask_all(3_000 * SECOND, plan(&lost, &cluster));
            let policy = cluster.record(QUEUE).settings.policy.clone();
            assert_eq!(policy.contains(PARTNER), !is_revoked, "{policy}");
            assert_eq!(plan(&lost, &cluster), []);
        }
    }
}
