//! The `ArchivePolicy` of a FIFO topic, and the `ReplayPolicy` of a subscription.
//!
//! The errors follow `Invalid parameter: `.

use chrono::{DateTime, NaiveDateTime};
use serde_json::{Map, Value};

pub use crate::envelope::timestamp;

/// The attribute of a topic.
pub const ARCHIVE_POLICY: &str = "ArchivePolicy";
/// The attribute of a subscription.
pub const REPLAY_POLICY: &str = "ReplayPolicy";

const DAYS_MAX: u32 = 365;
/// The longest policy, in bytes.
const TEXT_MAX: usize = 1_024;

/// How long an archive keeps messages, in seconds; `None` for a policy that deletes the archive.
pub fn retention_seconds(policy: &str) -> Result<Option<u32>, String> {
    const PERIOD: &str = "MessageRetentionPeriod";
    let members = members(ARCHIVE_POLICY, policy, &[PERIOD])?;
    let Some(value) = members.get(PERIOD) else {
        return Ok(None);
    };
    let days = match value {
        Value::String(text) => text.parse().ok(),
        other => other.as_u64().and_then(|it| u32::try_from(it).ok()),
    };
    match days {
        Some(days @ 1..=DAYS_MAX) => Ok(Some(days * 86_400)),
        _ => Err(format!(
            "{ARCHIVE_POLICY}: {PERIOD} must be a number of days from 1 to {DAYS_MAX}"
        )),
    }
}

/// The start of a replay's period and perhaps its end, in ms since the epoch; `None` for a policy that orders no replay.
pub fn replay_period(policy: &str) -> Result<Option<(u64, Option<u64>)>, String> {
    let members = members(
        REPLAY_POLICY,
        policy,
        &["PointType", "StartingPoint", "EndingPoint"],
    )?;
    if members.is_empty() {
        return Ok(None);
    }
    if members.get("PointType").and_then(Value::as_str) != Some("Timestamp") {
        return Err(format!("{REPLAY_POLICY}: PointType must be Timestamp"));
    }
    let point = |name: &str| {
        let time = members
            .get(name)
            .and_then(Value::as_str)
            .and_then(parse_time);
        time.ok_or_else(|| {
            format!("{REPLAY_POLICY}: {name} must be an ISO 8601 time such as 2026-01-31T12:00:00Z")
        })
    };
    let from_ms = point("StartingPoint")?;
    let until_ms = members
        .contains_key("EndingPoint")
        .then(|| point("EndingPoint"));
    match until_ms.transpose()? {
        Some(until_ms) if until_ms < from_ms => Err(format!(
            "{REPLAY_POLICY}: EndingPoint is before StartingPoint"
        )),
        until_ms => Ok(Some((from_ms, until_ms))),
    }
}

fn members(attribute: &str, policy: &str, known: &[&str]) -> Result<Map<String, Value>, String> {
    if policy.is_empty() {
        return Ok(Map::new());
    }
    let members = (policy.len() <= TEXT_MAX).then(|| serde_json::from_str(policy).ok());
    let members: Map<String, Value> = members
        .flatten()
        .ok_or_else(|| format!("{attribute}: failed to parse JSON."))?;
    match members.keys().all(|it| known.contains(&it.as_str())) {
        true => Ok(members),
        false => Err(format!(
            "{attribute}: its only members are {}",
            known.join(", ")
        )),
    }
}

/// A time without a zone is in UTC.
fn parse_time(text: &str) -> Option<u64> {
    let zoned = DateTime::parse_from_rfc3339(text).map(|it| it.to_utc());
    let time = zoned.or_else(|_| text.parse::<NaiveDateTime>().map(|it| it.and_utc()));
    Some(time.ok()?.timestamp_millis().max(0).unsigned_abs())
}
