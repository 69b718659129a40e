//! Formats messages for `receive` and `peek`.

use crate::output::table::{Cell, Table, duration};
use crate::output::{OutputArgs, escape, write};
use crate::times::ms_to_second;
use anyhow::ensure;
use clap::Args;
use hikyaku_admin_api::{Consumer, Message, WaitsFor};
use hikyaku_sqs::message::options::PRIORITY;
use hikyaku_sqs::message::received::SystemAttribute;
use serde_json::Value;
use std::io::{IsTerminal, stdout};
use std::time::{SystemTime, UNIX_EPOCH};

/// The longest text of a message in a table, in characters.
const SHOWN_TEXT: usize = 60;

/// The longest wait that is shown in seconds: the longest visibility timeout. Scripts may parse these.
const SHOWN_SECONDS: u64 = 43_200;

/// A column about queue options: its heading, and its cell if a message has a value.
type OptionColumn = (&'static str, fn(&Message) -> Option<Cell>);

const OPTION_COLUMNS: [OptionColumn; 6] = [
    ("PRIORITY", |message| {
        let priority = message.message_attributes.get(PRIORITY)?;
        priority.string_value.as_deref().map(Cell::from)
    }),
    ("EXPIRES IN", |message| {
        Some(Cell::Seconds(message.expires_in_seconds? as f64))
    }),
    ("REASON", |message| {
        let reason = message.attribute(SystemAttribute::DeadLetterReason.as_str());
        reason.map(Cell::from)
    }),
    ("DEAD-LETTERED", |message| {
        Some(ms_to_second(message.dead_lettered_timestamp?).into())
    }),
    ("LAST CONSUMER", |message| {
        Some(consumer(message.last_consumer.as_ref()?).into())
    }),
    ("REPLAY OF", |message| {
        let id = message.attribute(SystemAttribute::ReplayOf.as_str());
        id.map(Cell::from)
    }),
];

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
        let table = full_table(output, &[], false);
        output.render(&table, Value::default).map(drop)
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
        let table = full_table(output, messages, false);
        output.print(&table.cut("BODY", SHOWN_TEXT), json)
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

/// A table with complete bodies. Unless `--columns` selects it, a column about options appears only in text, and only if it
/// has a value. Scripts and the batches of a stream rely on fixed columns.
pub fn full_table(output: &OutputArgs, messages: &[Message], is_stream: bool) -> Table {
    let may_vary = output.is_text() && !is_stream;
    let is_shown = |(_, cell): &OptionColumn| {
        output.selects_columns() || (may_vary && messages.iter().any(|it| cell(it).is_some()))
    };
    let options: Vec<_> = OPTION_COLUMNS.into_iter().filter(is_shown).collect();
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    table(messages, &options, now.map_or(0, |now| now.as_millis()))
}

fn table(messages: &[Message], options: &[OptionColumn], now_ms: u128) -> Table {
    let mut columns = vec!["MESSAGE", "AGE", "RECEIVES", "GROUP", "STATE"];
    columns.extend(options.iter().map(|(heading, _)| *heading).chain(["BODY"]));
    let mut table = Table::new(&columns).csv_name("RECEIVES", "received");
    for message in messages {
        let attribute = |name: &str| message.attribute(name).unwrap_or_default();
        let cells = [
            message.message_id.as_str().into(),
            age_seconds(attribute("SentTimestamp"), now_ms)
                .map_or_else(|| "".into(), Cell::Seconds),
            attribute("ApproximateReceiveCount").into(),
            attribute("MessageGroupId").into(),
            state(message).into(),
        ];
        let options = options.iter().map(|(_, cell)| cell(message));
        let options = options.map(|cell| cell.unwrap_or_else(|| "".into()));
        let body = message.body.as_str().into();
        table.row(cells.into_iter().chain(options).chain([body]));
    }
    table
}

/// `None` for an unreadable message, whose timestamp is 0.
fn age_seconds(sent_timestamp: &str, now_ms: u128) -> Option<f64> {
    let sent_ms: u128 = sent_timestamp.parse().unwrap_or(now_ms);
    (sent_timestamp != "0").then_some(now_ms.saturating_sub(sent_ms) as f64 / 1_000.0)
}

/// Why a message is not visible, or that it is.
pub fn state(message: &Message) -> String {
    let wait = wait(message.visible_in_seconds);
    match message.waits_for {
        Some(WaitsFor::Receive) => match &message.held_by {
            Some(limit) => format!("held by {limit}"),
            None => "visible".to_owned(),
        },
        Some(WaitsFor::Deletion) => match message.consumer.as_ref().map(consumer) {
            Some(consumer) => format!("in flight at {consumer}, visible in {wait}"),
            None => format!("in flight, visible in {wait}"),
        },
        Some(WaitsFor::Resume) => "paused".to_owned(),
        Some(WaitsFor::Backoff) => format!("in backoff, visible in {wait}"),
        Some(WaitsFor::Delay) => format!("delayed, visible in {wait}"),
        Some(WaitsFor::Group) => "blocked by its group".to_owned(),
        None => "received".to_owned(),
    }
}

/// A short wait in seconds, and a longer one in up to two units.
fn wait(seconds: u64) -> String {
    let (unit, next_unit) = match seconds {
        ..=SHOWN_SECONDS => return format!("{seconds}s"),
        86_400.. => (86_400, 3_600),
        _ => (3_600, 60),
    };
    let (whole, rest) = (duration(seconds as f64), seconds % unit);
    match rest < next_unit {
        true => whole,
        false => format!("{whole} {}", duration(rest as f64)),
    }
}

/// The address of a consumer, and its role or access key.
pub fn consumer(consumer: &Consumer) -> String {
    let text = match &consumer.role {
        Some(role) => format!("{} role {role}", consumer.address),
        None => format!("{} {}", consumer.address, consumer.access_key_id),
    };
    text.trim_end().to_owned()
}

#[cfg(test)]
mod tests {
    use super::{age_seconds, table, wait};
    use clap::builder::styling::Style;
    use serde_json::json;

    #[test]
    fn an_unreadable_message_has_no_age() {
        assert_eq!(age_seconds("0", 3_000), None);
        assert_eq!(age_seconds("1000", 3_000), Some(2.0));
    }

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
        assert_eq!(
            table(&[message], &[], 62_000).text(true, Style::new()),
            lines
        );
    }

    #[test]
    fn a_long_wait_has_up_to_two_units() {
        let waits = [0, 43_200, 43_259, 45_000, 2_591_999, 2_592_000].map(wait);
        assert_eq!(waits, ["0s", "43200s", "12h", "12h 30m", "29d 23h", "30d"]);
    }
}
