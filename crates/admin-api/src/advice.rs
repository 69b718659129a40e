//! Advice about a queue whose settings or consumers risk duplicate work or unnoticed loss. Each is one sentence.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A single late delete may be a client's retry.
const LATE_DELETES_MIN: u64 = 2;

/// How long a message waits before missing consumers deserve advice.
const BACKLOG_AGE_MIN_MS: u64 = 60_000;

/// Advice about one queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "PascalCase")]
pub struct Advice {
    /// The queue's name.
    pub queue: String,
    /// Its kind: one of this type's constants, or a later release's.
    pub code: String,
    /// A sentence without a full stop.
    pub text: String,
}

/// The settings of a queue with a redrive policy.
#[derive(Clone, Copy, Debug)]
pub struct RedriveSettings<'a> {
    /// Its `maxReceiveCount`.
    pub max_receive_count: u32,
    /// Its retention period.
    pub retention_ms: u64,
    /// The name of its dead-letter queue.
    pub target: &'a str,
    /// That queue's retention period, if it is known.
    pub target_retention_ms: Option<u64>,
}

/// Deletes that came after the visibility timeout.
#[derive(Clone, Copy, Debug)]
pub struct LateDeletes {
    /// How many were late.
    pub late: u64,
    /// How many had that timeout.
    pub all: u64,
    /// The timeout of the latest.
    pub timeout_ms: u64,
    /// The 99th percentile of the time from receive to delete.
    pub p99_ms: u64,
    /// Whether the timeout is the queue's, and not one that the receive requested.
    pub is_queue_timeout: bool,
}

impl Advice {
    /// Messages often outlast their visibility timeout.
    pub const SHORT_TIMEOUT: &str = "ShortVisibilityTimeout";
    /// Messages wait, and nobody receives.
    pub const NO_CONSUMERS: &str = "NoConsumers";
    /// The dead-letter queue keeps messages for less time than its source.
    pub const SHORT_RETENTION: &str = "ShortDeadLetterRetention";
    /// `maxReceiveCount` is 1.
    pub const NO_RETRY: &str = "NoRetry";
    /// A restriction in the stored policy can match nothing.
    pub const POLICY_MISTAKE: &str = "PolicyMistake";

    /// For a stored policy that would be rejected as a new one, with the reason.
    #[must_use]
    pub fn on_policy_mistake(queue: &str, reason: &str) -> Self {
        let text = format!("a restriction in its Policy has no effect, so correct it: {reason}");
        Self::new(queue, Self::POLICY_MISTAKE, text)
    }

    /// What follows from a redrive policy alone.
    pub fn on_redrive(queue: &str, settings: RedriveSettings<'_>) -> impl Iterator<Item = Self> {
        let shorter = settings
            .target_retention_ms
            .filter(|target_ms| *target_ms < settings.retention_ms);
        let retention = shorter.map(|target_ms| {
            let text = format!(
                "its dead-letter queue {} keeps messages for {}, less than its own {}, so dead letters can expire unseen: raise that queue's MessageRetentionPeriod",
                settings.target, duration(target_ms), duration(settings.retention_ms)
            );
            Self::new(queue, Self::SHORT_RETENTION, text)
        });
        let retry = (settings.max_receive_count == 1).then(|| {
            let text = "maxReceiveCount is 1, so one lost response or restarted consumer makes a dead letter: allow at least 3 receives";
            Self::new(queue, Self::NO_RETRY, text.to_owned())
        });
        retention.into_iter().chain(retry)
    }

    /// `None` unless over a hundredth of the deletes are late.
    pub fn on_late_deletes(queue: &str, deletes: LateDeletes) -> Option<Self> {
        let percent = (deletes.late * 100).checked_div(deletes.all)?;
        (deletes.late >= LATE_DELETES_MIN && deletes.late * 100 > deletes.all).then(|| {
let setting = match deletes.is_queue_timeout { true => "VisibilityTimeout", false => "the timeout that consumers request" };
            let text = format!(
                "{percent} % of messages take longer than the {} timeout; p99 is {}, so they can run twice: raise {setting}, or extend it while working",
                duration(deletes.timeout_ms), duration(deletes.p99_ms)
            );
            Self::new(queue, Self::SHORT_TIMEOUT, text)
        })
    }

    /// For a queue from which nobody receives; `None` if no message is visible, or the oldest was sent within a minute.
    pub fn on_unconsumed(queue: &str, visible: u64, oldest_ms: u64) -> Option<Self> {
        (visible > 0 && oldest_ms >= BACKLOG_AGE_MIN_MS).then(|| {
            let text = format!(
                "its backlog of {visible}, which began {} ago, has no consumer: start one, or check its queue URL and permissions",
                duration(oldest_ms)
            );
            Self::new(queue, Self::NO_CONSUMERS, text)
        })
    }

    fn new(queue: &str, code: &str, text: String) -> Self {
        Self {
            queue: queue.to_owned(),
            code: code.to_owned(),
            text,
        }
    }
}

/// A duration with at most one decimal place, in the largest unit of which it has two.
pub fn duration(ms: u64) -> String {
    let units = [(86_400_000, "days"), (3_600_000, "h"), (60_000, "min")];
    let unit = units.into_iter().find(|(length, _)| ms >= 2 * length);
    let (length, name) = unit.unwrap_or(if ms < 1_000 { (1, "ms") } else { (1_000, "s") });
    format!(
        "{} {name}",
        (ms as f64 * 10.0 / length as f64).round() / 10.0
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn several_late_deletes_above_a_hundredth_deserve_advice() {
        let advice = |late, all| {
            Advice::on_late_deletes(
                "jobs",
                LateDeletes {
                    late,
                    all,
                    timeout_ms: 30_000,
                    p99_ms: 74_000,
                    is_queue_timeout: true,
                },
            )
        };
        assert_eq!(
            [advice(0, 0), advice(1, 1), advice(2, 200)],
            [None, None, None]
        );
        let text = advice(9, 100).unwrap().text;
        assert!(
            text.starts_with("9 % of messages take longer than the 30 s timeout; p99 is 74 s"),
            "{text}"
        );
    }

    #[test]
    fn equal_retentions_and_two_receives_need_no_advice() {
        let codes = |max_receive_count, target_retention_ms| {
            let settings = RedriveSettings {
                max_receive_count,
                retention_ms: 120_000,
                target: "failed",
                target_retention_ms,
            };
            Advice::on_redrive("jobs", settings)
                .map(|advice| advice.code)
                .collect::<Vec<_>>()
        };
        assert!(codes(2, Some(120_000)).is_empty() && codes(2, None).is_empty());
        assert_eq!(
            codes(1, Some(60_000)),
            [Advice::SHORT_RETENTION, Advice::NO_RETRY]
        );
    }

    #[test]
    fn a_new_or_empty_backlog_needs_no_consumer_yet() {
        let is_advised =
            |visible, oldest_ms| Advice::on_unconsumed("jobs", visible, oldest_ms).is_some();
        assert!(is_advised(1, 60_000) && !is_advised(1, 59_999) && !is_advised(0, 60_000));
    }

    #[test]
    fn a_duration_has_a_readable_unit() {
        assert_eq!(
            [12, 1_540, 119_000, 900_000, 345_600_000].map(duration),
            ["12 ms", "1.5 s", "119 s", "15 min", "4 days"]
        );
    }
}
