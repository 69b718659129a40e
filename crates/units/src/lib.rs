//! Durations and sizes with units, for flags and configuration keys.
//!
//! A parser returns the unit in its name, which is also that of a bare number. Nothing is rounded.

use std::num::{IntErrorKind, ParseIntError};
use std::ops::RangeInclusive;
use std::time::Duration;

/// Largest first. `humantime` has more, but would read `5M` as five months.
const TIME_UNITS: [&str; 6] = ["w", "d", "h", "m", "s", "ms"];

/// The largest number before a unit of time. `humantime` can panic if the sum reaches 2^64 seconds.
const TIME_COUNT_MAX: f64 = 1e13;

/// Why a value is rejected. The caller names the value and its flag.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnitError {
    /// The text is not a duration.
    #[error("expected a duration such as 90s or 1h30m, with the units w, d, h, m, s and ms")]
    InvalidDuration,
    /// The text is not a size.
    #[error(
        "expected an integer, optionally with a binary unit (KiB, MiB, GiB, TiB) or a decimal unit (KB, MB, GB, TB)"
    )]
    InvalidSize,
    /// The duration is not a multiple of the named unit.
    #[error("expected a whole number of {0}")]
    Fraction(&'static str),
    /// The value overflows its type.
    #[error("the value is too large")]
    TooLarge,
    /// `humantime` cannot compute the fraction exactly.
    #[error("too many decimal places; use a smaller unit")]
    TooPrecise,
    /// The value is outside these inclusive bounds.
    #[error("the value must be between {0} and {1}")]
    OutOfRange(u64, u64),
}

/// Parses a duration in which every number has a unit: `500ms`, `2.5s`, `1h30m`.
pub fn duration(text: &str) -> Result<Duration, UnitError> {
    let text = text.strip_prefix('+').unwrap_or(text);
    let mut smaller_units = TIME_UNITS.into_iter();
    let has_descending_units = text
        .split(|character| matches!(character, '0'..='9' | '.'))
        .all(|unit| unit.is_empty() || smaller_units.any(|known| known == unit));
    if !has_descending_units || !text.ends_with(char::is_alphabetic) {
        return Err(UnitError::InvalidDuration);
    }
    let mut counts = text.split(char::is_alphabetic).flat_map(str::parse::<f64>);
    if counts.any(|count| count > TIME_COUNT_MAX) {
        return Err(UnitError::TooLarge);
    }
    humantime::parse_duration(text).map_err(|error| match error {
        humantime::DurationError::NumberOverflow => UnitError::TooPrecise,
        _ => UnitError::InvalidDuration,
    })
}

/// Parses a number of seconds or a [`duration`].
pub fn seconds<T: TryFrom<u64>>(text: &str) -> Result<T, UnitError> {
    narrow(time_in(text, Duration::from_secs(1), "seconds")?)
}

/// Parses a number of milliseconds or a [`duration`].
pub fn milliseconds(text: &str) -> Result<u64, UnitError> {
    narrow(time_in(text, Duration::from_millis(1), "milliseconds")?)
}

/// Parses a number of bytes or a size such as `64MiB`.
pub fn bytes<T: TryFrom<u64>>(text: &str) -> Result<T, UnitError> {
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let unit = &text[digits.len()..];
    // As other servers and Docker read them: a single letter is binary too.
    let bytes_of_unit: u64 = match unit.to_ascii_lowercase().as_str() {
        "" | "b" => 1,
        "k" | "ki" | "kib" => 1 << 10,
        "m" | "mi" | "mib" => 1 << 20,
        "g" | "gi" | "gib" => 1 << 30,
        "t" | "ti" | "tib" => 1 << 40,
        "kb" => 1_000,
        "mb" => 1_000_000,
        "gb" => 1_000_000_000,
        "tb" => 1_000_000_000_000,
        _ => return Err(UnitError::InvalidSize),
    };
    let count = integer(digits.trim_end())?.ok_or(UnitError::InvalidSize)?;
    narrow(u128::from(count) * u128::from(bytes_of_unit))
}

