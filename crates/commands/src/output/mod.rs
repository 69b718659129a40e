//! The flags that say how an answer is shown, and the function that shows it. All commands use it.

pub mod escape;
pub mod keyboard;
pub mod names;
pub mod progress;
pub mod sink;
pub mod table;

use anyhow::ensure;
use clap::builder::styling::Style;
use clap::{Args, ValueEnum};
use serde_json::Value;
use std::env;
use std::io::{BufRead, ErrorKind, IsTerminal, Write, stderr, stdin, stdout};
use table::Table;

/// The flags of all commands that list or show something.
#[derive(Clone, Debug, Args)]
pub struct OutputArgs {
    /// The output format.
    #[arg(short = 'o', long = "output", global = true, help_heading = HEADING, value_enum, default_value_t = Format::Table)]
    format: Format,

    /// Show only these columns, in this order. Use underscores for spaces: `in_flight` selects IN FLIGHT.
    #[arg(long, global = true, help_heading = HEADING, value_name = "A,B,...", value_delimiter = ',')]
    columns: Vec<String>,

    /// Omit the header row.
    #[arg(long, global = true, help_heading = HEADING)]
    no_headers: bool,
}

const HEADING: &str = "Output";

/// The form of an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// A human-readable table.
    Table,
    /// JSON with all available fields.
    Json,
    /// JSON Lines: the same fields, with each item on one line.
    Jsonl,
    /// Comma-separated values, with the table's columns.
    Csv,
    /// Only the name or id of each item.
    Name,
}

impl OutputArgs {
    /// Whether people read the answer, not a program.
    pub fn is_text(&self) -> bool {
        self.format == Format::Table
    }

    /// Whether the output format is JSON or JSON Lines.
    pub fn is_json(&self) -> bool {
        matches!(self.format, Format::Json | Format::Jsonl)
    }

    pub fn format(&self) -> Format {
        self.format
    }

    pub fn has_headers(&self) -> bool {
        !self.no_headers
    }

    /// Whether `--columns` is given.
    pub fn selects_columns(&self) -> bool {
        !self.columns.is_empty()
    }

    /// The same flags, but without headers unless `is_first`: for the pages of one list.
    pub fn with_headers_if(&self, is_first: bool) -> Self {
        Self {
            no_headers: self.no_headers || !is_first,
            ..self.clone()
        }
    }

    /// Rejects a mistyped `--columns` before a request whose response cannot be shown again.
    pub fn check_columns(&self, table: &Table) -> anyhow::Result<()> {
        table.select(&self.columns).map(drop)
    }

    /// Shows an answer: `table`, or `json` if that is asked for.
    pub fn print(&self, table: &Table, json: impl FnOnce() -> Value) -> anyhow::Result<()> {
        write(&self.render(table, json)?)
    }

    /// The text that `print` writes.
    pub fn render(&self, table: &Table, json: impl FnOnce() -> Value) -> anyhow::Result<String> {
        let chosen = if self.columns.is_empty() {
            None
        } else {
            Some(table.select(&self.columns)?)
        };
        let table = chosen.as_ref().unwrap_or(table);
        match self.format {
            Format::Json => Ok(escape::json(&format!("{:#}\n", json()))),
            Format::Jsonl => Ok(json_lines(json())),
            Format::Table => Ok(table.text(!self.no_headers, heading_style())),
            Format::Csv => table.csv(!self.no_headers),
            Format::Name => Ok(table.names()),
        }
    }
}

/// A line for each item of an array, or one line for any other value.
fn json_lines(value: Value) -> String {
    let items = match value {
        Value::Array(items) => items,
        item => vec![item],
    };
    items
        .iter()
        .map(|item| escape::json(&format!("{item}\n")))
        .collect()
}

/// Headings are bold on a terminal, unless `NO_COLOR` is set.
fn heading_style() -> Style {
    let is_set = |name| env::var_os(name).is_some_and(|value| !value.is_empty());
    if stdout().is_terminal() && !is_set("NO_COLOR") {
        Style::new().bold()
    } else {
        Style::new()
    }
}

/// Writes to standard output. It is no error if the reader of a pipe has closed it.
pub fn write(text: &str) -> anyhow::Result<()> {
    write_if_open(text).map(drop)
}

/// The same, and returns `false` if the pipe is closed.
pub fn write_if_open(text: &str) -> anyhow::Result<bool> {
    match stdout().write_all(text.as_bytes()) {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(false),
        written => Ok(written.map(|()| true)?),
    }
}

/// Prints a note to standard error, beside the answer.
pub fn note(text: &str) {
    // If standard error is closed the note is lost.
    let _ = writeln!(stderr(), "{}", escape::multiline(text));
}

/// Whether a prompt can be shown and answered.
pub fn is_interactive() -> bool {
    stdin().is_terminal() && stderr().is_terminal()
}

/// Asks before something is lost: on a terminal it waits for a yes, elsewhere `--yes` has to say it.
pub fn confirm(what: &str, yes: bool) -> anyhow::Result<()> {
    if yes {
        return Ok(());
    }
    ensure!(
        is_interactive(),
        "confirmation required: pass --yes to {what}"
    );
    prompt(what, stdin().lock())
}

/// Fails unless the user agrees.
pub fn prompt(what: &str, mut terminal: impl BufRead) -> anyhow::Result<()> {
    // If standard error is closed there is no question, and no answer either.
    let _ = write!(stderr(), "{what}? [y/N] ");
    let mut answer = String::new();
    terminal.read_line(&mut answer)?;
    let agreed = matches!(answer.trim().to_lowercase().as_str(), "y" | "yes");
    ensure!(agreed, "cancelled; nothing was changed");
    Ok(())
}

/// Begins at the top of an empty terminal.
pub fn clear_screen() {
    // If standard output is closed, what follows fails.
    let _ = stdout().write_all(b"\x1b[H\x1b[2J");
}
