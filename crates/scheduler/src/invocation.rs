//! What one tick of a schedule sends, and its dead letter.
//!
//! Placeholders are never replaced in the name of the destination, so it stays the one that the writer was allowed to use.

use hikyaku_aws::arn::Arn;
use hikyaku_aws::hex::HexText;
use hikyaku_aws::protocol::json::from_json;
use hikyaku_aws::protocol::members::Members;
use serde::Deserialize;
use serde_json::json;

use crate::arn::ScheduleArn;
use crate::expression::utc_text;
use crate::schedule::{Schedule, UnreadableSchedule};
use crate::target::{EventParameters, PUBLISH, SEND_MESSAGE, TargetKind};
use crate::timetable::hash_of_tick;

/// The message or event of one tick.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Invocation {
    /// The queue, topic or bus. For a universal target it is the one that the input names.
    pub destination_arn: String,
    /// Which of these it is.
    pub kind: TargetKind,
    /// The same in every attempt to fire this tick.
    pub execution_id: [u8; 16],
    /// A queue's `MessageBody`, a topic's `Message` or an event's `Detail`.
    pub payload: String,
    /// `MessageGroupId`.
    pub message_group: Option<String>,
    /// `MessageDeduplicationId`, of a universal target.
    pub deduplication_id: Option<String>,
    /// `Subject`, of a universal target.
    pub subject: Option<String>,
    /// `MessageStructure`, of a universal target.
    pub message_structure: Option<String>,
    /// `DelaySeconds`, of a universal target.
    pub delay_seconds: Option<u32>,
    /// `MessageAttributes`, of a universal target.
    pub attributes: Vec<Attribute>,
    /// The String attributes of its dead letter, except for those that describe the error.
    pub dead_letter_attributes: Vec<(&'static str, String)>,
    event: Option<EventParameters>,
    universal_request: Option<String>,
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

/// The request of `SendMessage` or `Publish`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct UniversalRequest<'a> {
    queue_url: String,
    message_body: String,
    delay_seconds: Option<u32>,
    #[serde(alias = "TargetArn")]
    topic_arn: String,
    message: String,
    subject: Option<String>,
    message_structure: Option<String>,
    message_group_id: Option<String>,
    message_deduplication_id: Option<String>,
    #[serde(borrow)]
    message_attributes: Members<'a, Attribute>,
}

/// The values of the placeholders.
struct Context {
    schedule_arn: String,
    scheduled_time: String,
    execution_id: String,
}

impl Invocation {
    /// What a schedule sends for the tick at `tick_ms`.
    pub fn new(
        schedule: &Schedule,
        arn: &ScheduleArn,
        tick_ms: u64,
    ) -> Result<Self, UnreadableSchedule> {
        let target = &schedule.target;
        // A schedule that is created again may repeat a tick, which is then another execution.
        let execution_id = hash_of_tick(&format!("{arn} {}", schedule.created_ms), tick_ms);
        let context = Context {
            schedule_arn: arn.to_string(),
            scheduled_time: utc_text(tick_ms),
            execution_id: HexText::uuid(&execution_id).to_string(),
        };
        let is_universal = matches!(&*target.arn, SEND_MESSAGE | PUBLISH);
        let universal = target.input.as_deref().filter(|_| is_universal);
        let request: UniversalRequest<'_> = from_json(universal.unwrap_or_default().as_bytes())
            .map_err(|error| UnreadableSchedule::because(error.message))?;
        let (destination, payload) = match (&*target.arn, &target.input) {
            (SEND_MESSAGE, _) => (queue_arn(&request.queue_url, arn), request.message_body),
            (PUBLISH, _) => (request.topic_arn, request.message),
            (_, Some(input)) => (target.arn.clone(), input.clone()),
            (_, None) => (target.arn.clone(), context.scheduled_event(arn)),
        };
        let kind = TargetKind::of(&destination)
            .filter(|kind| target.arn != PUBLISH || *kind == TargetKind::Topic)
            .ok_or_else(|| UnreadableSchedule::because("it names no valid destination"))?;
        let fill = |text| context.fill(text);
        let attributes = request.message_attributes.0.into_iter();
        let attributes = attributes.map(|(name, attribute)| Attribute {
            name: name.0.into_owned(),
            string_value: attribute.string_value.map(fill),
            ..attribute
        });
        Ok(Self {
            destination_arn: destination,
            kind,
            execution_id,
            payload: fill(payload),
            message_group: request
                .message_group_id
                .map(fill)
                .or_else(|| target.message_group.clone()),
            deduplication_id: request.message_deduplication_id.map(fill),
            subject: request.subject.map(fill),
            message_structure: request.message_structure,
            delay_seconds: request.delay_seconds,
            attributes: attributes.collect(),
            event: target.event.clone(),
            universal_request: universal.map(|request| fill(request.to_owned())),
            dead_letter_attributes: vec![
                ("SCHEDULE_ARN", context.schedule_arn),
                ("TARGET_ARN", target.arn.clone()),
                ("SCHEDULED_TIME", context.scheduled_time),
                ("EXECUTION_ID", context.execution_id),
                ("RETRY_ATTEMPTS", "0".to_owned()),
            ],
        })
    }

