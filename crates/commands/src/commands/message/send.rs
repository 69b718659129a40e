//! `hikyaku send` and `peek`.

use super::search::Filter;
use super::view::BodyArgs;
use crate::commands::block_on;
use crate::connection::TenantArgs;
use crate::connection::admin::RefusedAction;
use crate::connection::sqs::TenantQueues;
use crate::output::table::Table;
use anyhow::{Context, Error, ensure};
use clap::Args;
use hikyaku_sqs::message::options::{PRIORITY, TTL_SECONDS};
use hikyaku_sqs::queue_attributes::table::QueueAttributeName as Attribute;
use hikyaku_text::read_verbatim_from;
use hikyaku_units::seconds;
use serde_json::{Value, json};
use std::io::stdin;

#[derive(Debug, Args)]
pub struct Send {
    #[command(flatten)]
    args: TenantArgs,

    /// The name of the queue.
    queue: String,

    /// The message body. If omitted, it is read from standard input.
    body: Option<String>,

    /// The message group id. Required for FIFO queues.
    #[arg(long, value_name = "ID")]
    group: Option<String>,

    /// The deduplication id, for FIFO queues and those that deduplicate or debounce.
    #[arg(long, visible_alias = "deduplication", value_name = "ID")]
    deduplication_id: Option<String>,

    /// Delay delivery by this many seconds, or by a duration such as `30d`. Defaults to the queue's `DelaySeconds`. More
    /// than 900 seconds, or any delay on a FIFO queue, requires `Hikyaku.MaximumDelaySeconds`.
    #[arg(long, value_name = "DURATION", value_parser = seconds::<u32>)]
    delay: Option<u32>,

    /// The priority, from 0 to 3, which is delivered first. Defaults to 1. Requires `Hikyaku.Priorities`.
    #[arg(long, value_parser = clap::value_parser!(u32).range(0..=3))]
    priority: Option<u32>,

    /// The time to live, in seconds or as a duration such as `15m`. Requires `Hikyaku.OnExpiry`.
    #[arg(long, value_name = "DURATION", value_parser = seconds::<u32>)]
    ttl: Option<u32>,

    /// A message attribute; repeatable. TYPE is `String` (the default), `Number`, or `Binary` with a base64 value.
    #[arg(short, long, value_name = "NAME[:TYPE]=VALUE", value_parser = attribute)]
    attribute: Vec<(String, Value)>,
}

#[derive(Debug, Args)]
pub struct Peek {
    #[command(flatten)]
    args: TenantArgs,

    /// The name of the queue.
    queue: String,

    /// The maximum number of messages to show.
    #[arg(long, default_value_t = 10)]
    max: usize,

    /// Show only the message with this id; repeatable.
    #[arg(long, value_name = "ID")]
    id: Vec<String>,

    #[command(flatten)]
    filter: Filter,

    #[command(flatten)]
    body: BodyArgs,
}

impl Send {
    pub fn run(mut self) -> anyhow::Result<()> {
        let options = [
            ("--priority", self.priority, PRIORITY, Attribute::Priorities),
            ("--ttl", self.ttl, TTL_SECONDS, Attribute::OnExpiry),
        ];
        let mut required = Vec::new();
        for (flag, value, name, option) in options {
            if let Some(value) = value {
                let number = json!({ "DataType": "Number", "StringValue": value.to_string() });
                self.attribute.push((name.to_owned(), number));
                required.push((flag, option));
            }
        }
        let body = body_or_input(self.body)?;
        let mut input = json!({ "QueueUrl": self.queue, "MessageBody": body });
        let given = [
            ("MessageGroupId", self.group.map(Value::from)),
            (
                "MessageDeduplicationId",
                self.deduplication_id.map(Value::from),
            ),
            ("DelaySeconds", self.delay.map(Value::from)),
        ];
        for (name, value) in given {
            if let Some(value) = value {
                input[name] = value;
            }
        }
        if !self.attribute.is_empty() {
            input["MessageAttributes"] = attributes(self.attribute)?;
        }
        let args = &self.args;
        block_on(async {
            let mut queues = TenantQueues::open(args).await?;
            check_options(&mut queues, &self.queue, &required).await?;
            let sent = queues.run("SendMessage", &input).await;
            let sent = sent.map_err(explain_delay)?;
            let id = sent["MessageId"].as_str().unwrap_or_default();
            let output = &args.connection.output;
            output.print(&Table::value("MESSAGE", id), || sent.clone())
        })
    }
}

