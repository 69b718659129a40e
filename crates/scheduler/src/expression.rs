//! Schedule expressions and time zones, for schedules and for scheduled rules.
//!
//! Times are milliseconds since the epoch, and ticks are whole seconds. Expressions are stored as text, so whatever a
//! release accepts must stay valid.

use jiff::civil::DateTime;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone};
use jiff::{SignedDuration, Timestamp};

use crate::cron::Cron;
use crate::quartz;

pub(crate) const MINUTE_MS: u64 = 60_000;

/// So many clock changes are searched for an omitted tick: usually those of four years.
const CLOCK_CHANGES: usize = 8;

/// `at(…)`, `rate(…)` or `cron(…)`.
#[derive(Clone, Debug)]
pub struct Expression {
    kind: Kind,
    is_extended: bool,
}

#[derive(Clone, Debug)]
enum Kind {
    At(DateTime),
    Rate { period_ms: u64 },
    Cron(Cron),
}

/// A zone of the IANA database, which is part of the binary.
#[derive(Clone, Debug)]
pub struct Zone(TimeZone);

/// A text that is no schedule expression.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid schedule expression {0}")]
pub struct InvalidExpression(pub String);

/// A name that the time zone database does not have.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown time zone {0}")]
pub struct InvalidZone(pub String);

impl InvalidExpression {
    /// A service's error text, followed by the cause and the correction where they are known.
    #[must_use]
    pub fn after(&self, text: &str) -> String {
        match quartz::advice(&self.0) {
            Some(advice) => format!("{text} {advice}"),
            None => text.to_owned(),
        }
    }
}

impl Expression {
    /// Parses the expression of a schedule.
    pub fn parse(text: &str) -> Result<Self, InvalidExpression> {
        Self::parse_for(text, false)
    }

    /// Parses the expression of a rule: there is no `at`, and the unit of a rate is singular exactly for 1.
    pub fn parse_for_rule(text: &str) -> Result<Self, InvalidExpression> {
        Self::parse_for(text, true)
    }

    fn parse_for(text: &str, is_rule: bool) -> Result<Self, InvalidExpression> {
        let (function, argument) = text
            .strip_suffix(')')
            .and_then(|rest| rest.split_once('('))
            .unwrap_or_default();
        let parse = |argument: &str| match function {
            "at" if !is_rule => parse_time(argument).map(Kind::At),
            "rate" => parse_rate(argument, is_rule),
            "cron" => Cron::parse(argument).map(Kind::Cron),
            _ => None,
        };
        if let Some(kind) = parse(argument) {
            let is_extended = matches!(&kind, Kind::Cron(cron) if cron.counts_from_last_day());
            return Ok(Self { kind, is_extended });
        }
        let documented = match function {
            "at" => documented_time(argument),
            "rate" if !is_rule => Some(argument.to_ascii_lowercase()),
            "cron" => Some(quartz::documented_form(argument)),
            _ => None,
        };
        let kind = documented
            .as_deref()
            .and_then(parse)
            .ok_or_else(|| InvalidExpression(text.to_owned()))?;
        Ok(Self {
            kind,
            is_extended: true,
        })
    }

    /// Whether releases before 0.16.0 cannot read it.
    #[must_use]
    pub const fn is_extended(&self) -> bool {
        self.is_extended
    }

    /// Whether it is an `at`.
    #[must_use]
    pub fn is_one_time(&self) -> bool {
        matches!(self.kind, Kind::At(_))
    }

    /// Whether it is a `rate`.
    #[must_use]
    pub fn is_rate(&self) -> bool {
        matches!(self.kind, Kind::Rate { .. })
    }

    /// An origin with the same ticks as `origin_ms` that also has those before it, for clocks that were set back.
    #[must_use]
    pub fn earliest_origin(&self, origin_ms: u64) -> u64 {
        match self.kind {
            Kind::Rate { period_ms } => origin_ms % period_ms,
            Kind::At(_) | Kind::Cron(_) => 0,
        }
    }

