//! Queues and topics at any endpoint. The admin operations on topics are translated to SNS actions, without statistics.

use super::public_events::PublicEvents;
use super::state::Sqs;
use crate::connection::admin::RefusedAction;
use crate::connection::endpoint::{EndpointQueues, Rejection};
use crate::definitions::file_entry::Strings;
use crate::definitions::subscriber::{CONFIRMED, full_endpoint, masked};
use crate::definitions::topic_rules::settable_attributes;
use crate::output::{escape, note};
use anyhow::{Context, ensure};
use hikyaku_admin_api::topics::{
    CreateTopic, DeleteTopic, DescribeTopic, ResourceArn, Subscribe, SubscriptionDescription,
    TopicDescription, TopicPage, TopicSummary, Unsubscribe, UpdateSubscription, UpdateTopic,
};
use hikyaku_client::query::{self, Form, elements};
use hikyaku_sns::arn::{FIFO_SUFFIX, TopicArn};
use hikyaku_sns::endpoint::Protocol;
use hikyaku_sns::redaction::redacted;
use hikyaku_sns::subscription_attributes::NAMES;
use hikyaku_sns::topic_attributes::TopicAttributes;
use serde_json::{Value, from_value, json};
use std::collections::BTreeSet;

/// The attributes of a subscription that SNS reports at their defaults, and that an empty value does not reset.
const SUBSCRIPTION_DEFAULTS: [(&str, &str); 3] = [
    ("RawMessageDelivery", "false"),
    ("FilterPolicyScope", "MessageAttributes"),
    ("FilterPolicy", "{}"),
];

/// The queues and topics of the owner of access keys.
pub struct PublicApi {
    endpoint: Box<EndpointQueues>,
    /// ARNs by the names of topics, once they were listed: SNS cannot look up a name.
    topics: Option<Strings>,
}

impl Sqs for PublicApi {
    async fn call(&mut self, action: &str, input: &Value) -> anyhow::Result<Value> {
        let input = input.clone();
        match action {
            "ListTopics" => return Ok(json!(self.list().await?)),
            "DescribeTopic" => return Ok(json!(self.describe(from_value(input)?).await?)),
            "CreateTopic" => return Ok(json!(self.create(from_value(input)?).await?)),
            "Subscribe" => return Ok(json!(self.subscribe(from_value(input)?).await?)),
            "UpdateTopic" => self.update(from_value(input)?).await?,
            "UpdateSubscription" => self.update_subscription(from_value(input)?).await?,
            "DeleteTopic" => {
                let arn = self.arn(&from_value::<DeleteTopic>(input)?.name).await?;
                self.endpoint
                    .sns(Form::new(action).with("TopicArn", &arn))
                    .await?;
            }
            "Unsubscribe" => {
                let Unsubscribe { arn } = from_value(input)?;
                self.endpoint
                    .sns(Form::new(action).with("SubscriptionArn", &arn))
                    .await?;
            }
            _ => return self.endpoint.run(action, &input).await,
        }
        Ok(Value::Null)
    }

    fn is_admin(&self) -> bool {
        false
    }

    async fn public_events(&mut self) -> anyhow::Result<PublicEvents> {
        PublicEvents::read(&mut self.endpoint).await
    }
}

impl PublicApi {
    pub fn new(endpoint: Box<EndpointQueues>) -> Self {
        Self {
            endpoint,
            topics: None,
        }
    }

    /// The XML of each member of a list, from all pages.
    async fn members(&mut self, first: Form) -> anyhow::Result<Vec<String>> {
        let (mut members, mut tokens, mut form) = (Vec::new(), BTreeSet::new(), first.clone());
        loop {
            let page = self.endpoint.sns(form).await?;
            members.extend(elements(&page, "member").map(str::to_owned));
            let token = text(&page, "NextToken")?;
            if token.is_empty() {
                return Ok(members);
            }
            form = first.clone().with("NextToken", &token);
            ensure!(
                tokens.insert(token),
                "the server returned the same page twice"
            );
        }
    }

    async fn topics(&mut self) -> anyhow::Result<&mut Strings> {
        if self.topics.is_none() {
            let mut topics = Strings::new();
            for member in self.members(Form::new("ListTopics")).await? {
                let arn = text(&member, "TopicArn")?;
                topics.insert(parse_arn(&arn)?.name, arn);
            }
            self.topics = Some(topics);
        }
        Ok(self.topics.get_or_insert_default())
    }