/// Fails if the queue lacks the option of a flag, because the server would store the flag's attribute as ordinary data.
async fn check_options(
    queues: &mut TenantQueues,
    queue: &str,
    required: &[(&str, Attribute)],
) -> anyhow::Result<()> {
    if required.is_empty() {
        return Ok(());
    }
    let input = json!({ "QueueUrl": queue, "AttributeNames": ["All"] });
    let output = match queues.run("GetQueueAttributes", &input).await {
        // A key may be permitted to send and nothing else.
        Err(error) if rejection(&error).is_some_and(|it| it.code.starts_with("AccessDenied")) => {
            return Ok(());
        }
        output => output?,
    };
    for (flag, option) in required {
        let option = option.as_str();
        let value = output["Attributes"][option].as_str();
        ensure!(
            value.is_some_and(|it| it != "false"),
            "{flag} requires the attribute {option} on queue {queue}; nothing was sent"
        );
    }
    Ok(())
}

fn rejection(error: &Error) -> Option<&RefusedAction> {
    error.downcast_ref()
}

fn explain_delay(error: Error) -> Error {
    match rejection(&error).is_some_and(|it| it.message.contains("DelaySeconds")) {
        true => {
            error.context("--delay exceeds what the queue's Hikyaku.MaximumDelaySeconds allows")
        }
        false => error,
    }
}

/// The given body, or else all of standard input, unchanged.
pub fn body_or_input(body: Option<String>) -> anyhow::Result<String> {
    body.map_or_else(
        || read_verbatim_from(stdin()).map(|text| text.to_string()),
        Ok,
    )
    .context("cannot read the message body from standard input")
}

/// The parsed `--attribute` flags as a JSON object.
pub fn attributes(given: Vec<(String, Value)>) -> anyhow::Result<Value> {
    let mut attributes = json!({});
    for (name, value) in given {
        let entry = &mut attributes[&name];
        ensure!(entry.is_null(), "attribute {name:?} is specified twice");
        *entry = value;
    }
    Ok(attributes)
}

/// Parses `NAME[:TYPE]=VALUE`. The server validates the parts.
pub fn attribute(text: &str) -> Result<(String, Value), &'static str> {
    let (name, value) = text
        .split_once('=')
        .ok_or("expected NAME=VALUE or NAME:TYPE=VALUE")?;
    let (name, data_type) = name.split_once(':').unwrap_or((name, "String"));
    let field = if data_type.starts_with("Binary") {
        "BinaryValue"
    } else {
        "StringValue"
    };
    Ok((
        name.to_owned(),
        json!({ "DataType": data_type, field: value }),
    ))
}

impl Peek {
    pub fn run(self) -> anyhow::Result<()> {
        block_on(self.peek())
    }

    async fn peek(self) -> anyhow::Result<()> {
        let output = &self.args.connection.output;
        self.body.check(output)?;
        let mut queues = TenantQueues::open(&self.args).await?;
        let wanted = (&*self.queue, &*self.id, self.max);
        let found = self
            .filter
            .search(&mut queues, wanted, |message| message)
            .await?;
        let messages: Vec<_> = found.pages.into_iter().flat_map(|it| it.messages).collect();
        self.body.print(output, &messages, || json!(messages))?;
        found.progress.note_if_unfinished();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::proptest;
    use serde_json::json;

    proptest! {
        #[test]
        fn an_attribute_value_may_contain_the_separators(name in "[a-z._-]{1,9}", value in "[=: aü]{0,9}") {
            let parsed = super::attribute(&format!("{name}={value}"));
            assert_eq!(parsed, Ok((name, json!({ "DataType": "String", "StringValue": value }))));
        }
    }
}
