//! Tables: what every command that lists or shows something prints, as text, CSV or names.
//!
//! An item is one line in each form. Texts that clients chose can neither break a line nor control the terminal, and
//! spreadsheets do not run them as formulas.

use super::escape;
use anyhow::Context;
use clap::builder::styling::Style;
use hikyaku_admin::status::names::size;
use std::collections::BTreeMap;

/// The space between two columns.
const GAP: &str = "  ";

/// Items with a cell for each column.
#[derive(Clone, Debug, PartialEq)]
pub struct Table {
    headings: Vec<String>,
    /// The names of the columns in CSV. They are released, so they stay when a heading is reworded.
    column_names: Vec<String>,
    rows: Vec<Vec<Cell>>,
    /// The column that names an item.
    name: usize,
    /// The name of the one item that all rows describe.
    subject: Option<String>,
    /// Whether the text has a line of headings.
    has_header: bool,
    /// The column that is cut in the text, and its characters.
    short: Option<(usize, usize)>,
}

/// What a column has of an item.
#[derive(Clone, Debug, PartialEq)]
pub enum Cell {
    /// A text, of whatever origin.
    Text(String),
    /// A duration: in its largest unit for people, in seconds for scripts.
    Seconds(f64),
    /// A size: with a unit for people, in bytes for scripts.
    Bytes(u64),
}

impl From<String> for Cell {
    fn from(text: String) -> Self {
        Self::Text(text)
    }
}

impl From<&str> for Cell {
    fn from(text: &str) -> Self {
        Self::Text(text.to_owned())
    }
}

impl Table {
    /// A table with these columns; the first one names an item.
    pub fn new(headings: &[&str]) -> Self {
        Self {
            headings: headings.iter().map(ToString::to_string).collect(),
            column_names: headings.iter().map(|it| column_name(it)).collect(),
            rows: Vec::new(),
            name: 0,
            subject: None,
            has_header: true,
            short: None,
        }
    }

    /// A page about one thing: lines of a name and a text, without headings.
    pub fn page() -> Self {
        Self {
            has_header: false,
            ..Self::new(&["ABOUT", "VALUE"])
        }
    }

    /// A single value, which the text shows alone.
    pub fn value(heading: &str, value: &str) -> Self {
        let mut table = Self::new(&[heading]);
        table.has_header = false;
        table.row([value]);
        table
    }

    /// Lets another column name an item.
    pub fn named_by(mut self, heading: &str) -> Self {
        self.name = self.column(heading).expect("the table has the column");
        self
    }

    /// Names the one item that all rows describe. A selection of columns lists its rows again.
    pub fn about(mut self, name: &str) -> Self {
        self.subject = Some(name.to_owned());
        self
    }

    /// Keeps a released name for a column in CSV. `--columns` accepts both it and the heading.
    pub fn csv_name(mut self, heading: &str, name: &str) -> Self {
        let column = self.column(heading).expect("the table has the column");
        name.clone_into(&mut self.column_names[column]);
        self
    }

    /// Cuts a column after so many characters where people read it.
    pub fn cut(mut self, heading: &str, characters: usize) -> Self {
        let column = self.column(heading).expect("the table has the column");
        self.short = Some((column, characters));
        self
    }

    /// Adds an item, a cell for each column.
    pub fn row(&mut self, cells: impl IntoIterator<Item = impl Into<Cell>>) {
        let cells: Vec<Cell> = cells.into_iter().map(Into::into).collect();
        assert!(cells.len() == self.headings.len(), "a cell for each column");
        self.rows.push(cells);
    }

