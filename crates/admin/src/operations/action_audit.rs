//! How the actions that the gateway runs for a tenant are audited.
//!
//! Only the fields in an action's row are recorded. They are read from JSON, so that an invalid request has a target too.

use hikyaku_admin_api::{Declaration, Permission, RequestKind, tenant_actions};
use hikyaku_cluster::Node;
use hikyaku_metadata::TenantId;
use hikyaku_queue::SubscriptionId;
use hikyaku_records::AuditRule;
use hikyaku_sns::arn::SubscriptionArn;
use hikyaku_sns::redaction::redacted;
use hikyaku_sqs::action::Action;
use hikyaku_sqs::queue_url::QueueRef;
use serde_json::Value;

use crate::audit::AuditTarget;

/// The audit columns of an action's row.
pub(super) struct ActionAudit {
    /// `None` for an unknown action, which is rejected and needs no intent.
    pub(super) rule: Option<AuditRule>,
    fields: &'static [Field],
}

/// A field of a request that may be audited.
enum Field {
    /// For a request that names no resource.
    OnlyTenant,
    QueueUrl,
    QueueName,
    SourceArn,
    DestinationQueueUrl,
    DestinationArn,
    TopicName,
    Topic,
    ScheduleName,
    GroupName,
    BusName,
    RuleName,
    Targets,
    MessageIds,
    MessageGroupId,
    FromMs,
    UntilMs,
    Label,
    AccountIds,
    Actions,
    Tags,
    InitialTags,
    TagKeys,
    RemoveTags,
    Endpoint,
    SubscriptionArn,
    Attributes,
}

macro_rules! action_audit {
    (
        queue { $($name:ident -> $response:ty, $permission:ident, $kind:ident, $rule:ident, [$($field:ident),*], $redaction:ident, $handler:path;)+ }
        sqs { $($sqs:ident, $sqs_permission:ident, $sqs_kind:ident, $sqs_rule:ident, [$($sqs_field:ident),*];)+ }
    ) => {
        /// Finds an action's row. The match is exhaustive, so that every SQS action must have one.
        pub(super) fn of(action: &str) -> Self {
            match (Action::from_name(action), action) {
                $((Some(Action::$sqs), _) => const { Self::row(Permission::$sqs_permission, AuditRule::$sqs_rule, &[$(Field::$sqs_field),*]) },)+
                $((None, stringify!($name)) => const { Self::row(Permission::$permission, AuditRule::$rule, &[$(Field::$field),*]) },)+
                (None, _) => Self { rule: None, fields: &[] },
            }
        }
    };
}

impl ActionAudit {
    tenant_actions!(action_audit);

    /// Evaluated by the compiler, which therefore rejects an audited row without a target.
    const fn row(permission: Permission, rule: AuditRule, fields: &'static [Field]) -> Self {
        let is_audited = Declaration::new("", permission, RequestKind::Change).is_audited();
        assert!(
            !is_audited || !fields.is_empty(),
            "an audited action needs an audit target"
        );
        Self {
            rule: Some(rule),
            fields,
        }
    }

    /// The tenant in the queue URL of a request, if the action takes one.
    pub(super) fn queue_owner(&self, input: &[u8]) -> Option<TenantId> {
        #[derive(serde::Deserialize)]
        struct Input {
            #[serde(rename = "QueueUrl")]
            url: String,
        }
        if !self
            .fields
            .iter()
            .any(|field| matches!(field, Field::QueueUrl))
        {
            return None;
        }
        let input: Input = serde_json::from_slice(input).ok()?;
        let account = QueueRef::parse(&input.url).ok()?.account?;
        TenantId::parse(account.as_str()).ok()
    }

    /// The tenant of the topic, if the request changes a subscription of `subscriber`.
    pub(super) fn topic_owner(
        &self,
        input: &[u8],
        node: &Node,
        subscriber: TenantId,
    ) -> Option<TenantId> {
        if !self
            .fields
            .iter()
            .any(|field| matches!(field, Field::SubscriptionArn))
        {
            return None;
        }
        let input: Value = serde_json::from_slice(input).ok()?;
        let arn = SubscriptionArn::parse(input["Arn"].as_str()?, None).ok()?;
        let subscription = node.catalogue().subscription(SubscriptionId(arn.id))?;
        let topic = node.catalogue().get(subscription.key.topic)?;
        // The record takes the topic's name from the request.
        let is_named = topic.own_name() == arn.topic.name;
        (is_named && subscription.owner == subscriber).then_some(topic.tenant)
    }

