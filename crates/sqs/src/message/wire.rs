//! A message as it stands in a request, nothing checked yet.

use hikyaku_aws::protocol::members::{Integer, Members, Text};
use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::action::Action;
use crate::error::{ErrorCode, SqsError};
use crate::target::has_queue_url;

/// The members of `SendMessage` and of an entry of `SendMessageBatch`, which has an `Id` instead of
/// a `QueueUrl`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct WireMessage<'a> {
    #[serde(borrow)]
    queue_url: Option<Text<'a>>,
    #[serde(borrow)]
    pub(crate) id: Option<Text<'a>>,
    #[serde(borrow)]
    pub(crate) message_body: Option<Text<'a>>,
    pub(crate) delay_seconds: Option<Integer>,
    #[serde(borrow, default)]
    pub(crate) message_attributes: Members<'a, WireAttributeValue<'a>>,
    #[serde(borrow, default)]
    pub(crate) message_system_attributes: Members<'a, WireAttributeValue<'a>>,
    #[serde(borrow)]
    pub(crate) message_deduplication_id: Option<Text<'a>>,
    #[serde(borrow)]
    pub(crate) message_group_id: Option<Text<'a>>,
}

has_queue_url!(WireMessage);

/// The value of a message attribute.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct WireAttributeValue<'a> {
    #[serde(borrow)]
    pub(crate) data_type: Option<Text<'a>>,
    #[serde(borrow)]
    pub(crate) string_value: Option<Text<'a>>,
    /// Base64.
    #[serde(borrow)]
    pub(crate) binary_value: Option<Text<'a>>,
    /// Whether there are lists, which the model has and AWS never took.
    string_list_values: Option<IgnoredAny>,
    binary_list_values: Option<IgnoredAny>,
}

impl<'a> WireAttributeValue<'a> {
    pub(crate) fn new(
        data_type: &'a str,
        string: Option<&'a str>,
        binary: Option<&'a str>,
    ) -> Self {
        let text = |text: &'a str| Text(text.into());
        Self {
            data_type: Some(text(data_type)),
            string_value: string.map(text),
            binary_value: binary.map(text),
            string_list_values: None,
            binary_list_values: None,
        }
    }
}

impl WireMessage<'_> {
    /// Refuses a request of this action for lists among its attributes, even for empty ones.
    pub(crate) fn refuse_lists(&self, action: Action) -> Result<(), SqsError> {
        let attributes = [&self.message_attributes, &self.message_system_attributes];
        let mut values = attributes.into_iter().flat_map(|members| &members.0);
        if !values.any(|(_, value)| value.has_lists()) {
            return Ok(());
        }
        let message = format!(
            "Message attribute list values in {} operation are not supported.",
            action.name()
        );
        Err(SqsError::new(ErrorCode::UnsupportedOperation, message))
    }

    /// The size that counts against limits: body and client's attributes.
    pub(crate) fn size_bytes(&self) -> usize {
        let body = self.message_body.as_deref().map_or(0, str::len);
        let attribute =
            |(name, value): &(Text<'_>, WireAttributeValue<'_>)| name.len() + value.size_bytes();
        body + self
            .message_attributes
            .0
            .iter()
            .map(attribute)
            .sum::<usize>()
    }
}

impl WireAttributeValue<'_> {
    const fn has_lists(&self) -> bool {
        self.string_list_values.is_some() || self.binary_list_values.is_some()
    }

    fn size_bytes(&self) -> usize {
        let length = |text: &Option<Text<'_>>| text.as_deref().map_or(0, str::len);
        length(&self.data_type) + length(&self.string_value) + self.binary_bytes()
    }

    /// How many bytes the Base64 stands for: three for four characters, padding aside.
    fn binary_bytes(&self) -> usize {
        let text = self.binary_value.as_deref().unwrap_or_default();
        text.trim_end_matches('=').len() * 3 / 4
    }
}
