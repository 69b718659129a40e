//! Metrics of every queue and every tenant, for monitoring and autoscaling: `/metrics/queues` and `/metrics/tenants` on the
//! operators' port.
//!
//! `/metrics` on the port of clients needs no token, so it shows only the queues that the configuration names. These pages
//! need a token and show all queues; the parameter `top` limits the number of series.
//!
//! A node counts the messages in the partitions that it leads, so the sum over all nodes is that of the cluster.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use hikyaku_cluster::Node;
use hikyaku_metadata::{QueueRecord, TenantId};
use hikyaku_prometheus::write_family;
use hikyaku_queue::{Counts, PartitionId, QueueId};
use hikyaku_records::Records;

use crate::{outcome_metrics, usage_metrics};

/// The default of the parameter `top`: how many queues or tenants have series of their own.
const TOP: usize = 1_000;

/// The highest value of `top`; each queue or tenant has a series in every family.
const TOP_MAX: usize = 10_000;

/// The label values of all queues or tenants without series of their own.
const OTHER: &str = "_other";

/// The parameters of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Filter {
    /// Only queues of this tenant.
    pub(crate) tenant: Option<TenantId>,
    /// Only queues whose names begin with this.
    prefix: String,
    /// The number of queues or tenants with series of their own, in each family.
    pub(crate) top: usize,
}

impl Filter {
    /// Parses `tenant=ID&prefix=TEXT&top=NUMBER`; each parameter is optional. The error is a text for the client.
    pub(crate) fn parse(query: &str) -> Result<Self, String> {
        let mut filter = Self {
            tenant: None,
            prefix: String::new(),
            top: TOP,
        };
        for parameter in query.split('&').filter(|it| !it.is_empty()) {
            let (name, value) = parameter.split_once('=').unwrap_or((parameter, ""));
            match name {
                "tenant" => {
                    let tenant = TenantId::parse(value).map_err(|error| error.to_string())?;
                    filter.tenant = Some(tenant);
                }
                "prefix" => {
                    let is_of_name = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
                    if !value.chars().all(is_of_name) {
                        return Err("prefix may contain only letters, digits and -_.".to_owned());
                    }
                    value.clone_into(&mut filter.prefix);
                }
                "top" => {
                    let top = value.parse().ok().filter(|top| *top <= TOP_MAX);
                    let expected = || format!("top must be an integer from 0 to {TOP_MAX}");
                    filter.top = top.ok_or_else(expected)?;
                }
                _ => return Err("unknown parameter; expected tenant, prefix or top".to_owned()),
            }
        }
        Ok(filter)
    }

    /// Whether a queue has the tenant and the prefix.
    fn matches(&self, queue: &QueueRecord) -> bool {
        self.tenant.is_none_or(|tenant| tenant == queue.tenant)
            && queue.name.starts_with(&self.prefix)
    }
}

/// The stored messages of a queue, or of all queues of a tenant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Waiting {
    visible: u64,
    held: u64,
    in_flight: u64,
    delayed: u64,
    oldest_ms: u64,
    stored_bytes: u64,
    limit_used_percent: u64,
    /// Whether the queue has a length limit.
    is_limited: bool,
}

impl Waiting {
    fn of(counts: &Counts, now_ms: u64) -> Self {
        let age = |sent_at: u64| now_ms.saturating_sub(sent_at);
        Self {
            visible: counts.visible,
            held: counts.held,
            in_flight: counts.in_flight,
            delayed: counts.delayed,
            oldest_ms: counts.oldest_sent_at.map_or(0, age),
            stored_bytes: 0,
            limit_used_percent: counts.limit_used_percent,
            is_limited: false,
        }
    }

    fn add(&mut self, more: &Self) {
        self.visible += more.visible;
        self.held += more.held;
        self.in_flight += more.in_flight;
        self.delayed += more.delayed;
        self.oldest_ms = self.oldest_ms.max(more.oldest_ms);
        self.stored_bytes += more.stored_bytes;
        self.limit_used_percent = self.limit_used_percent.max(more.limit_used_percent);
        self.is_limited |= more.is_limited;
    }

    fn messages(&self) -> u64 {
        self.visible + self.in_flight + self.delayed
    }
}

/// A family of series: the end of its name, its help, and how its value is written.
type Family = (&'static str, &'static str, fn(&Waiting) -> String);