    /// The table with these columns alone, in this order.
    pub fn select(&self, wanted: &[String]) -> anyhow::Result<Self> {
        let columns = wanted.iter().map(|wanted| {
            self.column(wanted).with_context(|| {
                let columns = self.headings.iter().map(|heading| column_name(heading));
                let columns = columns.collect::<Vec<_>>().join(", ");
                format!("unknown column {wanted:?}; available columns: {columns}")
            })
        });
        let columns = columns.collect::<anyhow::Result<Vec<usize>>>()?;
        let place = |column| columns.iter().position(|it| *it == column);
        let cells = |row: &Vec<Cell>| columns.iter().map(|it| row[*it].clone()).collect();
        let pick = |all: &[String]| columns.iter().map(|it| all[*it].clone()).collect();
        Ok(Self {
            headings: pick(&self.headings),
            column_names: pick(&self.column_names),
            rows: self.rows.iter().map(cells).collect(),
            name: place(self.name).unwrap_or(0),
            subject: None,
            has_header: self.has_header,
            short: self
                .short
                .and_then(|(it, length)| Some((place(it)?, length))),
        })
    }

    /// Lines with aligned columns, for people. Headings have the style.
    pub fn text(&self, with_headers: bool, style: Style) -> String {
        let header = (with_headers && self.has_header).then(|| self.headings.clone());
        let items = self.rows.iter().map(|row| self.shown(row));
        let lines: Vec<Vec<String>> = header.iter().cloned().chain(items).collect();
        let width = |column: usize| {
            let cells = lines.iter().map(|line| line[column].chars().count());
            cells.max().unwrap_or(0)
        };
        let widths: Vec<usize> = (0..self.headings.len()).map(width).collect();
        let mut text = String::new();
        for (place, line) in lines.iter().enumerate() {
            let cells = line.iter().zip(&widths);
            // A width in `format!` is limited to 65,535, and a body can be longer.
            let cells =
                cells.map(|(cell, width)| cell.clone() + &" ".repeat(width - cell.chars().count()));
            let line = cells.collect::<Vec<_>>().join(GAP);
            let line = line.trim_end();
            match place {
                0 if header.is_some() => text.push_str(&format!("{style}{line}{style:#}")),
                _ => text.push_str(line),
            }
            text.push('\n');
        }
        text
    }

    /// The cells of an item as people read them.
    fn shown(&self, row: &[Cell]) -> Vec<String> {
        let mut shown: Vec<String> = row
            .iter()
            .map(|cell| match cell {
                Cell::Text(text) => escape::line(text),
                Cell::Seconds(seconds) => duration(*seconds),
                Cell::Bytes(bytes) => size(*bytes),
            })
            .collect();
        if let Some((column, length)) = self.short
            && shown[column].chars().count() > length
        {
            let begin = shown[column].chars().take(length - 1);
            shown[column] = begin.chain(['…']).collect();
        }
        shown
    }

    /// Comma-separated values (RFC 4180, with line feeds alone).
    pub fn csv(&self, with_headers: bool) -> anyhow::Result<String> {
        let mut writer = csv::Writer::from_writer(Vec::new());
        if with_headers {
            writer.write_record(&self.column_names)?;
        }
        for row in &self.rows {
            writer.write_record(row.iter().map(|cell| match cell {
                Cell::Text(text) => escape::csv(text),
                Cell::Seconds(seconds) => format!("{seconds:.0}"),
                Cell::Bytes(bytes) => bytes.to_string(),
            }))?;
        }
        Ok(String::from_utf8(writer.into_inner()?)?)
    }

    /// The names of the items, each on a line.
    pub fn names(&self) -> String {
        if let Some(name) = &self.subject {
            return escape::line(name) + "\n";
        }
        let names = self.rows.iter().map(|row| match &row[self.name] {
            Cell::Text(text) => escape::line(text) + "\n",
            Cell::Seconds(seconds) => format!("{seconds:.0}\n"),
            Cell::Bytes(bytes) => format!("{bytes}\n"),
        });
        names.collect()
    }

    fn column(&self, meant: &str) -> Option<usize> {
        let meant = column_name(meant);
        let mut columns = self.headings.iter().zip(&self.column_names);
        columns.position(|(heading, name)| *name == meant || column_name(heading) == meant)
    }
}

/// A column's name in CSV and in `--columns`: `in_flight` for `IN FLIGHT`, `sent_per_s` for `SENT/S`.
fn column_name(heading: &str) -> String {
    let name = heading.trim().to_lowercase();
    name.replace([' ', '-'], "_").replace('/', "_per_")
}

