//! Reads the current attributes and tags of a tenant's queues.

use super::public_events::PublicEvents;
use crate::connection::admin::RefusedAction;
use crate::connection::endpoint::is_missing_queue;
use crate::connection::sqs::TenantQueues;
use crate::definitions::file_entry::Strings;
use anyhow::{Context, ensure};
use hikyaku_admin_api::operations::QueueOperation;
use hikyaku_server::LocalTenant;
use hikyaku_sqs::arn::QueueArn;
use hikyaku_sqs::queue_attributes::QueueAttributes;
use hikyaku_sqs::queue_attributes::changes::AttributeChanges;
use hikyaku_sqs::queue_attributes::option_tags::{is_controlled, option_of};
use hikyaku_sqs::queue_attributes::redrive::RedrivePolicy;
use hikyaku_sqs::queue_attributes::table::QueueAttributeName as Attribute;
use hikyaku_sqs::queue_name::QueueName;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The largest page of `ListQueues`.
const PAGE_QUEUES: usize = 1_000;

/// Runs SQS actions for one tenant. `QueueUrl` may be a queue's name.
pub trait Sqs {
    /// Returns the action's output; `null` if it has none.
    async fn call(&mut self, action: &str, input: &Value) -> anyhow::Result<Value>;

    /// Runs an admin operation.
    async fn admin<O: QueueOperation>(&mut self, request: &O) -> anyhow::Result<O::Response> {
        let output = self
            .call(O::DECLARATION.name, &serde_json::to_value(request)?)
            .await?;
        Ok(serde_json::from_value(output)?)
    }

    /// Whether it is an admin port, and not an SQS endpoint.
    fn is_admin(&self) -> bool {
        true
    }

    /// The buses and schedules at an endpoint. An admin port has operations for them instead.
    async fn public_events(&mut self) -> anyhow::Result<PublicEvents> {
        Ok(PublicEvents::default())
    }
}

impl Sqs for TenantQueues {
    async fn call(&mut self, action: &str, input: &Value) -> anyhow::Result<Value> {
        self.run_without_hint(action, input).await
    }

    async fn admin<O: QueueOperation>(&mut self, request: &O) -> anyhow::Result<O::Response> {
        self.operate(request).await
    }

    fn is_admin(&self) -> bool {
        matches!(self, Self::Operator { .. })
    }
}

impl Sqs for LocalTenant {
    async fn call(&mut self, action: &str, input: &Value) -> anyhow::Result<Value> {
        let output = self.run(action, input.to_string().as_bytes()).await;
        let output = output.map_err(|error| RefusedAction {
            code: error.code.shape().name.to_owned(),
            message: error.message.into_owned(),
        })?;
        if output.is_empty() {
            return Ok(Value::Null);
        }
        Ok(serde_json::from_slice(&output)?)
    }
}

/// The configuration of a queue, as the server reports it.
#[derive(Clone, Debug, Default)]
pub struct QueueState {
    pub attributes: Strings,
    pub tags: Strings,
}

impl QueueState {
    /// Reads the attributes of a queue, without its tags; `None` if it does not exist.
    pub async fn read(sqs: &mut impl Sqs, name: &str) -> anyhow::Result<Option<Self>> {
        let input = json!({ "QueueUrl": name, "AttributeNames": ["All"] });
        match sqs.call("GetQueueAttributes", &input).await {
            Ok(output) => Ok(Some(Self {
                attributes: strings(&output["Attributes"]),
                tags: Strings::new(),
            })),
            Err(error) if is_missing_queue(&error) => Ok(None),
            Err(error) => Err(error.context(format!("cannot read queue {name}"))),
        }
    }

    /// The value of an attribute; empty if it is not set.
    pub fn value(&self, attribute: Attribute) -> &str {
        self.attributes
            .get(attribute.as_str())
            .map_or("", String::as_str)
    }

    pub fn arn(&self) -> Option<QueueArn> {
        QueueArn::try_parse(self.value(Attribute::QueueArn))
    }

    /// The name of the dead-letter queue, and the maximum receive count.
    pub fn dead_letters(&self) -> Option<(String, u32)> {
        let policy = RedrivePolicy::parse(self.value(Attribute::RedrivePolicy)).ok()?;
        Some((policy.target().name.to_string(), policy.max_receive_count()))
    }