    /// The first tick after `after_ms`. The first tick of a rate is the second of `origin_ms`.
    #[must_use]
    pub fn next_after(&self, after_ms: u64, origin_ms: u64, zone: &Zone) -> Option<u64> {
        let tick_ms = match &self.kind {
            Kind::At(time) => {
                // This takes the first of two occurrences, and moves a time in a gap later by the gap's length.
                let instant = zone.0.to_timestamp(*time).ok()?;
                instant.as_millisecond().max(1_000) as u64
            }
            Kind::Rate { period_ms } => {
                let first_ms = whole_second(origin_ms);
                let elapsed = after_ms.checked_sub(first_ms);
                let periods = elapsed.map_or(0, |elapsed_ms| elapsed_ms / period_ms + 1);
                first_ms.checked_add(periods.checked_mul(*period_ms)?)?
            }
            Kind::Cron(cron) => zone
                .next_match(cron, timestamp(after_ms)?)?
                .as_millisecond() as u64,
        };
        (tick_ms > after_ms && timestamp(tick_ms).is_some()).then_some(tick_ms)
    }

    /// The first local time of a `cron` that a clock change in this period omits, unless a tick takes its place, as an
    /// hourly one does.
    pub(crate) fn first_omitted(&self, after_ms: u64, end_ms: u64, zone: &Zone) -> Option<String> {
        let Kind::Cron(cron) = &self.kind else {
            return None;
        };
        let second = SignedDuration::from_secs(1);
        let first_from = |time: DateTime| cron.next_after(time.saturating_sub(second));
        let end = timestamp(end_ms).unwrap_or(Timestamp::MAX);
        zone.0
            .following(timestamp(after_ms)?)
            .take(CLOCK_CHANGES)
            .map(|change| change.timestamp())
            .take_while(|change| *change < end)
            .find_map(|change| {
                let gap_start = zone
                    .0
                    .to_offset(change.checked_sub(second).ok()?)
                    .to_datetime(change);
                let gap_end = zone.0.to_datetime(change);
                let omitted = first_from(gap_start).filter(|time| *time < gap_end)?;
                let moved = omitted.saturating_add(gap_end.duration_since(gap_start));
                (first_from(moved) != Some(moved)).then(|| omitted.to_string())
            })
    }
}

impl Zone {
    /// The zone of rules, and the default of schedules.
    pub const UTC: Self = Self(TimeZone::UTC);

    /// Finds a zone by a name such as `Europe/Stockholm`, or by an offset such as `+01:00` or `UTC-5`.
    pub fn parse(name: &str) -> Result<Self, InvalidZone> {
        let zone = TimeZone::get(name).ok().filter(|zone| !zone.is_unknown());
        let zone = zone.or_else(|| parse_offset(name).map(TimeZone::fixed));
        zone.map(Self).ok_or_else(|| InvalidZone(name.to_owned()))
    }

    /// Whether releases before 0.16.0 cannot read this name.
    #[must_use]
    pub fn is_extended(name: &str) -> bool {
        TimeZone::get(name).is_err()
    }

    /// A time in RFC 3339, with the offset that this zone has then.
    #[must_use]
    pub fn format(&self, time_ms: u64) -> String {
        let instant = timestamp(time_ms).unwrap_or(Timestamp::MAX);
        format!(
            "{:.0}",
            instant.display_with_offset(self.0.to_offset(instant))
        )
    }

    /// Skips local times that do not exist, and takes the first of two occurrences.
    fn next_match(&self, cron: &Cron, after: Timestamp) -> Option<Timestamp> {
        let mut local = self.0.to_datetime(after);
        loop {
            local = cron.next_after(local)?;
            match self.0.to_ambiguous_timestamp(local).offset() {
                AmbiguousOffset::Unambiguous { offset }
                | AmbiguousOffset::Fold { before: offset, .. } => {
                    let instant = offset.to_timestamp(local).ok()?;
                    if instant > after {
                        return Some(instant);
                    }
                }
                // The whole gap is skipped at once, because an expression may match each of its minutes in every year.
                AmbiguousOffset::Gap { after: offset, .. } => {
                    let change = self.0.following(offset.to_timestamp(local).ok()?).next()?;
                    let gap_end = offset.to_datetime(change.timestamp());
                    local = local.max(gap_end.saturating_sub(SignedDuration::from_secs(1)));
                }
            }
        }
    }
}

