//! Counts and durations of API requests, by action and error code.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use hikyaku_prometheus::write_family;
use hikyaku_tasks::Mutex;

use crate::action_label::ActionLabel;

/// The label `action` for requests without a valid action.
pub(crate) const UNKNOWN_ACTION: &str = "unknown";

/// The label `code` for requests that succeeded.
pub(crate) const SUCCESS: &str = "OK";

/// The request metrics of all services.
pub(crate) struct RequestMetrics {
    /// By service, and by the position of the action in its table.
    actions: Box<[Box<[ActionMetrics]>]>,
    /// By action and code. Errors are rare enough for a lock.
    failed: Mutex<BTreeMap<(&'static str, &'static str), u64>>,
    /// By action and query code, as the entries carry it.
    failed_entries: Mutex<BTreeMap<(&'static str, &'static str), u64>>,
}

struct ActionMetrics {
    name: &'static str,
    succeeded: AtomicU64,
    durations: Durations,
}

/// Upper bounds of the duration buckets in microseconds, and as Prometheus writes them in seconds: from one write to
/// the log to the longest poll.
const BUCKETS: [(u64, &str); 10] = [
    (1_000, "0.001"),
    (2_500, "0.0025"),
    (5_000, "0.005"),
    (10_000, "0.01"),
    (25_000, "0.025"),
    (100_000, "0.1"),
    (500_000, "0.5"),
    (2_500_000, "2.5"),
    (10_000_000, "10"),
    (25_000_000, "25"),
];

/// How long one action took, counted in the first bucket that holds it.
#[derive(Default)]
struct Durations {
    buckets: [AtomicU64; BUCKETS.len()],
    longer: AtomicU64,
    sum_us: AtomicU64,
}

impl RequestMetrics {
    /// Counters for the actions of each service. Both are in the order of the positions in their labels.
    pub(super) fn new(
        services: impl IntoIterator<Item = impl Iterator<Item = ActionLabel>>,
    ) -> Self {
        let of_action = |action: ActionLabel| ActionMetrics {
            name: action.name,
            succeeded: AtomicU64::default(),
            durations: Durations::default(),
        };
        let services = services.into_iter();
        Self {
            actions: services.map(|it| it.map(of_action).collect()).collect(),
            failed: Mutex::default(),
            failed_entries: Mutex::default(),
        }
    }

    /// Counts a request by its action and, if it failed, the name of its error.
    pub(crate) fn count(&self, action: Option<ActionLabel>, error: Option<&'static str>) {
        match (action, error) {
            (Some(action), None) => {
                self.of(action).succeeded.fetch_add(1, Ordering::Relaxed);
            }
            (action, error) => {
                let action = action.map_or(UNKNOWN_ACTION, |it| it.name);
                let code = error.unwrap_or(SUCCESS);
                let mut failed = self.failed.lock();
                *failed.entry((action, code)).or_default() += 1;
            }
        }
    }

    /// Counts how long a request took.
    pub(crate) fn time(&self, action: ActionLabel, took: Duration) {
        let durations = &self.of(action).durations;
        let us = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        let bucket = BUCKETS.iter().position(|(bound, _)| us <= *bound);
        let bucket = bucket.map_or(&durations.longer, |place| &durations.buckets[place]);
        bucket.fetch_add(1, Ordering::Relaxed);
        durations.sum_us.fetch_add(us, Ordering::Relaxed);
    }

    /// Counts a failed entry of a batch that succeeded as a whole.
    pub(crate) fn count_failed_entry(&self, action: &'static str, code: &'static str) {
        let mut counts = self.failed_entries.lock();
        *counts.entry((action, code)).or_default() += 1;
    }

    fn of(&self, action: ActionLabel) -> &ActionMetrics {
        &self.actions[action.service][action.index]
    }

    pub(super) fn write(&self, page: &mut String) {
        self.write_requests(page);
        self.write_failed_entries(page);
        self.write_durations(page);
    }

    fn write_requests(&self, page: &mut String) {
        let succeeded = self.actions.iter().flatten().map(|action| {
            let count = action.succeeded.load(Ordering::Relaxed);
            ((action.name, SUCCESS), count)
        });
        let succeeded = succeeded.filter(|(_, count)| *count > 0);
        let failed = self.failed.lock();
        let failed = failed.iter().map(|(labels, count)| (*labels, *count));
        let name = "hikyaku_requests_total";
        let help = "Completed requests, by action and error code.";
        let counts = succeeded.chain(failed).map(by_action_and_code);
        write_family(page, ("counter", name, help), counts);
    }

