//! Moments as policies write them.

use crate::timestamp::Timestamp;

const MINUTE_MS: i64 = 60_000;

/// Milliseconds since the epoch of a moment that is written as seconds since then, or in a form of ISO
/// 8601: a month, a day, or a time of a day to the minute, the second or a part of it, in UTC unless it
/// names an offset.
pub(super) fn parse(value: &str) -> Option<i64> {
    if value.bytes().all(|byte| byte.is_ascii_digit()) {
        return value.parse::<i64>().ok()?.checked_mul(1_000);
    }
    let (day, time) = value.split_once('T').unwrap_or((value, "00:00Z"));
    let (time, offset_ms) = split_offset(time)?;
    let (time, fraction_ms) = match time.split_once('.') {
        Some((time, fraction)) => (time, fraction_ms(fraction)?),
        None => (time, 0),
    };
    let day = match fields(day, '-', &[4, 2, 2])? {
        month if month.len() == 6 => format!("{month}01"),
        day if day.len() == 8 => day,
        _ => return None,
    };
    let time = match fields(time, ':', &[2, 2, 2])? {
        minute if minute.len() == 4 && fraction_ms == 0 => format!("{minute}00"),
        second if second.len() == 6 => second,
        _ => return None,
    };
    let second = Timestamp::parse(&format!("{day}T{time}Z"))?;
    let second_ms = i64::try_from(second.ms()).ok()?;
    Some(second_ms + fraction_ms - offset_ms)
}

/// Whether the first release could read this moment too: seconds, a day, or a second of UTC.
pub(super) fn is_first(value: &str) -> bool {
    let form: String = value
        .chars()
        .map(|c| if c.is_ascii_digit() { '0' } else { c })
        .collect();
    ["0000-00-00", "0000-00-00T00:00:00Z"].contains(&&*form) || !form.contains(|c| c != '0')
}

/// Fields of these lengths, or the first of them, without what stands between them.
fn fields(text: &str, between: char, lengths: &[usize]) -> Option<String> {
    let fields: Vec<&str> = text.split(between).collect();
    let fit = fields.len() <= lengths.len()
        && fields.iter().zip(lengths).all(|(field, length)| {
            field.len() == *length && field.bytes().all(|byte| byte.is_ascii_digit())
        });
    fit.then(|| fields.concat())
}

/// A time, and how far its zone is ahead of UTC.
fn split_offset(time: &str) -> Option<(&str, i64)> {
    if let Some(utc) = time.strip_suffix('Z') {
        return Some((utc, 0));
    }
    let Some(sign) = time.find(['+', '-']) else {
        return Some((time, 0));
    };
    let (time, offset) = time.split_at(sign);
    let digits = fields(&offset[1..], ':', &[2, 2]).filter(|digits| digits.len() == 4)?;
    let (hours, minutes) = digits.split_at(2);
    let minutes = hours.parse::<i64>().ok()? * 60 + minutes.parse::<i64>().ok()?;
    let ahead = if offset.starts_with('-') { -1 } else { 1 };
    Some((time, ahead * minutes * MINUTE_MS))
}

fn fraction_ms(digits: &str) -> Option<i64> {
    let all = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    let three: String = digits.chars().chain("000".chars()).take(3).collect();
    three.parse().ok().filter(|_| all)
}

#[cfg(test)]
mod tests {
    use super::parse;

    /// 2026-01-01T00:00:00Z.
    const NEW_YEAR_MS: i64 = 1_767_225_600_000;

    #[test]
    fn moments_have_several_forms() {
        for (text, after_ms) in [
            ("1767225600", 0),
            ("2026-01", 0),
            ("2026-01-01", 0),
            ("2026-01-01T00:00Z", 0),
            ("2026-01-01T00:00:00Z", 0),
            ("2026-01-01T00:00:00", 0),
            ("2026-01-01T00:00:01.5Z", 1_500),
            ("2026-01-01T00:00:00.123456Z", 123),
            ("2026-01-01T02:00+02:00", 0),
            ("2025-12-31T22:30:00-01:30", 0),
        ] {
            assert_eq!(parse(text), Some(NEW_YEAR_MS + after_ms), "{text}");
        }
    }

    #[test]
    fn the_rest_is_no_moment() {
        for text in [
            "",
            "tomorrow",
            "2026-1-1",
            "2026-02-30",
            "2026-01-01T",
            "2026-01-01T00Z",
            "2026-01-01T25:00Z",
            "2026-01-01T00:00.5Z",
            "2026-01-01T00:00:00.Z",
            "2026-01-01T00:00:00+2",
            "2026-01-01 00:00:00Z",
            "2026-01-01T00:00:00ZZ",
            "99999999999999999999",
            "-5",
        ] {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
