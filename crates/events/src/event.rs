//! An event, and the JSON that patterns match and targets receive.

use chrono::{DateTime, SecondsFormat};

use crate::json::to_json;

/// The longest value that policies match, in bytes, because the time of a wildcard match grows with it.
const CONDITION_VALUE_MAX: usize = 512;

/// The part of an event that its sender chooses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// Who sent it.
    pub source: String,
    /// Its kind.
    pub detail_type: String,
    /// Its content, as compact JSON.
    pub detail: String,
    /// What it concerns.
    pub resources: Vec<String>,
    /// When it happened, in seconds since the epoch; `None` for the time of its arrival.
    pub time_seconds: Option<i64>,
}

impl Event {
    /// The event of a scheduled rule's tick.
    #[must_use]
    pub fn scheduled(rule_arn: &str, tick_ms: u64) -> Self {
        Self {
            source: "aws.events".to_owned(),
            detail_type: "Scheduled Event".to_owned(),
            detail: "{}".to_owned(),
            resources: vec![rule_arn.to_owned()],
            time_seconds: Some((tick_ms / 1000).cast_signed()),
        }
    }

    /// The whole event as compact JSON, with its members in AWS's order.
    #[must_use]
    pub fn to_json(&self, id: &str, account: &str, region: &str, now_ms: u64) -> String {
        format!(
            r#"{{"version":"0","id":"{id}","detail-type":{},"source":{},"account":"{account}","time":"{}","region":{},"resources":{},"detail":{}}}"#,
            to_json(&self.detail_type),
            to_json(&self.source),
            time_text(self.time_seconds.unwrap_or((now_ms / 1000).cast_signed())),
            to_json(region),
            to_json(&self.resources),
            self.detail,
        )
    }
}

/// The condition keys of policies for an event. An overlong value is omitted, so a condition on it never allows.
#[must_use]
pub fn condition_keys<'a>(source: &'a str, detail_type: &'a str) -> Vec<(&'a str, &'a str)> {
    let mut keys = vec![
        ("events:source", source),
        ("events:detail-type", detail_type),
    ];
    keys.retain(|(_, value)| value.len() <= CONDITION_VALUE_MAX);
    keys
}

/// Seconds since the epoch as `2026-01-02T03:04:05Z`.
fn time_text(seconds: i64) -> String {
    let time = DateTime::from_timestamp(seconds, 0).unwrap_or_default();
    time.to_rfc3339_opts(SecondsFormat::Secs, true)
}