    /// The failed request in JSON. `base_url` starts the URL of a queue.
    #[must_use]
    pub fn dead_letter_body(&self, base_url: &str) -> String {
        if let Some(request) = &self.universal_request {
            return request.clone();
        }
        let mut request = match self.kind {
            TargetKind::Queue => {
                let queue = Arn::parse(&self.destination_arn).expect("its kind was read from it");
                let base_url = base_url.trim_end_matches('/');
                let url = format!("{base_url}/{}/{}", queue.account, queue.resource);
                json!({"MessageBody": self.payload, "QueueUrl": url})
            }
            TargetKind::Topic => json!({"Message": self.payload, "TopicArn": self.destination_arn}),
            TargetKind::Bus => json!({"Entries": [{
                "Detail": self.payload,
                "DetailType": self.event.as_ref().map(|event| &event.detail_type),
                "EventBusName": self.destination_arn,
                "Source": self.event.as_ref().map(|event| &event.source),
            }]}),
        };
        if let Some(group) = &self.message_group {
            request["MessageGroupId"] = json!(group);
        }
        request.to_string()
    }
}

impl Context {
    /// No value contains a placeholder or needs escaping in JSON. A tick is stored once, so it has one attempt.
    fn fill(&self, text: String) -> String {
        if !text.contains("<aws.scheduler.") {
            return text;
        }
        text.replace("<aws.scheduler.attempt-number>", "1")
            .replace("<aws.scheduler.scheduled-time>", &self.scheduled_time)
            .replace("<aws.scheduler.execution-id>", &self.execution_id)
            .replace("<aws.scheduler.schedule-arn>", &self.schedule_arn)
    }

    /// The payload of a schedule without input.
    fn scheduled_event(&self, arn: &ScheduleArn) -> String {
        format!(
            r#"{{"version":"0","id":"{}","detail-type":"Scheduled Event","source":"aws.scheduler","account":"{}","time":"{}","region":"{}","resources":["{arn}"],"detail":"{{}}"}}"#,
            self.execution_id, arn.account, self.scheduled_time, arn.region
        )
    }
}

/// As in `SendMessage`, only the last two segments of the URL count, and a queue without an account is the sender's.
fn queue_arn(url: &str, sender: &ScheduleArn) -> String {
    let mut segments = url.trim_end_matches('/').rsplit('/');
    let name = segments.next().unwrap_or_default();
    let account = segments.next().filter(|segment| *segment != "queue");
    let account = account.unwrap_or(&sender.account);
    format!("arn:aws:sqs:{}:{account}:{name}", sender.region)
}
