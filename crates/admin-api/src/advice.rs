//! Advice about a queue whose settings or consumers risk duplicate work or unnoticed loss. Each is one sentence.
//!
//! A kind of advice is a code and a constructor here, and a rule in `crates/gateway/src/operator/advice.rs`. Clients show
//! any kind without knowing it.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The warning of a list in which an [`Assessment`] is not complete.
pub const INCOMPLETE: &str = "a node is unavailable, so advice may be missing";

/// From this share of its limit, a queue is nearly full. The alert `HikyakuQueueFull` has the same threshold.
const NEARLY_FULL_PERCENT: u64 = 80;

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
    /// A few words for a list; empty from an older release.
    #[serde(default)]
    #[schema(required)]
    pub summary: String,
    /// False for a setting that is risky, but may be intended.
    #[serde(default = "is_problem_by_default")]
    #[schema(required)]
    pub is_problem: bool,
}

/// An older release does not tell problems from other advice.
fn is_problem_by_default() -> bool {
    true
}

/// All advice about one queue.
#[derive(Clone, Debug)]
pub struct Assessment {
    /// Problems come first.
    pub advice: Vec<Advice>,
    /// Whether every storage member responded. Otherwise advice may be missing.
    pub complete: bool,
}

/// What recently became of the messages of a queue with a redrive policy.
#[derive(Clone, Copy, Debug)]
pub struct DeadLettering<'a> {
    /// How many moved to the dead-letter queue.
    pub dead_lettered: u64,
    /// How many were deleted.
    pub deleted: u64,
    /// The name of the dead-letter queue.
    pub target: &'a str,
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
    /// Messages have recently moved to the dead-letter queue.
    pub const DEAD_LETTERING: &str = "DeadLettering";
    /// The queue holds dead letters that have recently arrived.
    pub const NEW_DEAD_LETTERS: &str = "NewDeadLetters";
    /// The queue has reached, or nearly reached, its limit on messages or bytes.
    pub const FULL: &str = "QueueFull";

    /// For a stored policy that would be rejected as a new one, with the reason.
    #[must_use]
    pub fn on_policy_mistake(queue: &str, reason: &str) -> Self {
        let text = format!("a restriction in its Policy has no effect, so correct it: {reason}");
        Self::problem(queue, Self::POLICY_MISTAKE, "policy mistake", text)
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
            Self::risk(queue, Self::SHORT_RETENTION, "short dead-letter retention", text)
        });
        let retry = (settings.max_receive_count == 1).then(|| {
            let text = "maxReceiveCount is 1, so one lost response or restarted consumer makes a dead letter: allow at least 3 receives";
            Self::risk(queue, Self::NO_RETRY, "no retries", text.to_owned())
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
            Self::problem(queue, Self::SHORT_TIMEOUT, &format!("{percent} % deleted late"), text)
        })
    }

    /// For a queue from which nobody receives; `None` if no message is visible, or the oldest was sent within a minute.
    pub fn on_unconsumed(queue: &str, visible: u64, oldest_ms: u64) -> Option<Self> {
        (visible > 0 && oldest_ms >= BACKLOG_AGE_MIN_MS).then(|| {
            let text = format!(
                "its backlog of {visible}, which began {} ago, has no consumer: start one, or check its queue URL and permissions",
                duration(oldest_ms)
            );
            Self::problem(queue, Self::NO_CONSUMERS, "no consumer", text)
        })
    }

    /// `None` if no message has moved to the dead-letter queue.
    pub fn on_dead_lettering(queue: &str, messages: DeadLettering<'_>) -> Option<Self> {
        let DeadLettering {
            dead_lettered,
            deleted,
            target,
        } = messages;
        if dead_lettered == 0 {
            return None;
        }
        let finished = dead_lettered + deleted;
        let summary = match dead_lettered * 100 / finished {
            0 => "under 1 % dead-lettered".to_owned(),
            percent => format!("{percent} % dead-lettered"),
        };
        let text = format!(
            "{dead_lettered} of {finished} recent messages moved to its dead-letter queue {target}: find out why its consumers do not delete them"
        );
        Some(Self::problem(queue, Self::DEAD_LETTERING, &summary, text))
    }

    /// For a queue that holds `count` recent dead letters; `None` if that is 0.
    pub fn on_new_dead_letters(queue: &str, count: u64) -> Option<Self> {
        let summary = match count {
            0 => return None,
            1 => "1 new dead letter".to_owned(),
            _ => format!("{count} new dead letters"),
        };
        let text = format!(
            "it holds {summary}: inspect the messages, fix the cause, and then redrive or delete them"
        );
        Some(Self::problem(queue, Self::NEW_DEAD_LETTERS, &summary, text))
    }

    /// For a queue that uses `percent` of its limit; `None` if it has enough room.
    pub fn on_limit_use(queue: &str, percent: u64) -> Option<Self> {
        let consequence = match percent {
            ..NEARLY_FULL_PERCENT => return None,
            NEARLY_FULL_PERCENT..100 => "will reject sends when it is full",
            100.. => "rejects sends",
        };
        let text = format!(
            "it uses {percent} % of its limit, and {consequence}: check its producers and consumers, or raise Hikyaku.MaxMessages or Hikyaku.MaxBytes"
        );
        let summary = format!("{percent} % full");
        Some(Self::problem(queue, Self::FULL, &summary, text))
    }

    /// Advice that needs action. The console's header counts the queues that have any.
    fn problem(queue: &str, code: &str, summary: &str, text: String) -> Self {
        Self {
            queue: queue.to_owned(),
            code: code.to_owned(),
            text,
            summary: summary.to_owned(),
            is_problem: true,
        }
    }

    /// Advice about a setting that may be intended. As a problem it would never end, and so would hide others.
    fn risk(queue: &str, code: &str, summary: &str, text: String) -> Self {
        Self {
            is_problem: false,
            ..Self::problem(queue, code, summary, text)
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
    fn any_dead_letter_deserves_advice_with_its_share() {
        let summary = |dead_lettered, deleted| {
            let messages = DeadLettering {
                dead_lettered,
                deleted,
                target: "failed",
            };
            Advice::on_dead_lettering("jobs", messages).map(|advice| advice.summary)
        };
        assert_eq!(summary(0, 0), None);
        assert_eq!(summary(1, 3).unwrap(), "25 % dead-lettered");
        assert_eq!(summary(1, 100).unwrap(), "under 1 % dead-lettered");
    }

    #[test]
    fn a_duration_has_a_readable_unit() {
        assert_eq!(
            [12, 1_540, 119_000, 900_000, 345_600_000].map(duration),
            ["12 ms", "1.5 s", "119 s", "15 min", "4 days"]
        );
    }
}
