//! The responses of all actions, and the tokens of their pages.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde::Serialize;

use crate::error::SnsError;

/// The entries of a page.
pub const PAGE: usize = 100;

/// Starts the content of a page token, so that other base64 is not taken for one.
const TOKEN_PREFIX: &str = "after:";

/// A list, which is sent even if it is empty.
#[derive(Debug, Serialize)]
pub struct Members<T> {
    member: Vec<T>,
}

impl<T> FromIterator<T> for Members<T> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        let member = items.into_iter().collect();
        Self { member }
    }
}

/// Declares responses, whose fields have the names of their members.
macro_rules! responses {
    ($($(#[$doc:meta])+ $name:ident { $($(#[$attribute:meta])* $field:ident: $type:ty),* })+) => {$(
        $(#[$doc])+
        #[derive(Debug, Serialize)]
        #[serde(rename_all = "PascalCase")]
        pub struct $name {
            $(#[doc = concat!("The member for `", stringify!($field), "`.")] $(#[$attribute])* pub $field: $type),*
        }
    )+};
}

responses! {
    /// Of `TagResource` and `UntagResource`.
    Empty {}
    /// Of `CreateTopic`, and an entry of `ListTopics`.
    Topic { topic_arn: String }
    /// Of `ListTopics`.
    Topics { topics: Members<Topic>, next_token: Option<String> }
    /// Of `Subscribe` and `ConfirmSubscription`.
    Subscribed { subscription_arn: String }
    /// An entry of a list of subscriptions.
    Subscription { subscription_arn: String, owner: String, protocol: &'static str, endpoint: String, topic_arn: String }
    /// Of `ListSubscriptions` and `ListSubscriptionsByTopic`.
    Subscriptions { subscriptions: Members<Subscription>, next_token: Option<String> }
    /// An entry of `ListTagsForResource`.
    Tag { key: String, value: String }
    /// Of `ListTagsForResource`.
    TagList { tags: Members<Tag> }
    /// Of `Publish`, and with an id a successful entry of a batch.
    Published {
        #[serde(skip_serializing_if = "Option::is_none")] id: Option<String>,
        message_id: String,
        sequence_number: Option<String>
    }
    /// A failed entry of a batch.
    FailedEntry { id: String, code: &'static str, message: String, sender_fault: bool }
    /// Of `PublishBatch`.
    PublishedBatch { successful: Members<Published>, failed: Members<FailedEntry> }
}

/// Of `GetTopicAttributes` and `GetSubscriptionAttributes`.
#[derive(Debug, Serialize)]
pub struct AttributeMap {
    #[serde(rename = "Attributes")]
    attributes: Entries,
}

#[derive(Debug, Serialize)]
struct Entries {
    entry: Vec<Entry>,
}

#[derive(Debug, Serialize)]
struct Entry {
    key: String,
    value: String,
}

impl From<BTreeMap<String, String>> for AttributeMap {
    fn from(attributes: BTreeMap<String, String>) -> Self {
        let entry = attributes
            .into_iter()
            .map(|(key, value)| Entry { key, value })
            .collect();
        let attributes = Entries { entry };
        Self { attributes }
    }
}

impl FailedEntry {
    /// The entry with this id failed.
    #[must_use]
    pub fn new(id: &str, error: &SnsError) -> Self {
        let shape = error.code.shape();
        Self {
            id: id.to_owned(),
            code: shape.query_code,
            message: error.message.to_string(),
            sender_fault: shape.status < 500,
        }
    }
}

/// Shortens a list to a page of `size` entries. Returns the token of the next page, if there were more.
pub fn end_page<T>(
    entries: &mut Vec<T>,
    size: usize,
    key: impl Fn(&T) -> String,
) -> Option<String> {
    let has_more = entries.len() > size;
    entries.truncate(size);
    let last = entries.last().filter(|_| has_more)?;
    Some(BASE64_STANDARD.encode(format!("{TOKEN_PREFIX}{}", key(last))))
}

/// The key after which the page of a token starts.
pub fn page_start(token: &str) -> Result<String, SnsError> {
    let text = BASE64_STANDARD
        .decode(token)
        .ok()
        .and_then(|it| String::from_utf8(it).ok());
    let key = text.as_deref().and_then(|it| it.strip_prefix(TOKEN_PREFIX));
    key.map(str::to_owned)
        .ok_or_else(|| SnsError::invalid("NextToken"))
}