    /// The target of a request. Invalid JSON is left for the action to reject.
    pub(super) fn target(&self, input: &[u8]) -> AuditTarget {
        let input: Value = serde_json::from_slice(input).unwrap_or_default();
        let text = |field: &str| input[field].as_str().map(str::to_owned);
        let number = |field: &str| Some(input[field].as_u64()?.to_string());
        let queue = |field: &str| {
            Some(
                text(field)?
                    .trim_end_matches('/')
                    .rsplit(['/', ':'])
                    .next()?
                    .to_owned(),
            )
        };
        let count = |field: &str| {
            let items = input[field].as_array()?;
            (!items.is_empty()).then(|| items.len().to_string())
        };
        let names = |field: &str| {
            let names: Vec<_> = match &input[field] {
                Value::Object(map) => map.keys().map(String::as_str).collect(),
                list => list.as_array()?.iter().filter_map(Value::as_str).collect(),
            };
            Some(names.join(",")).filter(|joined| !joined.is_empty())
        };
        let arn_part = |index: usize| Some(text("Arn")?.split(':').nth(index)?.to_owned());
        let policy = input["Attributes"]["Policy"].as_str();
        let add = |target: AuditTarget, field: &Field| match field {
            Field::OnlyTenant => target,
            Field::QueueUrl => target.with("queue", queue("QueueUrl")),
            Field::QueueName => target.with("queue", queue("QueueName")),
            Field::SourceArn => target.with("queue", queue("SourceArn")),
            Field::DestinationQueueUrl => target.with("destination", queue("DestinationQueueUrl")),
            Field::DestinationArn => target.with("destination", queue("DestinationArn")),
            Field::TopicName => target.with("topic", text("Name")),
            Field::Topic => target.with("topic", text("Topic")),
            Field::ScheduleName => target.with("schedule", text("Name")),
            Field::GroupName => target.with("schedule_group", text("Name")),
            Field::BusName => target.with("bus", text("Name")),
            Field::RuleName => target.with("bus", text("Bus")).with("rule", text("Name")),
            Field::Targets => target
                .with("targets", names("Targets"))
                .with("destination", destinations(&input))
                .with("removed_targets", names("RemoveTargets")),
            Field::MessageIds => target.with("messages", count("MessageIds")),
            Field::MessageGroupId => target.with("message_group", text("MessageGroupId")),
            Field::FromMs => target.with("from_ms", number("FromMs")),
            Field::UntilMs => target.with("until_ms", number("UntilMs")),
            Field::Label => target.with("label", text("Label")),
            Field::AccountIds => target.with("accounts", names("AWSAccountIds")),
            Field::Actions => target.with("actions", names("Actions")),
            Field::Tags => target.with("tags", names("Tags")),
            Field::InitialTags => target.with("tags", names("tags")),
            Field::TagKeys => target.with("tags", names("TagKeys")),
            Field::RemoveTags => target.with("removed_tags", names("RemoveTags")),
            Field::Endpoint => target.with("endpoint", input["Endpoint"].as_str().map(redacted)),
            Field::SubscriptionArn => target
                .with("topic", arn_part(5))
                .with("subscription", arn_part(6)),
            Field::Attributes => target
                .with("attributes", names("Attributes"))
                .with("policy", policy.map(str::to_owned)),
        };
        self.fields.iter().fold(AuditTarget::default(), add)
    }
}

/// The destinations that a request sets on a schedule, or on the targets of a rule.
fn destinations(input: &Value) -> Option<String> {
    let targets = input["Targets"].as_object().into_iter().flatten();
    let all = targets
        .map(|(_, attributes)| attributes)
        .chain([&input["Attributes"]]);
    let named: Vec<_> = all
        .filter_map(|attributes| attributes["Target"].as_str())
        .collect();
    (!named.is_empty()).then(|| named.join(","))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::ActionAudit;

    #[test]
    fn a_field_that_the_action_ignores_does_not_replace_its_target() {
        let input = br#"{"QueueUrl":"orders","QueueName":"other"}"#;
        let audited = ActionAudit::of("DeleteQueue").target(input).0;
        assert_eq!(audited, [("queue", "orders".to_owned())]);
    }

    #[test]
    fn a_resource_is_audited_by_name_and_without_its_messages() {
        let publish = json!({
            "Topic": "events", "Message": "private", "Subject": "private",
            "MessageAttributes": { "private": { "DataType": "String", "StringValue": "private" } },
        });
        let arn = "arn:aws:sns:us-east-1:000000000000:events:0a-1b";
        for (action, input, expected) in [
            ("Publish", publish, "topic=events"),
            (
                "CreateSchedule",
                json!({ "Name": "a/b", "Attributes": { "Input": "private", "Target": "jobs" } }),
                "schedule=a/b attributes=Input,Target destination=jobs",
            ),
            (
                "PutRule",
                json!({ "Bus": "a", "Name": "b", "Targets": { "c": { "Input": "private", "Target": "jobs" } } }),
                "bus=a rule=b targets=c destination=jobs",
            ),
            (
                "UpdateTopic",
                json!({ "Name": "events", "Tags": { "a": "private" }, "RemoveTags": ["b"] }),
                "topic=events tags=a removed_tags=b",
            ),
            (
                "UpdateSubscription",
                json!({ "Arn": arn, "Attributes": { "FilterPolicy": "private" } }),
                "topic=events subscription=0a-1b attributes=FilterPolicy",
            ),
        ] {
            let input = input.to_string();
            let audited = ActionAudit::of(action).target(input.as_bytes()).0;
            let audited: Vec<_> = audited.iter().map(|(a, b)| format!("{a}={b}")).collect();
            assert_eq!(audited.join(" "), expected);
        }
    }
}