    /// The typed attributes. Values that only another SQS implementation accepts are skipped.
    pub fn typed(&self, name: &QueueName) -> QueueAttributes {
        // `Hikyaku.OnExpiry` may depend on the redrive policy.
        let mut attributes: Vec<_> = self.attributes.iter().collect();
        attributes.sort_by_key(|(key, _)| *key == Attribute::OnExpiry.as_str());
        attributes.into_iter().fold(
            QueueAttributes::defaults(name.is_fifo()),
            |typed, (key, value)| {
                let change = AttributeChanges::parse([(&**key, &**value)]);
                change.and_then(|it| typed.with(&it)).unwrap_or(typed)
            },
        )
    }

    /// The tags that control an option.
    pub fn option_tags(&self, name: &QueueName) -> Strings {
        let controls = |option| is_controlled(option, &self.typed(name), &self.tags);
        let mut tags = self.tags.clone();
        tags.retain(|key, _| option_of(key).is_some_and(controls));
        tags
    }

    /// The settable attributes that differ from those of a new queue, each with the value that resets it. Options that a
    /// tag controls are left out.
    pub fn non_default(&self, name: &QueueName) -> Vec<(Attribute, String)> {
        let differs = |attribute: Attribute| {
            let (definition, value) = (attribute.definition(), self.value(attribute));
            let default = definition.default.unwrap_or_default();
            (definition.is_settable(name.is_fifo()) && !value.is_empty() && value != default)
                .then(|| (attribute, default.to_owned()))
        };
        let tagged = self.option_tags(name);
        Attribute::ALL
            .into_iter()
            .filter(|attribute| !tagged.contains_key(attribute.as_str()))
            .filter_map(differs)
            .collect()
    }
}

/// Describes a topic, bus or schedule; `None` if it does not exist.
pub async fn find<O: QueueOperation>(
    sqs: &mut impl Sqs,
    request: &O,
    subject: &str,
) -> anyhow::Result<Option<O::Response>> {
    match sqs.admin(request).await {
        Err(error) if RefusedAction::is(&error, "ResourceNotFoundException") => Ok(None),
        found => found
            .map(Some)
            .with_context(|| format!("cannot read {subject}")),
    }
}

pub async fn read_tags(sqs: &mut impl Sqs, name: &str) -> anyhow::Result<Strings> {
    let output = sqs
        .call("ListQueueTags", &json!({ "QueueUrl": name }))
        .await;
    let output = output.with_context(|| format!("cannot read the tags of queue {name}"))?;
    Ok(strings(&output["Tags"]))
}

/// The names of all queues, from all pages.
pub async fn list_names(sqs: &mut impl Sqs) -> anyhow::Result<BTreeSet<String>> {
    let mut names = BTreeSet::new();
    let mut input = json!({ "MaxResults": PAGE_QUEUES });
    loop {
        let page = sqs.call("ListQueues", &input).await?;
        ensure!(
            page.is_object(),
            "the response to ListQueues is empty: is this an SQS endpoint?"
        );
        let known = names.len();
        names.extend(names_of(&page));
        let Some(token) = page["NextToken"].as_str().filter(|it| !it.is_empty()) else {
            return Ok(names);
        };
        ensure!(
            names.len() > known,
            "ListQueues returned a page without new queues"
        );
        input["NextToken"] = token.into();
    }
}

/// The ARN of any queue; `None` if there is none, or the caller may not read it.
pub async fn any_arn(sqs: &mut impl Sqs) -> Option<QueueArn> {
    let page = sqs
        .call("ListQueues", &json!({ "MaxResults": 1 }))
        .await
        .ok()?;
    let name = names_of(&page).next()?;
    QueueState::read(sqs, &name).await.ok()??.arn()
}

fn names_of(page: &Value) -> impl Iterator<Item = String> {
    let urls = page["QueueUrls"].as_array().into_iter().flatten();
    urls.filter_map(|url| Some(url.as_str()?.rsplit('/').next()?.to_owned()))
}

/// The string members of a JSON object.
pub fn strings(object: &Value) -> Strings {
    let members = object.as_object().into_iter().flatten();
    members
        .filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned())))
        .collect()
}
