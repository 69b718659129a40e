//! The SNS actions of the load, in the Query protocol.

use hikyaku_client::BatchResult;
use hikyaku_client::query::{self, Form};
use serde_json::json;

use super::types::{Accepted, EntryResult, Outgoing};
use super::wire::{accepted, batch_results, entry_id};
use super::{CallError, Connection, Transport};
use crate::history::digest;

/// The message attribute that filters select by.
const HALF: &str = "half";

/// Which published messages a subscription gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Filter {
    /// It has no filter policy.
    All,
    /// About half of them, by an attribute that depends on the body.
    Half,
}

impl Filter {
    /// Whether a subscription with this filter gets the message.
    pub fn matches(self, message: &Outgoing) -> bool {
        self == Self::All || half(message) == "first"
    }
}

impl Connection {
    /// Creates a topic, or finds it, and returns its ARN. It is a FIFO topic if its name says so.
    pub async fn create_topic(
        &mut self,
        name: &str,
        attributes: &[(&str, &str)],
    ) -> Result<String, CallError> {
        let mut attributes = attributes.to_vec();
        attributes.extend(name.ends_with(".fifo").then_some(("FifoTopic", "true")));
        let form = Form::new("CreateTopic").with("Name", name);
        let response = self.query(form.with_attributes(&attributes)).await?;
        let arn = query::text(&response, "TopicArn").map(String::from);
        arn.ok_or_else(|| CallError::NotUnderstood("it has no TopicArn".to_owned()))
    }

    /// Deletes a topic with its subscriptions.
    pub async fn delete_topic(&mut self, topic_arn: &str) -> Result<(), CallError> {
        let form = Form::new("DeleteTopic").with("TopicArn", topic_arn);
        self.query(form).await.map(drop)
    }

    /// Subscribes a queue of the topic's owner, with raw delivery.
    pub async fn subscribe(
        &mut self,
        topic_arn: &str,
        queue: &str,
        filter: Filter,
    ) -> Result<(), CallError> {
        let (owner, _) = topic_arn.rsplit_once(':').unwrap_or_default();
        let queue_arn = format!("{}:{queue}", owner.replacen(":sns:", ":sqs:", 1));
        let policy = json!({ HALF: ["first"] }).to_string();
        let mut attributes = vec![("RawMessageDelivery", "true")];
        attributes.extend((filter == Filter::Half).then_some(("FilterPolicy", policy.as_str())));
        let form = Form::new("Subscribe")
            .with("TopicArn", topic_arn)
            .with("Protocol", "sqs")
            .with("Endpoint", &queue_arn)
            .with_attributes(&attributes);
        self.query(form).await.map(drop)
    }

    /// Publishes up to ten messages; the results are in the order of the messages.
    ///
    /// # Errors
    /// See [`CallError`]; then no entry has a result.
    pub async fn publish(
        &mut self,
        topic_arn: &str,
        messages: &[Outgoing],
    ) -> Result<Vec<EntryResult<Accepted>>, CallError> {
        let form = Form::new("PublishBatch").with("TopicArn", topic_arn);
        let form = messages.iter().enumerate().fold(form, with_entry);
        let response = self.query(form).await?;
        let lists = BatchResult::from_xml(response.as_bytes());
        batch_results(&lists, messages.len(), accepted)
    }

    /// Runs an SNS action, and returns the XML of its response.
    pub async fn query(&mut self, form: Form) -> Result<String, CallError> {
        let response = match &mut self.0 {
            Transport::Plain(plain) => plain.post_sns(form.into()).await,
            Transport::Signed(client) => client.post_sns(form).await,
        };
        Ok(String::from_utf8_lossy(&response?).into_owned())
    }
}

fn half(message: &Outgoing) -> &'static str {
    match digest(message.body.as_bytes()).count_ones() % 2 {
        0 => "first",
        _ => "second",
    }
}

fn with_entry(form: Form, (place, message): (usize, &Outgoing)) -> Form {
    let id = entry_id(place);
    let members = [
        ("Id", Some(id.as_str())),
        ("Message", Some(message.body.as_str())),
        ("MessageGroupId", message.message_group.as_deref()),
        (
            "MessageDeduplicationId",
            message.deduplication_id.as_deref(),
        ),
        ("MessageAttributes.entry.1.Name", Some(HALF)),
        ("MessageAttributes.entry.1.Value.DataType", Some("String")),
        (
            "MessageAttributes.entry.1.Value.StringValue",
            Some(half(message)),
        ),
    ];
    let entry = format!("PublishBatchRequestEntries.member.{}", place + 1);
    form.with_members(&entry, &members)
}