/// Restricts a parser to a range, which is in the parser's unit.
pub fn within(
    parse: fn(&str) -> Result<u64, UnitError>,
    range: RangeInclusive<u64>,
) -> impl Fn(&str) -> Result<u64, UnitError> + Clone {
    move |text| match parse(text)? {
        value if range.contains(&value) => Ok(value),
        _ => Err(UnitError::OutOfRange(*range.start(), *range.end())),
    }
}

fn time_in(text: &str, unit: Duration, unit_name: &'static str) -> Result<u128, UnitError> {
    if let Some(count) = integer(text)? {
        return Ok(count.into());
    }
    let nanos = duration(text)?.as_nanos();
    if !nanos.is_multiple_of(unit.as_nanos()) {
        return Err(UnitError::Fraction(unit_name));
    }
    Ok(nanos / unit.as_nanos())
}

/// `None` if the text is not an unsigned integer.
fn integer(text: &str) -> Result<Option<u64>, UnitError> {
    match text.parse().as_ref().map_err(ParseIntError::kind) {
        Err(IntErrorKind::PosOverflow) => Err(UnitError::TooLarge),
        parsed => Ok(parsed.ok().copied()),
    }
}

fn narrow<T: TryFrom<u64>>(value: u128) -> Result<T, UnitError> {
    let value = u64::try_from(value).map_err(|_| UnitError::TooLarge)?;
    T::try_from(value).map_err(|_| UnitError::TooLarge)
}

#[cfg(test)]
mod tests {
    use super::UnitError::{Fraction, InvalidDuration, OutOfRange, TooLarge, TooPrecise};
    use super::{bytes, duration, milliseconds, seconds, within};
    use proptest::prelude::*;

    #[test]
    fn a_duration_is_exact_or_rejected() {
        for (text, expected) in [
            ("+90s", Ok(90)),
            ("1.5h", Ok(5_400)),
            ("2000ms", Ok(2)),
            ("500ms", Err(Fraction("seconds"))),
            ("1.0000000001s", Err(TooPrecise)),
            ("4294967296", Err(TooLarge)),
            ("18446744073709551616", Err(TooLarge)),
            ("18446744073709551615s1000ms", Err(TooLarge)),
        ] {
            assert_eq!(seconds::<u32>(text), expected, "{text}");
        }
        for text in ["", "s", "-1", "-1s", "NaN", "1.5", "5M", "1 5s", "1m30"] {
            assert_eq!(seconds::<u32>(text), Err(InvalidDuration), "{text}");
        }
        assert_eq!(within(seconds, 1..=60)("1m"), Ok(60));
        assert_eq!(within(seconds, 1..=60)("61s"), Err(OutOfRange(1, 60)));
    }

    proptest! {
        #[test]
        fn a_bare_number_keeps_its_value(number: u64) {
            for parse in [seconds::<u64>, milliseconds, bytes::<u64>] {
                prop_assert_eq!(parse(&number.to_string()), Ok(number));
            }
        }

        #[test]
        fn the_terms_of_a_duration_add_up(counts: [u32; 6]) {
            let [w, d, h, m, s, ms] = counts.map(u64::from);
            let total = ((((w * 7 + d) * 24 + h) * 60 + m) * 60 + s) * 1_000 + ms;
            prop_assert_eq!(milliseconds(&format!("{w}w{d}d{h}h{m}m{s}s{ms}ms")), Ok(total));
        }

        #[test]
        fn a_size_is_exact_or_too_large(number: u64, shift in 0..64_u32) {
            let count = number >> shift;
            for (unit, factor) in [("B", 1), ("k", 1 << 10), ("MB", 1_000_000), (" TiB", 1 << 40)] {
                prop_assert_eq!(bytes(&format!("{count}{unit}")), count.checked_mul(factor).ok_or(TooLarge));
            }
        }

        #[test]
        fn arbitrary_text_is_never_rounded(text in r".*|[-+]?([0-9]{1,21}(\.[0-9]{0,4})?([wdhmsM ]|ms|KiB)){1,2}") {
            if let (Ok(count), Ok(exact)) = (seconds::<u128>(&text), duration(&text)) {
                prop_assert_eq!(count * 1_000_000_000, exact.as_nanos());
            }
            prop_assert!(bytes::<u64>(&text).is_err() || !text.contains(['-', '.']));
        }
    }
}