    fn write_failed_entries(&self, page: &mut String) {
        let counts = self.failed_entries.lock();
        let counts = counts.iter().map(|(labels, count)| (*labels, *count));
        let name = "hikyaku_batch_entries_failed_total";
        let help = "Failed entries of successful batch requests, by action and error code.";
        let counts = counts.map(by_action_and_code);
        write_family(page, ("counter", name, help), counts);
    }

    fn write_durations(&self, page: &mut String) {
        let name = "hikyaku_request_duration_seconds";
        let help = "Time from the request headers to the response, by action; includes the wait of long polls.";
        write_family(page, ("histogram", name, help), [("", ""); 0]);
        for action in self.actions.iter().flatten() {
            action.durations.write(page, name, action.name);
        }
    }
}

fn by_action_and_code(((action, code), count): ((&str, &str), u64)) -> (String, u64) {
    (format!("action=\"{action}\",code=\"{code}\""), count)
}

impl Durations {
    fn write(&self, page: &mut String, name: &str, action: &str) {
        let counts = self
            .buckets
            .each_ref()
            .map(|count| count.load(Ordering::Relaxed));
        let total = counts.iter().sum::<u64>() + self.longer.load(Ordering::Relaxed);
        if total == 0 {
            return;
        }
        let mut so_far = 0;
        let action = format_args!("action=\"{action}\"");
        let mut line = |line: std::fmt::Arguments<'_>| {
            writeln!(page, "{name}_{line}").expect("a String takes every character");
        };
        for ((_, bound), count) in BUCKETS.iter().zip(counts) {
            so_far += count;
            line(format_args!("bucket{{{action},le=\"{bound}\"}} {so_far}"));
        }
        line(format_args!("bucket{{{action},le=\"+Inf\"}} {total}"));
        let sum = Duration::from_micros(self.sum_us.load(Ordering::Relaxed)).as_secs_f64();
        line(format_args!("sum{{{action}}} {sum}"));
        line(format_args!("count{{{action}}} {total}"));
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{ActionLabel, RequestMetrics};

    fn label(index: usize, name: &'static str) -> ActionLabel {
        ActionLabel {
            service: 0,
            index,
            name,
            operation_type: None,
        }
    }

    fn send() -> ActionLabel {
        label(1, "SendMessage")
    }

    fn metrics() -> RequestMetrics {
        RequestMetrics::new([[label(0, "PurgeQueue"), send()].into_iter()])
    }

    #[test]
    fn requests_are_counted_by_action_and_code() {
        let metrics = metrics();
        metrics.count(Some(send()), None);
        metrics.count(Some(send()), None);
        metrics.count(Some(send()), Some("QueueDoesNotExist"));
        metrics.count(None, Some("UnknownOperationException"));
        let mut page = String::new();
        metrics.write_requests(&mut page);
        let expected = "\
# HELP hikyaku_requests_total Completed requests, by action and error code.
# TYPE hikyaku_requests_total counter
hikyaku_requests_total{action=\"SendMessage\",code=\"OK\"} 2
hikyaku_requests_total{action=\"SendMessage\",code=\"QueueDoesNotExist\"} 1
hikyaku_requests_total{action=\"unknown\",code=\"UnknownOperationException\"} 1
";
        assert_eq!(page, expected);
    }

    #[test]
    fn durations_are_a_cumulative_histogram_in_seconds() {
        let metrics = metrics();
        for ms in [1, 3, 30_000] {
            metrics.time(send(), Duration::from_millis(ms));
        }
        let mut page = String::new();
        metrics.write_durations(&mut page);
        let name = "hikyaku_request_duration_seconds";
        for line in [
            "_bucket{action=\"SendMessage\",le=\"0.001\"} 1",
            "_bucket{action=\"SendMessage\",le=\"0.0025\"} 1",
            "_bucket{action=\"SendMessage\",le=\"0.005\"} 2",
            "_bucket{action=\"SendMessage\",le=\"25\"} 2",
            "_bucket{action=\"SendMessage\",le=\"+Inf\"} 3",
            "_sum{action=\"SendMessage\"} 30.004",
            "_count{action=\"SendMessage\"} 3",
        ] {
            assert!(
                page.contains(&format!("{name}{line}\n")),
                "no {line} in\n{page}"
            );
        }
        assert!(
            !page.contains("PurgeQueue"),
            "what never happened has no series"
        );
    }
}
