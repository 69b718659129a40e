//! The parameters of requests, as the Query protocol names them.

use serde::Deserialize;

/// The parameters of every action but the two that publish.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase", bound(deserialize = "'de: 'a"))]
pub(crate) struct Parameters<'a> {
    pub name: Option<&'a str>,
    pub topic_arn: Option<&'a str>,
    pub subscription_arn: Option<&'a str>,
    pub resource_arn: Option<&'a str>,
    pub next_token: Option<&'a str>,
    pub attribute_name: Option<&'a str>,
    pub attribute_value: Option<&'a str>,
    pub protocol: Option<&'a str>,
    pub endpoint: Option<&'a str>,
    pub return_subscription_arn: Option<&'a str>,
    pub token: Option<&'a str>,
    pub authenticate_on_unsubscribe: Option<&'a str>,
    pub label: Option<&'a str>,
    #[serde(rename = "Attributes.entry", alias = "Attributes.member")]
    pub attributes: Vec<Attribute<'a>>,
    #[serde(rename = "Tags.member")]
    pub tags: Vec<Tag<'a>>,
    #[serde(rename = "TagKeys.member")]
    pub tag_keys: Vec<&'a str>,
    #[serde(rename = "AWSAccountId.member")]
    pub accounts: Vec<&'a str>,
    #[serde(rename = "ActionName.member")]
    pub actions: Vec<&'a str>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Attribute<'a> {
    #[serde(alias = "Key", alias = "name", alias = "Name")]
    pub key: &'a str,
    #[serde(alias = "Value")]
    pub value: &'a str,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Tag<'a> {
    #[serde(alias = "key", alias = "name", alias = "Name")]
    pub key: &'a str,
    #[serde(alias = "value")]
    pub value: &'a str,
}

/// The parameters of `Publish` and `PublishBatch` that are not part of a message.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase", bound(deserialize = "'de: 'a"))]
pub(crate) struct Publishing<'a> {
    pub topic_arn: Option<&'a str>,
    pub target_arn: Option<&'a str>,
    #[serde(rename = "PublishBatchRequestEntries.member")]
    pub entries: Vec<WireMessage<'a>>,
}

/// A message as a client sends it.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase", bound(deserialize = "'de: 'a"))]
pub struct WireMessage<'a> {
    /// Its id within a batch.
    pub id: &'a str,
    /// `Message`.
    pub message: &'a str,
    /// `Subject`.
    pub subject: Option<&'a str>,
    /// `MessageStructure`.
    pub message_structure: Option<&'a str>,
    /// `MessageGroupId`.
    pub message_group_id: Option<&'a str>,
    /// `MessageDeduplicationId`.
    pub message_deduplication_id: Option<&'a str>,
    /// `MessageAttributes`.
    #[serde(rename = "MessageAttributes.entry", alias = "MessageAttributes.member")]
    pub attributes: Vec<WireAttribute<'a>>,
}

/// An attribute of a message as a client sends it.
#[derive(Debug, Default, Deserialize)]
#[serde(default, bound(deserialize = "'de: 'a"))]
pub struct WireAttribute<'a> {
    /// Its name.
    #[serde(rename = "Name", alias = "name", alias = "key", alias = "Key")]
    pub name: &'a str,
    /// Its type.
    #[serde(rename = "Value.DataType", alias = "value.DataType")]
    pub data_type: Option<&'a str>,
    /// The value of a string or a number.
    #[serde(rename = "Value.StringValue", alias = "value.StringValue")]
    pub string_value: Option<&'a str>,
    /// A binary value, in base64.
    #[serde(rename = "Value.BinaryValue", alias = "value.BinaryValue")]
    pub binary_value: Option<&'a str>,
}