/// Stored messages by the values of their labels.
type Rows = BTreeMap<Vec<String>, Waiting>;

const AGE: Family = (
    "oldest_message_age_seconds",
    "Age of the oldest message that has been received fewer than three times.",
    |waiting| {
        format!(
            "{}.{:03}",
            waiting.oldest_ms / 1_000,
            waiting.oldest_ms % 1_000
        )
    },
);

const LIMIT_USED: Family = (
    "limit_used_ratio",
    "Part of Hikyaku.MaxMessages or Hikyaku.MaxBytes that the fullest partition of the queue uses.",
    |waiting| (waiting.limit_used_percent as f64 / 100.0).to_string(),
);

const SIZES: [Family; 5] = [
    (
        "messages_visible",
        "Messages available to be received.",
        |it| it.visible.to_string(),
    ),
    (
        "messages_held",
        "Visible messages that a cap or rate of their queue holds.",
        |waiting| waiting.held.to_string(),
    ),
    (
        "messages_in_flight",
        "Messages in flight: received, but not yet deleted or visible again.",
        |it| it.in_flight.to_string(),
    ),
    (
        "messages_delayed",
        "Delayed messages that are not yet available to be received.",
        |it| it.delayed.to_string(),
    ),
    (
        "stored_bytes",
        "Size of stored message bodies and attributes, in bytes.",
        |it| it.stored_bytes.to_string(),
    ),
];

/// The page `/metrics/queues`.
pub(crate) fn queues(records: &Records, filter: &Filter) -> String {
    let node = records.node();
    let of_queue = |tenant: TenantId, name: &str| vec![tenant.to_string(), name.to_owned()];
    let rows = rows(node, filter, of_queue);
    let layout = Layout {
        prefix: "hikyaku_queue",
        label_names: &["tenant", "queue"],
        top: filter.top,
    };
    layout.page(&rows)
        + &layout.limits(&rows)
        + &outcome_metrics::write(node, filter.top, |queue| filter.matches(queue))
}

/// The page `/metrics/tenants`: the sum over all queues of each tenant, and its usage on this process.
pub(crate) fn tenants(records: &Records, filter: &Filter) -> String {
    let node = records.node();
    let rows = rows(node, filter, |tenant, _| vec![tenant.to_string()]);
    let mut totals = records.meter().totals();
    totals.retain(|tenant, _| filter.tenant.is_none_or(|only| only == *tenant));
    let layout = Layout {
        prefix: "hikyaku_tenant",
        label_names: &["tenant"],
        top: filter.top,
    };
    layout.page(&rows) + &usage_metrics::counters(&totals, filter.top, OTHER)
}

/// The messages in the partitions that this node leads, added up by the labels of their queues.
fn rows(node: &Node, filter: &Filter, labels: impl Fn(TenantId, &str) -> Vec<String>) -> Rows {
    let led = node.partitions().into_iter();
    let led: Vec<_> = led.filter(|it| it.leadership().serving).collect();
    let mut queues: BTreeMap<QueueId, Waiting> = BTreeMap::new();
    for partition in &led {
        let now_ms = partition.now_ms().unwrap_or(0);
        for (queue, counts) in partition.all_counts(now_ms) {
            let waiting = Waiting::of(&counts, now_ms);
            queues.entry(queue).or_default().add(&waiting);
        }
        for (queue, charge) in partition.charges(node.catalogue()) {
            queues.entry(queue).or_default().stored_bytes += charge.total();
        }
    }
    let led: BTreeSet<PartitionId> = led.iter().map(|it| it.partition()).collect();
    let mut rows = Rows::new();
    for record in node.catalogue().all() {
        if !filter.matches(&record) {
            continue;
        }
        // A queue that never had a message is in no partition yet, and is shown as empty.
        let mut spread = record.descriptor.spread.iter();
        let waiting = match queues.get(&record.descriptor.id) {
            Some(waiting) => *waiting,
            None if spread.any(|partition| led.contains(partition)) => Waiting::default(),
            None => continue,
        };
        let row = rows.entry(labels(record.tenant, &record.name));
        row.or_default().add(&Waiting {
            is_limited: record.options().length.is_any(),
            ..waiting
        });
    }
    rows
}

/// The labels of a queue or tenant, of which the first is the tenant's id, and its messages.
type Row<'a> = (&'a Vec<String>, &'a Waiting);