    async fn arn(&mut self, name: &str) -> anyhow::Result<String> {
        let missing = || RefusedAction {
            code: "ResourceNotFoundException".to_owned(),
            message: format!("topic {name} does not exist"),
        };
        Ok(self
            .topics()
            .await?
            .get(name)
            .cloned()
            .ok_or_else(missing)?)
    }

    async fn list(&mut self) -> anyhow::Result<TopicPage> {
        let topics = self.topics().await?.clone().into_iter();
        let topics = topics.map(|(name, arn)| TopicSummary {
            name,
            arn,
            ..TopicSummary::default()
        });
        Ok(TopicPage {
            topics: topics.collect(),
            next_token: None,
        })
    }

    async fn describe(
        &mut self,
        DescribeTopic { name }: DescribeTopic,
    ) -> anyhow::Result<TopicDescription> {
        let arn = self.arn(&name).await?;
        let parsed = parse_arn(&arn)?;
        let mut attributes = self
            .attributes(Form::new("GetTopicAttributes").with("TopicArn", &arn))
            .await?;
        attributes.retain(|key, value| {
            settable_attributes().any(|settable| settable == key.as_str())
                && !is_default(&parsed, key, value)
        });
        let mut tags = Strings::new();
        for tag in self
            .members(Form::new("ListTagsForResource").with("ResourceArn", &arn))
            .await?
        {
            tags.insert(text(&tag, "Key")?, text(&tag, "Value")?);
        }
        let mut subscriptions = Vec::new();
        for member in self
            .members(Form::new("ListSubscriptionsByTopic").with("TopicArn", &arn))
            .await?
        {
            subscriptions.extend(self.subscription(&parsed, &member).await?);
        }
        Ok(TopicDescription {
            name,
            arn,
            attributes,
            tags,
            subscriptions,
            ..TopicDescription::default()
        })
    }

    /// A listed subscription; `None`, with a warning, if a file cannot declare it or its attributes cannot be read.
    async fn subscription(
        &mut self,
        topic: &TopicArn,
        member: &str,
    ) -> anyhow::Result<Option<SubscriptionDescription>> {
        let (arn, protocol) = (text(member, "SubscriptionArn")?, text(member, "Protocol")?);
        let endpoint = masked(&text(member, "Endpoint")?);
        let skip = |cause: &str| -> anyhow::Result<Option<SubscriptionDescription>> {
            let shown = if endpoint.contains("://") {
                redacted(&endpoint)
            } else {
                endpoint.clone()
            };
            note(&escape::line(&format!(
                "warning: topic {}: ignoring the subscription of {shown}: {cause}",
                topic.name
            )));
            Ok(None)
        };
        if !matches!(&*protocol, "sqs" | "http" | "https") {
            return skip(&format!("protocol {protocol} is not supported"));
        }
        if !arn.starts_with("arn:") {
            return skip("it is not confirmed");
        }
        let other_owner = Some(text(member, "Owner")?)
            .filter(|owner| !owner.is_empty() && owner != topic.account.as_str());
        let form = Form::new("GetSubscriptionAttributes").with("SubscriptionArn", &arn);
        let mut attributes = match self.attributes(form).await {
            Err(error) if other_owner.is_some() && error.is::<Rejection>() => {
                return skip("it belongs to another account");
            }
            attributes => attributes?,
        };
        attributes.retain(|key, value| {
            NAMES.contains(&key.as_str()) && value.as_str() != subscription_default(key)
        });
        Ok(Some(SubscriptionDescription {
            arn,
            protocol,
            endpoint,
            other_owner,
            state: CONFIRMED.to_owned(),
            attributes,
            ..SubscriptionDescription::default()
        }))
    }

    /// The attributes in a response that have a value.
    async fn attributes(&mut self, form: Form) -> anyhow::Result<Strings> {
        let response = self.endpoint.sns(form).await?;
        let mut attributes = Strings::new();
        for entry in elements(&response, "entry") {
            attributes.insert(text(entry, "key")?, text(entry, "value")?);
        }
        attributes.retain(|_, value| !value.is_empty());
        Ok(attributes)
    }

