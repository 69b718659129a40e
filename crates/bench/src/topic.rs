//! The SNS calls of a run with `--topic`, and the envelope that its queues receive.

use std::borrow::Cow;

use hikyaku_client::query::{self, Form};
use hikyaku_client::{Action, Api, BatchResult, CallError, SqsClient};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::options::{Delivery, Options};
use crate::wire::{EntryOutcome, outcomes};

/// A topic that was created.
#[derive(Clone, Debug)]
pub(crate) struct Topic {
    pub(crate) arn: String,
    pub(crate) delivery: Delivery,
}

/// Writes the entries of `PublishBatch`, or the message of `Publish`.
pub(crate) struct Publication {
    form: Form,
    is_batch: bool,
    count: u8,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Envelope<'a> {
    #[serde(borrow)]
    message: Cow<'a, str>,
}

impl Topic {
    pub(crate) async fn create(
        client: &mut SqsClient,
        name: &str,
        delivery: Delivery,
        options: &Options,
    ) -> Result<Self, CallError> {
        let mut attributes = Vec::new();
        if options.fifo {
            attributes.push(("FifoTopic", "true"));
        }
        if options.high_throughput {
            attributes.push(("FifoThroughputScope", "MessageGroup"));
        }
        let form = Form::new("CreateTopic").with("Name", name);
        let form = form.with_attributes(&attributes);
        let response = client.send(Api::Sns, form.into()).await?;
        let response = String::from_utf8_lossy(&response);
        let arn = query::text(&response, "TopicArn").map(Cow::into_owned);
        let arn = arn.ok_or_else(|| CallError::NotUnderstood(response.into_owned()))?;
        Ok(Self { arn, delivery })
    }

    pub(crate) async fn subscribe(
        &self,
        client: &mut SqsClient,
        queue_url: &str,
    ) -> Result<(), CallError> {
        let body = json!({ "QueueUrl": queue_url, "AttributeNames": ["QueueArn"] });
        let response = client.send(Action::GetQueueAttributes, body.to_string().into());
        let response: Value = serde_json::from_slice(&response.await?).unwrap_or_default();
        let queue_arn = response["Attributes"]["QueueArn"].as_str();
        let queue_arn = queue_arn.ok_or_else(|| CallError::NotUnderstood(response.to_string()))?;
        let is_raw = (self.delivery == Delivery::Raw).to_string();
        let form = Form::new("Subscribe")
            .with("TopicArn", &self.arn)
            .with("Protocol", "sqs")
            .with("Endpoint", queue_arn)
            .with_attributes(&[("RawMessageDelivery", &is_raw)]);
        client.send(Api::Sns, form.into()).await.map(drop)
    }

    /// Deletes the topic with its subscriptions.
    pub(crate) async fn delete(&self, client: &mut SqsClient) -> Result<(), CallError> {
        let form = Form::new("DeleteTopic").with("TopicArn", &self.arn);
        client.send(Api::Sns, form.into()).await.map(drop)
    }

    /// The published message in a received body; `None` if its envelope is missing.
    pub(crate) fn message<'a>(&self, body: &'a str) -> Option<Cow<'a, str>> {
        match self.delivery {
            Delivery::Raw => Some(Cow::Borrowed(body)),
            Delivery::Envelope => Some(serde_json::from_str::<Envelope<'_>>(body).ok()?.message),
        }
    }
}

impl Publication {
    pub(crate) fn new(topic: &Topic, is_batch: bool) -> Self {
        let action = if is_batch { "PublishBatch" } else { "Publish" };
        Self {
            form: Form::new(action).with("TopicArn", &topic.arn),
            is_batch,
            count: 0,
        }
    }

    /// Begins an entry, whose id is its index.
    pub(crate) fn entry(&mut self) {
        let id = b'0' + self.count;
        self.count += 1;
        if self.is_batch {
            self.plain("Id", |out| out.push(id));
        }
    }

    /// Adds a parameter to the entry, whose value needs no encoding.
    pub(crate) fn plain(&mut self, name: &str, write: impl FnOnce(&mut Vec<u8>)) {
        if !self.is_batch {
            return self.form.plain(name, write);
        }
        let name = format!("PublishBatchRequestEntries.member.{}.{name}", self.count);
        self.form.plain(&name, write);
    }

    pub(crate) fn finish(self) -> Form {
        self.form
    }
}

/// The outcomes of a `PublishBatch` of so many entries, in their order. `None` if the response is invalid.
pub(crate) fn batch_outcomes(response: &[u8], entries: usize) -> Option<Vec<EntryOutcome>> {
    outcomes(&BatchResult::from_xml(response), entries)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_outcome_of_each_entry() {
        let response = b"<PublishBatchResult><Failed><member><Id>2</Id><Code>InternalError</Code>\
            <SenderFault>false</SenderFault></member></Failed><Successful><member>\
            <MessageId>x</MessageId><Id>0</Id></member></Successful></PublishBatchResult>";
        let failed = EntryOutcome::Failed {
            code: "InternalError".to_owned(),
            sender_fault: false,
        };
        assert_eq!(
            batch_outcomes(response, 3),
            Some(vec![EntryOutcome::Done, EntryOutcome::Unanswered, failed])
        );
        assert_eq!(batch_outcomes(response, 2), None);
    }

    #[test]
    fn a_raw_body_is_not_accepted_as_an_envelope() {
        let topic = Topic {
            arn: String::new(),
            delivery: Delivery::Envelope,
        };
        let envelope = r#"{ "Type" : "Notification", "Message" : "hkb1" }"#;
        assert_eq!(topic.message(envelope).as_deref(), Some("hkb1"));
        assert_eq!(topic.message("hkb1"), None);
    }
}
