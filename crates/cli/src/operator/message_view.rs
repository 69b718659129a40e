//! Formats messages for `receive` and `peek`.

use super::escape;
use super::output::{OutputArgs, write};
use super::table::{Cell, Table};
use anyhow::ensure;
use clap::Args;
use hikyaku_admin_api::{Consumer, Message, WaitsFor};
use serde_json::Value;
use std::io::{IsTerminal, stdout};
use std::time::{SystemTime, UNIX_EPOCH};

/// The longest text of a message in a table, in characters.
const SHOWN_TEXT: usize = 60;

#[derive(Debug, Args)]
pub struct BodyArgs {
    /// Print only the bodies, each followed by a newline. Control characters are escaped only on a terminal.
    #[arg(long)]
    pub raw: bool,
}

impl BodyArgs {
    /// Rejects output flags with which messages cannot be printed.
    pub fn check(&self, output: &OutputArgs) -> anyhow::Result<()> {
        ensure!(
            !self.raw || output.is_text(),
            "--raw cannot be combined with --output"
        );
        output.render(&full_table(&[]), Value::default).map(drop)
    }

    /// Prints messages, or `json` for them. A table shows only the start of long bodies.
    pub fn print(
        &self,
        output: &OutputArgs,
        messages: &[Message],
        json: impl FnOnce() -> Value,
    ) -> anyhow::Result<()> {
        if self.raw {
            return messages.iter().try_for_each(|it| write(&raw(it)));
        }
        output.print(&full_table(messages).cut("BODY", SHOWN_TEXT), json)
    }
}

/// The body of a message and a newline.
pub fn raw(message: &Message) -> String {
    let body = format!("{}\n", message.body);
    if stdout().is_terminal() {
        escape::multiline(&body)
    } else {
        body
    }
}

/// A table with complete bodies.
pub fn full_table(messages: &[Message]) -> Table {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    table(messages, now.map_or(0, |now| now.as_millis()))
}

fn table(messages: &[Message], now_ms: u128) -> Table {
    let columns = ["MESSAGE", "AGE", "RECEIVES", "GROUP", "STATE", "BODY"];
    let mut table = Table::new(&columns).csv_name("RECEIVES", "received");
    for message in messages {
        let attribute = |name: &str| message.attribute(name).unwrap_or_default();
        let sent_ms = attribute("SentTimestamp").parse().unwrap_or(now_ms);
        let age = now_ms.saturating_sub(sent_ms) as f64 / 1_000.0;
        table.row([
            message.message_id.as_str().into(),
            Cell::Seconds(age),
            attribute("ApproximateReceiveCount").into(),
            attribute("MessageGroupId").into(),
            state(message).into(),
            message.body.as_str().into(),
        ]);
    }
    table
}

/// Why a message is not visible, or that it is.
pub fn state(message: &Message) -> String {
    let seconds = message.visible_in_seconds;
    match message.waits_for {
        Some(WaitsFor::Receive) => "visible".to_owned(),
        Some(WaitsFor::Deletion) => match message.consumer.as_ref().map(consumer) {
            Some(consumer) => format!("in flight at {consumer}, visible in {seconds}s"),
            None => format!("in flight, visible in {seconds}s"),
        },
        Some(WaitsFor::Resume) => "paused".to_owned(),
        Some(WaitsFor::Backoff) => "backoff".to_owned(),
        Some(WaitsFor::Delay) => format!("delayed, visible in {seconds}s"),
        Some(WaitsFor::Group) => "blocked by its group".to_owned(),
        None => "received".to_owned(),
    }
}

/// The address and access key of a consumer.
pub fn consumer(consumer: &Consumer) -> String {
    let text = format!("{} {}", consumer.address, consumer.access_key_id);
    text.trim_end().to_owned()
}

#[cfg(test)]
mod tests {
    use super::table;
    use clap::builder::styling::Style;
    use serde_json::json;

    #[test]
    fn text_of_users_stays_on_its_line() {
        let message = json!({
            "MessageId": "id",
            "Body": "one\ntwo \u{1b}[31mred",
            "Attributes": { "SentTimestamp": "1000", "ApproximateReceiveCount": "2" },
            "WaitsFor": "Deletion",
            "VisibleInSeconds": 7,
        });
        let message = serde_json::from_value(message).unwrap();
        let lines = "\
MESSAGE  AGE  RECEIVES  GROUP  STATE                     BODY
id       1m   2                in flight, visible in 7s  one\\ntwo \\u{1b}[31mred
";
        assert_eq!(table(&[message], 62_000).text(true, Style::new()), lines);
    }
}
