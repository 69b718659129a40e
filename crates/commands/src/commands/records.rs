//! Prints a list of records that may be too long for memory. Every format but the table is written page by page.

use crate::connection::ConnectionArgs;
use crate::connection::admin::Connection;
use crate::connection::pages::{self, List, Pages};
use crate::output::table::Table;
use crate::output::{Format, OutputArgs, escape, write_if_open};
use serde::Serialize;
use serde_json::json;

/// An item of such a list. Its JSON is that of the admin API.
pub trait Record: Serialize + Sized {
    fn table(records: &[Self]) -> Table;

    /// The CSV without `--columns`.
    fn csv(records: &[Self], with_headers: bool) -> anyhow::Result<String> {
        Self::table(records).csv(with_headers)
    }
}

/// Prints all pages of a list. After an error the output is incomplete.
pub async fn print<L: List<Item: Record>>(args: &ConnectionArgs, request: L) -> anyhow::Result<()> {
    let (output, mut connection) = (&args.output, Connection::open(args).await?);
    if output.is_text() {
        let records = pages::all(&mut connection, request).await?;
        return output.print(&Record::table(&records), || json!(records));
    }
    let (mut pages, mut is_first) = (Pages::new(request), true);
    while let Some(records) = pages.next(&mut connection).await? {
        if records.is_empty() {
            continue;
        }
        if !write_if_open(&page(output, &records, is_first)?)? {
            return Ok(());
        }
        is_first = false;
    }
    write_if_open(&end::<L::Item>(output, is_first)?).map(drop)
}

/// The text of a page. A JSON array is left open.
fn page<R: Record>(output: &OutputArgs, records: &[R], is_first: bool) -> anyhow::Result<String> {
    let output = output.with_headers_if(is_first);
    match output.format() {
        Format::Csv if !output.selects_columns() => R::csv(records, output.has_headers()),
        Format::Json => {
            let array = escape::json(&serde_json::to_string_pretty(records)?);
            let items = array.trim_start_matches('[').trim_end_matches("\n]");
            Ok(format!("{}{items}", if is_first { '[' } else { ',' }))
        }
        Format::Table | Format::Jsonl | Format::Csv | Format::Name => {
            output.render(&R::table(records), || json!(records))
        }
    }
}

/// What follows the last page.
fn end<R: Record>(output: &OutputArgs, is_empty: bool) -> anyhow::Result<String> {
    match (output.format(), is_empty) {
        (Format::Json, true) => Ok("[]\n".to_owned()),
        (Format::Json, false) => Ok("\n]\n".to_owned()),
        _ => page::<R>(output, &[], is_empty),
    }
}

#[cfg(test)]
mod tests {
    use super::{OutputArgs, Record, Table, end, page};
    use clap::{Args, Command, FromArgMatches};

    impl Record for String {
        fn table(records: &[Self]) -> Table {
            let mut table = Table::new(&["TEXT"]);
            records.iter().for_each(|it| table.row([it.as_str()]));
            table
        }
    }

    fn printed(format: &str, pages: &[&[&str]]) -> String {
        let command = OutputArgs::augment_args(Command::new("test"));
        let matches = command.get_matches_from(["test", "-o", format]);
        let output = OutputArgs::from_arg_matches(&matches).unwrap();
        let texts = pages.iter().enumerate().map(|(index, records)| {
            let records: Vec<String> = records.iter().map(ToString::to_string).collect();
            page(&output, &records, index == 0).unwrap()
        });
        texts.collect::<String>() + &end::<String>(&output, pages.is_empty()).unwrap()
    }

    #[test]
    fn pages_form_one_document() {
        for (format, paged, empty) in [
            ("json", "[\n  \"[a\",\n  \"b\",\n  \"c]\"\n]\n", "[]\n"),
            ("jsonl", "\"[a\"\n\"b\"\n\"c]\"\n", ""),
            ("csv", "text\n[a\nb\nc]\n", "text\n"),
            ("name", "[a\nb\nc]\n", ""),
        ] {
            assert_eq!(printed(format, &[&["[a", "b"], &["c]"]]), paged);
            assert_eq!(printed(format, &[]), empty);
        }
    }
}
