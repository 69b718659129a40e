//! Moments as signatures write them, `YYYYMMDDTHHMMSSZ`: whole seconds of UTC.

use std::fmt;
use std::ops::Range;

use chrono::{DateTime, Datelike, NaiveDate, Timelike, Utc};

/// A moment, in seconds since the epoch, of the years 0 to 9999.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Timestamp(i64);

impl Timestamp {
    /// Reads a date; one that is in no calendar is none.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let bytes = text.as_bytes();
        if bytes.len() != 16 || bytes[8] != b'T' || bytes[15] != b'Z' {
            return None;
        }
        let number = |digits: Range<usize>| {
            bytes[digits].iter().try_fold(0, |number, digit| {
                let is_digit = digit.is_ascii_digit();
                is_digit.then(|| number * 10 + u32::from(digit - b'0'))
            })
        };
        let year = number(0..4)?.cast_signed();
        let day = NaiveDate::from_ymd_opt(year, number(4..6)?, number(6..8)?)?;
        let moment = day.and_hms_opt(number(9..11)?, number(11..13)?, number(13..15)?)?;
        Some(Self(moment.and_utc().timestamp()))
    }

    /// The moment of this many milliseconds since the epoch.
    pub(crate) fn from_ms(ms: u64) -> Self {
        Self(i64::try_from(ms / 1000).unwrap_or(i64::MAX))
    }

    /// The moment this many seconds later.
    pub(crate) fn plus(self, seconds: i64) -> Self {
        Self(self.0.saturating_add(seconds))
    }

    /// Milliseconds since the epoch.
    pub(crate) fn ms(self) -> i128 {
        i128::from(self.0) * 1000
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let moment = DateTime::from_timestamp(self.0, 0).unwrap_or(DateTime::<Utc>::MAX_UTC);
        let moment = moment.naive_utc();
        let month_and_day = moment.month() * 100 + moment.day();
        let time = moment.hour() * 10_000 + moment.minute() * 100 + moment.second();
        write!(f, "{:04}{month_and_day:04}T{time:06}Z", moment.year())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::Timestamp;

    #[test]
    fn reads_dates_of_the_calendar_alone() {
        let seconds = |text| Timestamp::parse(text).map(|moment| moment.0);
        assert_eq!(seconds("19700101T000000Z"), Some(0));
        assert_eq!(seconds("20150830T123600Z"), Some(1_440_938_160));
        assert_eq!(seconds("20240229T235959Z"), Some(1_709_251_199));
        for text in [
            "20230229T000000Z",
            "20231301T000000Z",
            "20230001T000000Z",
            "20230100T000000Z",
            "20230101T240000Z",
            "20230101T006000Z",
            "20230101T000060Z",
            "20230101t000000Z",
            "20230101T000000z",
            "20230101T000000",
            "20230101T0000000Z",
            "+0230101T000000Z",
            "",
            "2023010éT00000Z",
        ] {
            assert_eq!(seconds(text), None, "{text}");
        }
    }

    proptest! {
        #[test]
        fn reads_what_it_shows(seconds in 0..253_402_300_800_i64) {
            let moment = Timestamp(seconds);
            prop_assert_eq!(Timestamp::parse(&moment.to_string()), Some(moment));
        }
    }
}