/// A map in one cell: `KEY=VALUE`, separated by spaces.
pub fn pairs(map: &BTreeMap<String, String>) -> String {
    let pairs = map.iter().map(|(key, value)| format!("{key}={value}"));
    pairs.collect::<Vec<_>>().join(" ")
}

/// A duration in its largest unit.
pub fn duration(seconds: f64) -> String {
    let units = [(86_400.0, "d"), (3_600.0, "h"), (60.0, "m")];
    let unit = units.into_iter().find(|(length, _)| seconds >= *length);
    let (length, name) = unit.unwrap_or((1.0, "s"));
    format!("{:.0}{name}", (seconds / length).floor())
}

#[cfg(test)]
mod tests {
    use super::{Cell, Style, Table, duration};

    fn nodes() -> Table {
        let mut table = Table::new(&["NODE", "ZONE", "IN STATE"]);
        table.row(["00000000000000a1", "", "active"]);
        table.row([Cell::from("b"), "zürich".into(), Cell::Seconds(120.0)]);
        table
    }

    #[test]
    fn columns_stand_under_their_headings() {
        let lines = "\
NODE              ZONE    IN STATE
00000000000000a1          active
b                 zürich  2m
";
        assert_eq!(nodes().text(true, Style::new()), lines);
        let (_, items) = lines.split_once('\n').unwrap();
        assert_eq!(nodes().text(false, Style::new()), items);
        let bold = nodes().text(true, Style::new().bold());
        assert!(bold.starts_with("\u{1b}[1mNODE"), "{bold:?}");
        assert!(bold.ends_with(items), "{bold:?}");
    }

    #[test]
    fn scripts_get_values_and_names() {
        let csv = "node,zone,in_state\n00000000000000a1,,active\nb,zürich,120\n";
        assert_eq!(nodes().csv(true).unwrap(), csv);
        assert_eq!(nodes().names(), "00000000000000a1\nb\n");
        assert_eq!(nodes().named_by("ZONE").names(), "\nzürich\n");
    }

    #[test]
    fn columns_are_chosen_by_their_names() {
        let wanted = ["in-state", "Node"].map(str::to_owned);
        let chosen = nodes().select(&wanted).unwrap();
        assert_eq!(
            chosen.csv(true).unwrap(),
            "in_state,node\nactive,00000000000000a1\n120,b\n"
        );
        assert_eq!(chosen.names(), nodes().names());
        let error = nodes().select(&["size".to_owned()]).unwrap_err();
        let expected = "unknown column \"size\"; available columns: node, zone, in_state";
        assert_eq!(error.to_string(), expected);
    }

    #[test]
    fn a_reworded_heading_keeps_its_released_name() {
        let table = nodes().csv_name("ZONE", "place");
        for name in ["zone", "place"] {
            let chosen = table.select(&[name.to_owned()]).unwrap();
            assert!(chosen.text(true, Style::new()).starts_with("ZONE\n"));
            assert!(chosen.csv(true).unwrap().starts_with("place\n"));
        }
    }

    #[test]
    fn text_of_users_stays_text() {
        let mut table = Table::new(&["BODY"]).cut("BODY", 12);
        for text in ["=1+1", "-5", "a,\"b\"", "one\ntwo\u{1b}[31m\u{202e}"] {
            table.row([text]);
        }
        let text = "=1+1\n-5\na,\"b\"\none\\ntwo\\u{…\n";
        assert_eq!(table.text(false, Style::new()), text);
        let csv = "'=1+1\n-5\n\"a,\"\"b\"\"\"\none\\ntwo\\u{1b}[31m\\u{202e}\n";
        assert_eq!(table.csv(false).unwrap(), csv);
    }

    #[test]
    fn a_duration_is_in_its_largest_unit() {
        for (seconds, text) in [
            (0.0, "0s"),
            (59.9, "59s"),
            (60.0, "1m"),
            (7_300.0, "2h"),
            (90_000.0, "1d"),
        ] {
            assert_eq!(duration(seconds), text);
        }
    }
}