    async fn create(&mut self, request: CreateTopic) -> anyhow::Result<ResourceArn> {
        let mut attributes = pairs(&request.attributes);
        attributes.extend(
            request
                .name
                .ends_with(FIFO_SUFFIX)
                .then_some(("FifoTopic", "true")),
        );
        let form = Form::new("CreateTopic")
            .with("Name", &request.name)
            .with_attributes(&attributes);
        let arn = text(
            &self.endpoint.sns(with_tags(form, &request.tags)).await?,
            "TopicArn",
        )?;
        self.topics().await?.insert(request.name, arn.clone());
        Ok(ResourceArn { arn })
    }

    async fn update(&mut self, request: UpdateTopic) -> anyhow::Result<()> {
        let arn = self.arn(&request.name).await?;
        for (name, value) in &request.attributes {
            let form = Form::new("SetTopicAttributes").with("TopicArn", &arn);
            self.set(form, name, value).await?;
        }
        for tag in &request.remove_tags {
            let form = Form::new("UntagResource").with("ResourceArn", &arn);
            self.endpoint
                .sns(form.with("TagKeys.member.1", tag))
                .await?;
        }
        if !request.tags.is_empty() {
            let form = Form::new("TagResource").with("ResourceArn", &arn);
            self.endpoint.sns(with_tags(form, &request.tags)).await?;
        }
        Ok(())
    }

    async fn subscribe(&mut self, request: Subscribe) -> anyhow::Result<ResourceArn> {
        let topic = self.arn(&request.topic).await?;
        let endpoint = full_endpoint(&topic, &request.endpoint);
        let form = Form::new("Subscribe")
            .with("TopicArn", &topic)
            .with("Protocol", Protocol::of_endpoint(&endpoint).name())
            .with("Endpoint", &endpoint)
            .with_attributes(&pairs(&request.attributes));
        let arn = text(&self.endpoint.sns(form).await?, "SubscriptionArn")?;
        Ok(ResourceArn { arn })
    }

    async fn update_subscription(&mut self, request: UpdateSubscription) -> anyhow::Result<()> {
        // SNS sets one attribute at a time, and a nested filter is valid only while the scope is the body.
        let mut attributes = pairs(&request.attributes);
        attributes.sort_by_key(|attribute| *attribute != ("FilterPolicyScope", "MessageBody"));
        for (name, value) in attributes {
            let value = if value.is_empty() {
                subscription_default(name)
            } else {
                value
            };
            let form = Form::new("SetSubscriptionAttributes").with("SubscriptionArn", &request.arn);
            self.set(form, name, value).await?;
        }
        Ok(())
    }

    async fn set(&mut self, form: Form, name: &str, value: &str) -> anyhow::Result<()> {
        let mut form = form.with("AttributeName", name);
        // SNS removes a redrive policy only if the value is absent.
        if (name, value) != ("RedrivePolicy", "") {
            form = form.with("AttributeValue", value);
        }
        self.endpoint.sns(form).await.map(drop)
    }
}

fn is_default(topic: &TopicArn, name: &str, value: &str) -> bool {
    let given = TopicAttributes([(name.to_owned(), value.to_owned())].into());
    TopicAttributes::default().agree_with(&given, topic)
}

fn subscription_default(name: &str) -> &'static str {
    let found = SUBSCRIPTION_DEFAULTS
        .into_iter()
        .find(|(key, _)| *key == name);
    found.map_or("", |(_, value)| value)
}

fn parse_arn(arn: &str) -> anyhow::Result<TopicArn> {
    TopicArn::parse("TopicArn", arn, None)
        .ok()
        .with_context(|| format!("unsupported topic ARN {arn:?}"))
}

/// The text of an element; empty if there is none.
fn text(xml: &str, name: &str) -> anyhow::Result<String> {
    if elements(xml, name).next().is_none() {
        return Ok(String::new());
    }
    let text = query::text(xml, name)
        .with_context(|| format!("the response has invalid XML in <{name}>"))?;
    Ok(text.into_owned())
}

fn pairs(attributes: &Strings) -> Vec<(&str, &str)> {
    attributes
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_str()))
        .collect()
}

fn with_tags(form: Form, tags: &Strings) -> Form {
    (1..)
        .zip(pairs(tags))
        .fold(form, |form, (number, (key, value))| {
            form.with_members(
                &format!("Tags.member.{number}"),
                &[("Key", Some(key)), ("Value", Some(value))],
            )
        })
}
