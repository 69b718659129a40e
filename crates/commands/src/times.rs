//! Times in flags: RFC 3339, a date, or a duration from now. The admin API takes RFC 3339.

use hikyaku_admin_api::v1::time;
use hikyaku_units::{UnitError, duration, seconds};
use std::time::{SystemTime, UNIX_EPOCH};

/// The longest duration: 100 years.
const DURATION_SECONDS_MAX: u64 = 36_525 * 86_400;

/// The value of a time flag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Time {
    /// Milliseconds since the epoch.
    Absolute(u64),
    /// Seconds from now. The flag determines the direction.
    Relative(u64),
}

impl Time {
    /// Parses an RFC 3339 time, a date (its start in UTC) or a duration.
    pub fn parse(text: &str) -> Result<Self, String> {
        if let Ok(at_ms) = time::parse_time_or_date(text) {
            return Ok(Self::Absolute(at_ms));
        }
        // A bare number could be a year, a timestamp or a count of days.
        match duration(text).and_then(|_| seconds(text)) {
            Ok(seconds @ ..=DURATION_SECONDS_MAX) => Ok(Self::Relative(seconds)),
            Ok(_) | Err(UnitError::TooLarge) => {
                Err("a duration must not exceed 100 years".to_owned())
            }
            Err(UnitError::InvalidDuration) => Err(
                "expected a time (2027-01-31T09:00:00Z), a date (2027-01-31) \
                         or a duration (90s, 15m, 12h, 30d, 2w)"
                    .to_owned(),
            ),
            Err(error) => Err(error.to_string()),
        }
    }

    /// The time, with a duration counted backwards from now.
    pub fn past(self) -> String {
        time::format(self.past_ms())
    }

    /// The same, in ms since the epoch.
    pub fn past_ms(self) -> u64 {
        match self {
            Self::Absolute(at_ms) => at_ms,
            Self::Relative(seconds) => now_seconds().saturating_sub(seconds) * 1_000,
        }
    }

    /// The time, with a duration counted forwards from now.
    pub fn future(self) -> String {
        time::format(self.future_ms())
    }

    /// The same, in ms since the epoch.
    pub fn future_ms(self) -> u64 {
        match self {
            Self::Absolute(at_ms) => at_ms,
            Self::Relative(seconds) => (now_seconds() + seconds) * 1_000,
        }
    }
}

/// A time of the API in ms since the epoch, as JSON output has it.
pub fn epoch_ms(at: Option<&str>) -> Option<u64> {
    time::parse(at?).ok()
}

/// A time of the API without its fraction of a second, for tables.
pub fn to_second(at: &str) -> String {
    time::parse(at).map_or_else(|_| at.to_owned(), ms_to_second)
}

/// The same for a time in ms since the epoch.
pub fn ms_to_second(at_ms: u64) -> String {
    time::format(at_ms - at_ms % 1_000)
}

/// The same, or `never`.
pub fn or_never(at: Option<&str>) -> String {
    at.map_or_else(|| "never".to_owned(), to_second)
}

pub fn now_seconds() -> u64 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH);
    since_epoch.unwrap_or_default().as_secs()
}

#[cfg(test)]
mod tests {
    use super::Time;

    #[test]
    fn a_time_is_rfc_3339_a_date_or_a_duration() {
        for (text, time) in [
            ("1970-01-01T09:00:01+09:00", Time::Absolute(1_000)),
            ("1970-01-02", Time::Absolute(86_400_000)),
            ("90s", Time::Relative(90)),
            ("15m", Time::Relative(900)),
            ("1.5h", Time::Relative(5_400)),
            ("2w", Time::Relative(1_209_600)),
        ] {
            assert_eq!(Time::parse(text), Ok(time));
        }
        for text in [
            "",
            "d",
            "30",
            "-1d",
            "1.5s",
            "1M",
            "2027-02-30",
            "2027-01-31T09:00",
            "１d",
        ] {
            assert!(
                Time::parse(text).unwrap_err().contains("expected"),
                "{text}"
            );
        }
        let error = Time::parse(&format!("{}w", u64::MAX)).unwrap_err();
        assert!(error.contains("100 years"));
    }
}
