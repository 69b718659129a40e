//! Properties of `export` and `apply`, against queues in memory that follow the server's attribute rules.

use super::diff::{Diff, Pruning};
use super::execute::execute;
use super::export::export;
use super::plan::Plan;
use super::state::{Sqs, strings};
use crate::connection::admin::RefusedAction;
use crate::definitions::file_entry::Strings;
use crate::definitions::queue_file::QueueFile;
use hikyaku_sqs::queue_attributes::QueueAttributes;
use hikyaku_sqs::queue_attributes::changes::AttributeChanges;
use hikyaku_sqs::queue_attributes::option_tags::{changes_of, check_controlled, merge, resets_of};
use hikyaku_sqs::queue_name::QueueName;
use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use proptest::sample::select;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

const NAMES: &[&str] = &[
    "jobs",
    "jobs.fifo",
    "fifo",
    "fifo.fifo",
    "tags",
    "007",
    "true",
    "a-b_c.fifo",
];

const ATTRIBUTES: &[(&str, &str)] = &[
    ("VisibilityTimeout", "0"),
    ("VisibilityTimeout", "43200"),
    ("DelaySeconds", "900"),
    ("MaximumMessageSize", "1024"),
    ("MessageRetentionPeriod", "60"),
    ("ReceiveMessageWaitTimeSeconds", "20"),
    (
        "Policy",
        "{\"Statement\":\r\n[{\"Effect\":\"Allow\",\"Principal\":{\"AWS\":\"111111111111\"},\"Action\":\"sqs:ReceiveMessage\"}]}",
    ),
    ("RedriveAllowPolicy", r#"{"redrivePermission":"allowAll"}"#),
    ("KmsMasterKeyId", "007"),
    ("KmsMasterKeyId", "alias/'a\""),
    ("KmsDataKeyReusePeriodSeconds", "600"),
    ("SqsManagedSseEnabled", "false"),
    ("ContentBasedDeduplication", "true"),
    ("DeduplicationScope", "messageGroup"),
    ("FifoThroughputLimit", "perMessageGroupId"),
    ("Hikyaku.Spread", "4"),
    ("Hikyaku.Priorities", "true"),
    ("Hikyaku.OnExpiry", "Drop"),
    ("Hikyaku.OnExpiry", "DeadLetter"),
    ("Hikyaku.MaximumDelaySeconds", "31622400"),
    ("Hikyaku.Backoff", r#"{"maxSeconds": "9", "minSeconds": 1}"#),
    ("Hikyaku.HistorySeconds", "60"),
    ("Hikyaku.MaximumBatchSize", "1000"),
    ("Hikyaku.MaxMessages", "1000"),
    ("Hikyaku.MaxBytes", "05000000000"),
    ("Hikyaku.MaxInFlight", "50"),
    ("Hikyaku.MaxInFlightPerGroup", "5"),
    ("Hikyaku.Rate", "100/1"),
    ("Hikyaku.Rate", "010/60:5"),
    ("Hikyaku.RatePerGroup", "1/1"),
    ("Hikyaku.DeduplicationSeconds", "600"),
    ("Hikyaku.DebounceSeconds", "05:60"),
];

/// Small, so that most listings have several pages.
const PAGE_QUEUES: usize = 3;

const PRUNE_ALL: Pruning = Pruning {
    delete_others: true,
    reset_omitted: true,
};

#[derive(Clone, Debug, Default, PartialEq)]
struct Tenant(BTreeMap<String, (QueueAttributes, Strings)>);

fn arn(name: &str) -> String {
    format!("arn:aws:sqs:us-east-1:000000000000:{name}")
}

impl Sqs for Tenant {
    async fn call(&mut self, action: &str, input: &Value) -> anyhow::Result<Value> {
        if matches!(action, "ListTopics" | "ListBuses" | "ListSchedules") {
            return Ok(json!({ "Topics": [], "Buses": [], "Home": "", "Schedules": [] }));
        }
        let given = strings(&input["Attributes"]);
        let changes = AttributeChanges::parse(given.iter().map(|(key, value)| (&**key, &**value)))?;
        if action == "ListQueues" {
            let after = input["NextToken"].as_str().unwrap_or_default();
            let page: Vec<_> = self
                .0
                .keys()
                .filter(|it| it.as_str() > after)
                .take(PAGE_QUEUES)
                .collect();
            return Ok(json!({ "QueueUrls": page, "NextToken": page.get(PAGE_QUEUES - 1) }));
        }
        if action == "CreateQueue" {
            let name = QueueName::parse(input["QueueName"].as_str().unwrap())?;
            let tags = strings(&input["tags"]);
            let changes = merge(&changes, &changes_of(&tags)?)?;
            let queue = (QueueAttributes::create(&name, &changes)?, tags);
            assert!(self.0.insert(name.to_string(), queue).is_none());
            return Ok(Value::Null);
        }
        let name = input["QueueUrl"].as_str().unwrap();
        let (attributes, tags) = self.0.get_mut(name).ok_or_else(|| RefusedAction {
            code: "QueueDoesNotExist".to_owned(),
            message: name.to_owned(),
        })?;
        match action {
            "GetQueueAttributes" => {
                let mut all = json!({ "QueueArn": arn(name), "CreatedTimestamp": "1" });
                for (key, value) in attributes.to_pairs() {
                    all[key.as_str()] = value.into();
                }
                return Ok(json!({ "Attributes": all }));
            }
            "ListQueueTags" => return Ok(json!({ "Tags": tags })),
            "SetQueueAttributes" => {
                check_controlled(&changes, attributes, tags)?;
                *attributes = attributes.with(&changes)?;
            }
            "TagQueue" => {
                let written = strings(&input["Tags"]);
                *attributes = attributes.with(&changes_of(&written)?)?;
                tags.extend(written);
            }
            "UntagQueue" => {
                let keys: BTreeSet<String> = serde_json::from_value(input["TagKeys"].clone())?;
                *attributes = attributes.with(&resets_of(&keys, attributes, tags))?;
                tags.retain(|tag, _| !keys.contains(tag));
            }
            "DeleteQueue" => drop(self.0.remove(name)),
            other => panic!("unexpected action {other}"),
        }
        Ok(Value::Null)
    }

    fn is_admin(&self) -> bool {
        false
    }
}

fn wait<T>(future: impl Future<Output = anyhow::Result<T>>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().build();
    runtime.unwrap().block_on(future).unwrap()
}

fn apply(tenant: &mut Tenant, text: &str, pruning: Pruning) -> Diff {
    let file = QueueFile::parse("export", text).unwrap();
    let plan = wait(Plan::new(tenant, &file, pruning));
    wait(execute(tenant, &file, &plan.diff));
    plan.diff
}

fn tenants() -> impl Strategy<Value = Tenant> {
    let text = |least| vec(any::<char>(), least..4).prop_map(String::from_iter);
    let tags = btree_map(text(1), text(0), 0..3);
    let queue = (
        vec(select(ATTRIBUTES), 0..12),
        select(NAMES),
        1..=1_000,
        tags,
        vec(select(ATTRIBUTES), 0..24),
    );
    btree_map(select(NAMES), queue, 0..8).prop_map(|queues| {
        let mut tenant = Tenant::default();
        for (name, (pairs, target, receives, tags, tagged)) in &queues {
            let name = QueueName::parse(name).unwrap();
            let fifo = name.is_fifo().then_some(("FifoQueue", "true"));
            let mut attributes = QueueAttributes::from_pairs(&name, fifo).unwrap();
            let policy = json!({ "deadLetterTargetArn": arn(target), "maxReceiveCount": receives })
                .to_string();
            let is_target =
                queues.contains_key(target) && target.ends_with(".fifo") == name.is_fifo();
            let policy = is_target.then_some(("RedrivePolicy", &*policy));
            for pair in policy.into_iter().chain(pairs.iter().copied()) {
                // Some attributes do not apply to this type of queue.
                attributes = attributes
                    .with(&AttributeChanges::parse([pair]).unwrap())
                    .unwrap_or(attributes);
            }
            let mut tags = tags.clone();
            for (attribute, value) in attributes.to_pairs() {
                if attribute.is_own() && tagged.iter().any(|(key, _)| *key == attribute.as_str()) {
                    tags.insert(attribute.as_str().to_owned(), value);
                }
            }
            // No file can replace this tag with its attribute.
            tags.remove("Hikyaku.HistorySeconds");
            tenant.0.insert(name.to_string(), (attributes, tags));
        }
        tenant
    })
}

#[tokio::test(crate = "seeded")]
async fn an_invalid_option_tag_fails_the_plan() {
    for (keys, cause) in [
        ("tags.'Hikyaku.Rate' = 'fast'", "COUNT/SECONDS"),
        ("tags.'Hikyaku.OnExpiry' = 'DeadLetter'", "RedrivePolicy"),
        (
            "tags.'Hikyaku.Rate' = '1/1'\n'Hikyaku.Rate' = '2/1'",
            "another value",
        ),
        (
            "tags.'Hikyaku.Rate' = '1/1'\n'Hikyaku.Spread' = 2",
            "cannot be combined",
        ),
    ] {
        let file = QueueFile::parse("file", &format!("[jobs]\n{keys}")).unwrap();
        let plan = Plan::new(&mut Tenant::default(), &file, PRUNE_ALL).await;
        let error = plan.unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn a_tag_that_never_set_its_option_is_not_written_again() {
    let tags = Strings::from([("Hikyaku.Rate".to_owned(), "fast".to_owned())]);
    let queue = (QueueAttributes::defaults(false), tags);
    let mut tenant = Tenant(BTreeMap::from([("jobs".to_owned(), queue)]));
    let file = wait(export(&mut tenant));
    assert_eq!(apply(&mut tenant, &file, PRUNE_ALL).changes, []);
}

#[test]
fn a_new_queue_is_created_after_its_dead_letter_queue_and_with_its_policy() {
    let file = "[a]\nDeadLetterQueue = 'b'\n[b]\nDeadLetterQueue = 'c'\n[c]\n[x]\nDeadLetterQueue = 'y'\n[y]\nDeadLetterQueue = 'x'\n";
    let plan = apply(&mut Tenant::default(), file, PRUNE_ALL);
    let creations = plan.updates.iter().filter_map(|step| {
        let has_policy = step.request["Attributes"]["RedrivePolicy"].is_string();
        Some((step.request["QueueName"].as_str()?, has_policy))
    });
    assert_eq!(
        Vec::from_iter(creations),
        [
            ("c", false),
            ("b", true),
            ("a", true),
            ("y", false),
            ("x", true)
        ]
    );
}

/// A tenant whose queues cannot be read.
struct UnreadableTenant {
    tenant: Tenant,
    error_code: &'static str,
}

impl Sqs for UnreadableTenant {
    async fn call(&mut self, action: &str, input: &Value) -> anyhow::Result<Value> {
        if action != "GetQueueAttributes" {
            return self.tenant.call(action, input).await;
        }
        Err(RefusedAction {
            code: self.error_code.to_owned(),
            message: String::new(),
        }
        .into())
    }
}

#[tokio::test(crate = "seeded")]
async fn an_unreadable_queue_needs_confirmation_if_denied_and_otherwise_fails_the_plan() {
    let file = QueueFile::parse("file", "").unwrap();
    for (error_code, expected) in [
        ("AccessDeniedException", Some(true)),
        ("ServiceUnavailable", None),
    ] {
        let queue = (QueueAttributes::defaults(false), Strings::new());
        let tenant = Tenant(BTreeMap::from([("jobs".to_owned(), queue)]));
        let plan = Plan::new(
            &mut UnreadableTenant { tenant, error_code },
            &file,
            PRUNE_ALL,
        )
        .await;
        assert_eq!(
            plan.ok().map(|plan| plan.diff.has_unknown_references),
            expected
        );
    }
}

const FRAGMENTS: &[&str] = &[
    "[jobs]",
    "[jobs.fifo]",
    "[\"jobs.fifo\"]",
    "[jobs.fifo.fifo]",
    "[jobs.tags]",
    "[[jobs]]",
    "[[jobs.fifo]]",
    "[\"\"]",
    "jobs = { fifo = {} }",
    "fifo = true",
    "fifo.DelaySeconds = 1",
    "\"\\u001b\" = 1.5",
    "tags = 1",
    "queues {",
    "[\"topic:jobs\"]",
    "[\"topic:jobs\".subscriptions.jobs.fifo]",
    "[[\"topic:jobs\".subscriptions]]",
    "subscriptions = { \"\\u001b\" = 1 }",
    "é",
];

proptest! {
    #![proptest_config(ProptestConfig {
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn apply_after_export_changes_nothing(mut tenant in tenants(), reset_omitted: bool, deleted in select(NAMES)) {
        // This may leave a redrive policy without its dead-letter queue.
        tenant.0.remove(deleted);
        let before = tenant.clone();
        let file = wait(export(&mut tenant));
        prop_assert!(!file.contains(|it: char| it.is_control() && it != '\n'));
        let plan = apply(&mut tenant, &file, Pruning { reset_omitted, ..PRUNE_ALL });
        prop_assert_eq!(plan.changes, []);
        prop_assert_eq!(plan.omitted, []);
        prop_assert_eq!(tenant, before);
    }

    #[test]
    fn an_export_turns_any_tenant_into_the_exported_one(mut source in tenants(), mut other in tenants()) {
        apply(&mut other, &wait(export(&mut source)), PRUNE_ALL);
        prop_assert_eq!(other, source);
    }

    #[test]
    fn apply_never_deletes_a_queue_that_the_file_names(
        mut tenant in tenants(),
        dropped in vec(select(NAMES), 0..8),
        is_quoted: bool,
        reset_omitted: bool,
    ) {
        let mut declared = tenant.clone();
        declared.0.retain(|name, _| !dropped.contains(&name.as_str()));
        let mut file = wait(export(&mut declared));
        for name in NAMES.iter().filter(|_| !is_quoted) {
            file = file.replace(&format!("[\"{name}\"]"), &format!("[{name}]"));
        }
        // Exactly the declared queues and their chains of dead-letter queues remain.
        let mut expected = declared.clone();
        for _ in NAMES {
            for policy in expected.0.clone().into_values().filter_map(|it| it.0.redrive_policy().cloned()) {
                let target = policy.target().name.as_str();
                expected.0.insert(target.to_owned(), tenant.0[target].clone());
            }
        }
        apply(&mut tenant, &file, Pruning { reset_omitted, ..PRUNE_ALL });
        prop_assert_eq!(tenant, expected);
    }

    #[test]
    fn any_file_is_parsed_or_rejected_with_a_line(lines in vec(select(FRAGMENTS), 0..5)) {
        match QueueFile::parse("file", &lines.join("\r\n")) {
            Ok(file) => prop_assert!(!lines.contains(&"[jobs]") || file.queues.contains_key("jobs")),
            Err(error) => {
                let error = error.to_string();
                prop_assert!(error.contains("file, line ") && !error.contains('\x1b'), "{}", error);
            }
        }
    }
}
