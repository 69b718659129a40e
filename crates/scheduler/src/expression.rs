//! Schedule expressions and time zones, for schedules and for scheduled rules.
//!
//! Times are milliseconds since the epoch, and ticks are whole seconds. Expressions are stored as text, so whatever a
//! release accepts must stay valid.

use jiff::civil::DateTime;
use jiff::tz::{AmbiguousOffset, TimeZone};
use jiff::{SignedDuration, Timestamp};

use crate::cron::Cron;

/// Ticks that are later than this collapse into one, so that an outage does not end in a flood.
const CATCH_UP_MS: u64 = 15 * MINUTE_MS;

pub(crate) const MINUTE_MS: u64 = 60_000;

/// `at(…)`, `rate(…)` or `cron(…)`.
#[derive(Clone, Debug)]
pub struct Expression(Kind);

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
        let kind = match text.strip_suffix(')').and_then(|rest| rest.split_once('(')) {
            Some(("at", time)) if !is_rule => parse_time(time).map(Kind::At),
            Some(("rate", rate)) => parse_rate(rate, is_rule),
            Some(("cron", fields)) => Cron::parse(fields).map(Kind::Cron),
            _ => None,
        };
        kind.map(Self)
            .ok_or_else(|| InvalidExpression(text.to_owned()))
    }

    /// Whether it is an `at`.
    #[must_use]
    pub fn is_one_time(&self) -> bool {
        matches!(self.0, Kind::At(_))
    }

    pub(crate) fn is_rate(&self) -> bool {
        matches!(self.0, Kind::Rate { .. })
    }

    /// An origin with the same ticks as `origin_ms` that also has those before it, for clocks that were set back.
    #[must_use]
    pub fn earliest_origin(&self, origin_ms: u64) -> u64 {
        match self.0 {
            Kind::Rate { period_ms } => origin_ms % period_ms,
            Kind::At(_) | Kind::Cron(_) => 0,
        }
    }

    /// The first tick after `after_ms`. The first tick of a rate is the second of `origin_ms`.
    #[must_use]
    pub fn next_after(&self, after_ms: u64, origin_ms: u64, zone: &Zone) -> Option<u64> {
        let tick_ms = match &self.0 {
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
}

impl Zone {
    /// The zone of rules, and the default of schedules.
    pub const UTC: Self = Self(TimeZone::UTC);

    /// Finds a zone by a name such as `Europe/Stockholm`.
    pub fn parse(name: &str) -> Result<Self, InvalidZone> {
        let zone = TimeZone::get(name).ok().filter(|zone| !zone.is_unknown());
        zone.map(Self).ok_or_else(|| InvalidZone(name.to_owned()))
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

/// The time after which the next tick is sought once a tick has fired. It skips those that are over 15 minutes late.
#[must_use]
pub fn resume_after(fired_tick_ms: u64, now_ms: u64) -> u64 {
    fired_tick_ms.max(now_ms.saturating_sub(CATCH_UP_MS))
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
