//! Times as the API writes and reads them.

use chrono::{DateTime, Months, NaiveDate, SecondsFormat, Utc};

/// Writes ms since the epoch as RFC 3339 in UTC, with a fraction only if it is not zero.
pub fn format(at_ms: u64) -> String {
    let at = i64::try_from(at_ms)
        .ok()
        .and_then(DateTime::from_timestamp_millis);
    let at = at.unwrap_or(DateTime::<Utc>::MAX_UTC);
    at.to_rfc3339_opts(SecondsFormat::AutoSi, true)
}

/// Reads an RFC 3339 time as ms since the epoch. An earlier time counts as the epoch, and a time after the year 9999 in
/// UTC as its end.
pub fn parse(text: &str) -> Result<u64, String> {
    const END_OF_9999_MS: u64 = 253_402_300_799_999;
    let at = DateTime::parse_from_rfc3339(text).map_err(|error| {
        format!("expected an RFC 3339 time such as 2027-01-31T00:00:00Z ({error})")
    })?;
    Ok(u64::try_from(at.timestamp_millis())
        .unwrap_or(0)
        .min(END_OF_9999_MS))
}

/// Like [`parse`], and reads a date as its start in UTC.
pub fn parse_time_or_date(text: &str) -> Result<u64, String> {
    let parsed = parse(text).or_else(|_| parse(&midnight(text)));
    parsed.map_err(|_| {
        "expected an RFC 3339 time such as 2027-01-31T09:00:00Z, or a date such as 2027-01-31"
            .to_owned()
    })
}

/// A calendar month in UTC, as RFC 3339 times.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Month {
    /// Its start.
    pub from: String,
    /// The start of the next month.
    pub to: String,
}

impl Month {
    /// Parses `YYYY-MM`.
    pub fn parse(text: &str) -> Result<Self, String> {
        let first = format!("{text}-01");
        let from = midnight(&first);
        let next = parse(&from).ok().and_then(|_| {
            let first: NaiveDate = first.parse().ok()?;
            first.checked_add_months(Months::new(1))
        });
        let to = midnight(&next.ok_or("expected a month such as 2027-01")?.to_string());
        Ok(Self { from, to })
    }
}

fn midnight(date: &str) -> String {
    format!("{date}T00:00:00Z")
}

#[cfg(test)]
mod tests {
    use super::{Month, format, parse};

    #[test]
    fn a_time_is_written_in_utc() {
        for (given, written) in [
            ("2027-01-31T09:00:00+09:00", "2027-01-31T00:00:00Z"),
            ("2027-01-31T00:00:00.25Z", "2027-01-31T00:00:00.250Z"),
            ("0001-01-01T00:00:00Z", "1970-01-01T00:00:00Z"),
            ("9999-12-31T23:00:00-08:00", "9999-12-31T23:59:59.999Z"),
        ] {
            assert_eq!(format(parse(given).unwrap()), written);
        }
        assert!(parse("2027-01-31").is_err());
    }

    #[test]
    fn a_month_ends_where_the_next_begins() {
        let Month { from, to } = Month::parse("2026-12").unwrap();
        assert_eq!([from, to], ["2026-12-01T00:00:00Z", "2027-01-01T00:00:00Z"]);
        for text in ["", "2026", "2026-13", "26-12", "2026-1", "2026-12-01"] {
            assert!(Month::parse(text).is_err(), "{text}");
        }
    }
}