/// The rows with the most messages first, and otherwise in the order of their labels.
fn by_size(rows: &Rows) -> Vec<Row<'_>> {
    let mut rows: Vec<_> = rows.iter().collect();
    rows.sort_by_key(|(_, waiting)| Reverse(waiting.messages()));
    rows
}

/// The row with the highest value of each tenant first, then the second of each, so that no tenant can hide another. Rows
/// with the value 0 come last.
fn by_turns(mut rows: Vec<Row<'_>>, value: fn(&Waiting) -> u64) -> Vec<Row<'_>> {
    rows.sort_by_key(|(_, waiting)| Reverse(value(waiting)));
    let mut rows_of_tenant: BTreeMap<&String, usize> = BTreeMap::new();
    let mut ranked = Vec::with_capacity(rows.len());
    for (labels, waiting) in rows {
        let rank = rows_of_tenant.entry(&labels[0]).or_default();
        *rank += 1;
        ranked.push(((value(waiting) == 0, *rank), (labels, waiting)));
    }
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, row)| row).collect()
}

/// How a page names its series.
struct Layout<'a> {
    prefix: &'a str,
    label_names: &'a [&'a str],
    /// How many rows of each family have series of their own.
    top: usize,
}

impl Layout<'_> {
    /// The families that queues and tenants have.
    fn page(&self, rows: &Rows) -> String {
        let largest = by_size(rows);
        let sizes = self.families(&SIZES, &largest);
        // Otherwise one old message in a small queue would hide the ages of all others in `_other`.
        sizes + &self.families(&[AGE], &by_turns(largest, |waiting| waiting.oldest_ms))
    }

    /// The family of the queues that have a length limit.
    fn limits(&self, rows: &Rows) -> String {
        let limited = rows.iter().filter(|(_, waiting)| waiting.is_limited);
        let fullest = by_turns(limited.collect(), |waiting| waiting.limit_used_percent);
        self.families(&[LIMIT_USED], &fullest)
    }

    /// Writes the first rows, and the sum of all others.
    fn families(&self, families: &[Family], rows: &[Row<'_>]) -> String {
        let (first, others) = rows.split_at(self.top.min(rows.len()));
        let first = first
            .iter()
            .map(|(labels, waiting)| (self.labelled(labels), **waiting));
        let mut shown: Vec<_> = first.collect();
        if !others.is_empty() {
            let mut sum = Waiting::default();
            others.iter().for_each(|(_, waiting)| sum.add(waiting));
            let labels = vec![OTHER.to_owned(); self.label_names.len()];
            shown.push((self.labelled(&labels), sum));
        }
        let mut page = String::new();
        for (name, help, show) in families {
            let name = format!("{}_{name}", self.prefix);
            let series = shown
                .iter()
                .map(|(labels, waiting)| (labels, show(waiting)));
            write_family(&mut page, ("gauge", &name, help), series);
        }
        page
    }

    fn labelled(&self, values: &[String]) -> String {
        let labels = self.label_names.iter().zip(values);
        let labels = labels.map(|(name, value)| format!("{name}=\"{}\"", escaped(value)));
        labels.collect::<Vec<_>>().join(",")
    }
}