/// A time in the form `2026-01-02T03:04:05Z`.
#[must_use]
pub fn utc_text(time_ms: u64) -> String {
    format!("{:.0}", timestamp(time_ms).unwrap_or(Timestamp::MAX))
}

pub(crate) fn whole_second(time_ms: u64) -> u64 {
    time_ms - time_ms % 1_000
}

fn timestamp(time_ms: u64) -> Option<Timestamp> {
    Timestamp::from_millisecond(time_ms.try_into().ok()?).ok()
}

/// The library also reads offsets, fractions and leap seconds, so the text must be what it would write itself.
fn parse_time(text: &str) -> Option<DateTime> {
    let time: DateTime = text.parse().ok()?;
    (time.year() >= 0 && format!("{time:.0}") == text).then_some(time)
}

/// A local time as Java reads it, with optional seconds and a fraction. That is rounded up, because no tick is early.
fn documented_time(text: &str) -> Option<String> {
    let text = text.to_ascii_uppercase();
    let Some((whole, fraction)) = text.split_once('.') else {
        return Some(if text.matches(':').count() == 1 {
            text + ":00"
        } else {
            text
        });
    };
    let is_valid = fraction.len() <= 9 && fraction.bytes().all(|byte| byte.is_ascii_digit());
    let rounding = SignedDuration::from_secs(fraction.bytes().any(|digit| digit != b'0').into());
    let time = parse_time(whole)
        .filter(|_| is_valid)?
        .checked_add(rounding)
        .ok()?;
    Some(format!("{time:.0}"))
}

/// The zones of Java that the database lacks: `Z`, `UT`, and offsets of up to 18 hours with an optional prefix.
fn parse_offset(name: &str) -> Option<Offset> {
    if matches!(name, "Z" | "UT") {
        return Some(Offset::UTC);
    }
    let signed = ["UTC", "GMT", "UT"]
        .iter()
        .find_map(|prefix| name.strip_prefix(prefix))
        .unwrap_or(name);
    let (sign, text) = signed.split_at_checked(1)?;
    let parts: Vec<&[u8]> = match text.contains(':') {
        true => text.split(':').map(str::as_bytes).collect(),
        false => text.as_bytes().chunks(2).collect(),
    };
    let is_well_formed = (1..=3).contains(&parts.len())
        && parts.iter().all(|part| {
            (part.len() == 2 || text.len() == 1)
                && !part.is_empty()
                && part.iter().all(u8::is_ascii_digit)
        });
    let mut seconds = 0;
    for (part, unit) in parts.into_iter().zip([3_600, 60, 1]) {
        seconds += unit
            * str::from_utf8(part)
                .ok()?
                .parse::<i32>()
                .ok()
                .filter(|value| is_well_formed && *value < 60)?;
    }
    match sign {
        _ if !is_well_formed || seconds > 18 * 3_600 => None,
        "+" => Offset::from_seconds(seconds).ok(),
        "-" => Offset::from_seconds(-seconds).ok(),
        _ => None,
    }
}

fn parse_rate(text: &str, checks_plural: bool) -> Option<Kind> {
    let (digits, unit) = text.split_once(' ')?;
    let count: u32 = digits.parse().ok().filter(|_| !digits.starts_with('+'))?;
    let unit_minutes = match unit.strip_suffix('s').unwrap_or(unit) {
        "minute" => 1,
        "hour" => 60,
        "day" => 24 * 60,
        _ => return None,
    };
    let is_grammatical = unit.ends_with('s') == (count != 1);
    let period_ms = u64::from(count) * unit_minutes * MINUTE_MS;
    (count > 0 && (is_grammatical || !checks_plural)).then_some(Kind::Rate { period_ms })
}
