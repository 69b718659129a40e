//! `CreateQueue`: creates a queue, or returns the URL of the equal one that exists.

use std::collections::BTreeMap;

use hikyaku_aws::protocol::members::{Members, Text, required};
use serde::{Deserialize, Serialize};

use crate::envelope::Envelope;
use crate::error::SqsError;
use crate::queue_attributes::QueueAttributes;
use crate::queue_attributes::changes::AttributeChanges;
use crate::queue_attributes::table::QueueAttributeName;
use crate::queue_name::QueueName;
use crate::tags::Tags;
use crate::target::{ActionRequest, Target};

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct WireCreateQueue<'a> {
    #[serde(borrow)]
    queue_name: Option<Text<'a>>,
    #[serde(borrow, default)]
    attributes: Members<'a, Text<'a>>,
    // The model has this one member in lower case.
    #[serde(borrow, default, rename = "tags")]
    tags: Members<'a, Text<'a>>,
}

/// The request, checked: nothing about it depends on a queue.
#[derive(Debug)]
pub struct CreateQueue {
    /// The queue's name.
    pub name: QueueName,
    /// The attributes that a new queue gets.
    pub attributes: QueueAttributes,
    /// The tags that a new queue gets.
    pub tags: Tags,
    /// The attributes that the client gave, without the defaults.
    pub asked: AttributeChanges,
}

impl<'a> ActionRequest<'a> for Box<CreateQueue> {
    type Members = WireCreateQueue<'a>;

    fn read(members: WireCreateQueue<'a>, envelope: Envelope<'a>) -> Result<Self, SqsError> {
        let name = required("QueueName", members.queue_name.as_ref())?;
        // serverless-offline-sqs sends the properties of a CloudFormation resource as attributes.
        let repeated_name = envelope
            .allows_name_attribute
            .then_some(("QueueName", name));
        let pairs = members
            .attributes
            .0
            .iter()
            .map(|(name, value)| (&**name, &**value))
            .filter(|pair| Some(*pair) != repeated_name);
        let is_fifo = |(name, value): (&str, &str)| {
            name == QueueAttributeName::FifoQueue.as_str() && value.eq_ignore_ascii_case("true")
        };
        let name = match QueueName::try_new(name) {
            Some(name) => name,
            None if pairs.clone().any(is_fifo) => return Err(QueueName::fifo_refusal()),
            None => return Err(QueueName::refusal()),
        };
        let asked = AttributeChanges::parse(pairs)?;
        let attributes = QueueAttributes::create(&name, &asked)?;
        let tags = Tags::parse(&members.tags)?;
        tags.check_count(name.as_str())?;
        Ok(Self::new(CreateQueue {
            name,
            attributes,
            tags,
            asked,
        }))
    }

    fn target(&self) -> Target<'_> {
        Target::Name(&self.name)
    }
}

impl CreateQueue {
    /// Whether an existing queue of this name is equal to the requested one. Only given attributes
    /// and tags are compared, with the queue's current ones.
    pub fn check_existing(
        &self,
        existing: &QueueAttributes,
        tags: &BTreeMap<String, String>,
    ) -> Result<(), SqsError> {
        if let Some(name) = existing.first_difference(&self.attributes, &self.asked) {
            return Err(SqsError::queue_name_exists(name.as_str()));
        }
        let mut asked = self.tags.as_map().iter();
        match asked.all(|(key, value)| tags.get(key) == Some(value)) {
            true => Ok(()),
            false => Err(SqsError::queue_has_other_tags()),
        }
    }
}

/// The answer.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct CreateQueueResponse {
    /// The URL of the queue.
    pub queue_url: String,
}
