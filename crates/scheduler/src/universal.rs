//! The universal targets, whose input is the JSON request of an action that sends.

use std::collections::BTreeSet;

use hikyaku_aws::constraint::is_name;
use hikyaku_aws::protocol::json::from_json;
use hikyaku_aws::protocol::members::{Integer, Members};
use serde::Deserialize;

use crate::schedule::UnreadableSchedule;
use crate::target::TargetKind;

const PREFIX: &str = "arn:aws:scheduler:::aws-sdk:";

/// The most entries of a batch.
const ENTRIES_MAX: usize = 10;

/// The longest `Id` of an entry.
const ID_MAX: usize = 80;

/// An action that can be a target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Universal {
    pub kind: TargetKind,
    /// The member with the entries, if it sends several.
    pub entries: Option<&'static str>,
}

/// A message attribute, which the destination's service has yet to check.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Attribute {
    /// Its name.
    #[serde(skip)]
    pub name: String,
    /// Its type.
    pub data_type: String,
    /// The value of a string or a number.
    pub string_value: Option<String>,
    /// A binary value, in base64.
    pub binary_value: Option<String>,
}

/// The members of a request or of its entry. Those of other actions are ignored.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Entry<'a> {
    pub queue_url: String,
    #[serde(alias = "TargetArn")]
    pub topic_arn: String,

    pub message_body: String,
    pub message: String,

    pub delay_seconds: Option<Integer>,
    pub subject: Option<String>,
    pub message_structure: Option<String>,
    pub message_group_id: Option<String>,
    pub message_deduplication_id: Option<String>,
    #[serde(borrow)]
    pub message_attributes: Members<'a, Attribute>,
    pub message_system_attributes: Option<serde_json::Value>,
    #[serde(skip)]
    pub event: EventEntry,
}

/// An entry of `PutEvents`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct EventEntry {
    pub event_bus_name: Option<String>,
    pub detail: String,
    pub source: String,
    pub detail_type: String,
    pub resources: Vec<String>,
    pub time: Option<serde_json::Value>,
    pub trace_header: Option<String>,
}

/// What an entry of the other batches has besides.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct BatchEntry {
    id: String,
}

impl Universal {
    /// `None` for any other ARN.
    pub fn of(arn: &str) -> Option<Self> {
        let (kind, entries) = match arn.strip_prefix(PREFIX)? {
            "sqs:sendMessage" => (TargetKind::Queue, None),
            "sqs:sendMessageBatch" => (TargetKind::Queue, Some("Entries")),
            "sns:publish" => (TargetKind::Topic, None),
            "sns:publishBatch" => (TargetKind::Topic, Some("PublishBatchRequestEntries")),
            "eventbridge:putEvents" | "cloudwatchevents:putEvents" => {
                (TargetKind::Bus, Some("Entries"))
            }
            _ => return None,
        };
        Some(Self { kind, entries })
    }

    /// Each entry of a request, with the request that sends only that entry.
    pub fn split(self, input: &str) -> Result<Vec<(Entry<'_>, String)>, UnreadableSchedule> {
        let Some(member) = self.entries else {
            return Ok(vec![(parse(input)?, input.to_owned())]);
        };
        let request: Entry<'_> = parse(input)?;
        let members = hikyaku_json_slices::members(input)
            .map_err(|_| UnreadableSchedule::because("the request must be a JSON object"))?;
        let entries = hikyaku_json_slices::items(members.get(member).unwrap_or(&"[]"))
            .map_err(|_| UnreadableSchedule::because(format_args!("{member} must be a list")))?;
        if !(1..=ENTRIES_MAX).contains(&entries.len()) {
            return Err(UnreadableSchedule::because(format_args!(
                "{member} must have 1 to {ENTRIES_MAX} entries"
            )));
        }
        let destination = ["QueueUrl", "TopicArn"].map(|name| {
            members
                .get(name)
                .map(|value| format!("\"{name}\":{value},"))
                .unwrap_or_default()
        });
        let mut ids = BTreeSet::new();
        let requests = entries.into_iter().map(|json| {
            let entry = if self.kind == TargetKind::Bus {
                Entry {
                    event: parse(json)?,
                    ..Entry::default()
                }
            } else {
                let BatchEntry { id } = parse(json)?;
                if !is_name(&id) || id.contains('.') || id.len() > ID_MAX || !ids.insert(id) {
                    return Err(UnreadableSchedule::because(
                        "each entry needs a valid Id of its own",
                    ));
                }
                Entry {
                    queue_url: request.queue_url.clone(),
                    topic_arn: request.topic_arn.clone(),
                    ..parse(json)?
                }
            };
            Ok((
                entry,
                format!("{{{}\"{member}\":[{json}]}}", destination.concat()),
            ))
        });
        requests.collect()
    }
}

fn parse<'a, T: Deserialize<'a>>(json: &'a str) -> Result<T, UnreadableSchedule> {
    from_json(json.as_bytes()).map_err(|error| UnreadableSchedule::because(error.message))
}