/// Escapes the value of a label for Prometheus's text format.
fn escaped(value: &str) -> String {
    let value = value.replace('\\', "\\\\").replace('"', "\\\"");
    value.replace('\n', "\\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows(rows: &[(&str, u64)]) -> Rows {
        let rows = rows.iter().map(|(name, visible)| {
            let waiting = Waiting {
                visible: *visible,
                oldest_ms: *visible,
                ..Waiting::default()
            };
            (vec!["000000000000".to_owned(), (*name).to_owned()], waiting)
        });
        rows.collect()
    }

    fn page(prefix: &str, label_names: &[&str], rows: &Rows, top: usize) -> String {
        let layout = Layout {
            prefix,
            label_names,
            top,
        };
        layout.page(rows) + &layout.limits(rows)
    }

    fn lines<'p>(page: &'p str, family: &str) -> Vec<&'p str> {
        let lines = page.lines().filter(|line| line.starts_with(family));
        lines.collect()
    }

    #[test]
    fn the_largest_queues_have_series_of_their_own() {
        let rows = rows(&[("a", 1), ("b", 1_500), ("c", 0), ("d", 2)]);
        let page = page("hikyaku_queue", &["tenant", "queue"], &rows, 2);
        assert_eq!(
            lines(&page, "hikyaku_queue_messages_visible{"),
            [
                "hikyaku_queue_messages_visible{tenant=\"000000000000\",queue=\"b\"} 1500",
                "hikyaku_queue_messages_visible{tenant=\"000000000000\",queue=\"d\"} 2",
                "hikyaku_queue_messages_visible{tenant=\"_other\",queue=\"_other\"} 1",
            ]
        );
        let ages = lines(&page, "hikyaku_queue_oldest_message_age_seconds{");
        assert!(ages[0].ends_with(" 1.500") && ages[2].ends_with(" 0.001"));
    }

    #[test]
    fn the_age_of_a_small_queue_with_an_old_message_has_a_series_of_its_own() {
        let mut rows = rows(&[("dead-letters", 1), ("orders", 1_500)]);
        rows.values_mut().next().unwrap().oldest_ms = 90_000;

        let page = page("q", &["tenant", "queue"], &rows, 1);

        assert_eq!(
            lines(&page, "q_oldest_message_age_seconds{"),
            [
                r#"q_oldest_message_age_seconds{tenant="000000000000",queue="dead-letters"} 90.000"#,
                r#"q_oldest_message_age_seconds{tenant="_other",queue="_other"} 1.500"#,
            ]
        );
    }

    #[test]
    fn the_old_queues_of_one_tenant_do_not_hide_the_age_of_another() {
        let mut rows = rows(&[("a", 9_000), ("b", 8_000), ("c", 7_000)]);
        let newer = Waiting {
            oldest_ms: 1_000,
            ..Waiting::default()
        };
        rows.insert(vec!["000000000001".to_owned(), "orders".to_owned()], newer);

        let page = page("q", &["tenant", "queue"], &rows, 2);

        assert_eq!(
            lines(&page, "q_oldest_message_age_seconds{"),
            [
                r#"q_oldest_message_age_seconds{tenant="000000000000",queue="a"} 9.000"#,
                r#"q_oldest_message_age_seconds{tenant="000000000001",queue="orders"} 1.000"#,
                r#"q_oldest_message_age_seconds{tenant="_other",queue="_other"} 8.000"#,
            ]
        );
    }

    #[test]
    fn the_fullest_queues_with_a_limit_have_series_of_their_own() {
        let mut rows = rows(&[("a", 900), ("b", 5), ("unlimited", 1_000)]);
        for (waiting, percent) in rows.values_mut().zip([9, 125]) {
            waiting.is_limited = true;
            waiting.limit_used_percent = percent;
        }

        let page = page("q", &["tenant", "queue"], &rows, 1);

        assert_eq!(
            lines(&page, "q_limit_used_ratio{"),
            [
                r#"q_limit_used_ratio{tenant="000000000000",queue="b"} 1.25"#,
                r#"q_limit_used_ratio{tenant="_other",queue="_other"} 0.09"#,
            ]
        );
    }

    #[test]
    fn special_characters_in_a_name_are_escaped() {
        let rows = rows(&[("a\"} 1\nb\\", 7)]);
        let page = page("hikyaku_queue", &["tenant", "queue"], &rows, 9);
        let expected = "hikyaku_queue_messages_visible\
                        {tenant=\"000000000000\",queue=\"a\\\"} 1\\nb\\\\\"} 7";
        assert_eq!(lines(&page, "hikyaku_queue_messages_visible{"), [expected]);
        assert!(lines(&page, "b").is_empty());
    }

    #[test]
    fn an_invalid_parameter_is_refused() {
        let filter = Filter::parse("tenant=123456789012&prefix=orders-&top=5").unwrap();
        assert_eq!(filter.tenant, TenantId::parse("123456789012").ok());
        assert_eq!((&*filter.prefix, filter.top), ("orders-", 5));
        let all = Filter::parse("").unwrap();
        assert_eq!((all.tenant, &*all.prefix, all.top), (None, "", TOP));
        for query in [
            "tenant=1",
            "tenant",
            "prefix=a%20b",
            "top=-1",
            "top=10001",
            "top=",
            "queue=a",
        ] {
            assert!(Filter::parse(query).is_err(), "{query}");
        }
    }
}
