//! The part of `/metrics/queues` about traffic, duplicate work, dead letters and expiry.
//!
//! Each family has at most `top` queues, shared between tenants and chosen by how busy they are or how much they need attention.
//! There is no series for the others: their sum would jump whenever the choice changes, and look like new events.

use std::collections::BTreeMap;
use std::sync::Arc;

use hikyaku_cluster::{Node, OutcomeTotals, Outcomes, Traffic, keep_first_of_each_tenant};
use hikyaku_metadata::QueueRecord;
use hikyaku_prometheus::{write_family, write_histogram};
use hikyaku_queue::QueueId;

/// A family of counters: its name, its help, and how to read its value.
type Counter = (&'static str, &'static str, fn(&Outcomes) -> u64);

const COUNTERS: [Counter; 5] = [
    (
        "hikyaku_queue_dead_letters_received_total",
        "Dead letters of queues, subscriptions, rules and schedules that arrived in the queue.",
        |outcomes| outcomes.dead_letters_received,
    ),
    (
        "hikyaku_queue_redeliveries_total",
        "Deliveries of messages that had been received from the queue before.",
        |outcomes| outcomes.redelivered,
    ),
    (
        "hikyaku_queue_late_deletes_total",
        "Deletes that came after the visibility timeout had ended.",
        |outcomes| outcomes.late_deletes,
    ),
    (
        "hikyaku_queue_dead_lettered_total",
        "Messages that moved from the queue to its dead-letter queue.",
        |outcomes| outcomes.dead_lettered,
    ),
    (
        "hikyaku_queue_expired_total",
        "Messages whose retention or time to live ended.",
        |outcomes| outcomes.expired,
    ),
];

const PROCESSING: &str = "hikyaku_queue_processing_seconds";

/// The bounds of its buckets, which are among those of [`hikyaku_cluster::Durations`].
const PROCESSING_BOUNDS_MS: [u64; 8] = [
    100, 1_000, 5_000, 15_000, 30_000, 60_000, 300_000, 3_600_000,
];

type Queues = BTreeMap<QueueId, Arc<QueueRecord>>;

#[derive(Default)]
struct Retention {
    /// Of the oldest message.
    left_ms: Option<u64>,
    takes_dead_letters: bool,
}

pub(crate) fn write(node: &Node, top: usize, is_wanted: impl Fn(&QueueRecord) -> bool) -> String {
    let wanted = node
        .catalogue()
        .all()
        .into_iter()
        .filter(|queue| is_wanted(queue));
    let queues: Queues = wanted.map(|queue| (queue.descriptor.id, queue)).collect();
    let mut page = String::new();
    write_traffic(&mut page, node, &queues, top);
    write_outcomes(&mut page, node, &queues, top);
    write_retentions(&mut page, node, &queues, top);
    page
}

fn write_traffic(page: &mut String, node: &Node, queues: &Queues, top: usize) {
    let busiest = node.busiest_queues(top, |queue| Some(queues.get(&queue)?.tenant));
    let mut write = |name, help, read: fn(&Traffic) -> u64| {
        let series = busiest
            .iter()
            .map(|(queue, traffic)| (labels(&queues[queue]), read(traffic)));
        write_family(page, ("counter", name, help), series);
    };
    write(
        "hikyaku_queue_messages_sent_total",
        "Messages that were sent or delivered to the queue, excluding duplicates.",
        |traffic| traffic.sent,
    );
    write(
        "hikyaku_queue_messages_deleted_total",
        "Successful message deletions.",
        |traffic| traffic.deleted,
    );
}

fn write_outcomes(page: &mut String, node: &Node, queues: &Queues, top: usize) {
    let totals = node.outcome_totals(top, |queue| Some(queues.get(&queue)?.tenant));
    let totals: Vec<_> = totals
        .into_iter()
        .map(|totals| (labels(&queues[&totals.queue]), totals))
        .collect();
    for (name, help, read) in COUNTERS {
        let series = totals
            .iter()
            .map(|(labels, totals)| (labels, read(&totals.outcomes)));
        write_family(page, ("counter", name, help), series);
    }
    write_processing(page, &totals);
    // Unlike a counter, it shows the first dead letter after a restart or a failover.
    let help = "Time since a dead letter last arrived in the queue.";
    let series = totals
        .iter()
        .filter_map(|(labels, totals)| Some((labels, totals.dead_letter_age?.as_secs())));
    write_family(
        page,
        (
            "gauge",
            "hikyaku_queue_newest_dead_letter_age_seconds",
            help,
        ),
        series,
    );
}

/// The node that knows of a queue's dead letters may not be the one that has its oldest message.
fn write_retentions(page: &mut String, node: &Node, queues: &Queues, top: usize) {
    let mut found: Vec<_> = retentions(node, queues).into_iter().collect();
    found.sort_by_key(|(_, retention)| {
        (
            !retention.takes_dead_letters,
            retention.left_ms.unwrap_or(u64::MAX),
        )
    });
    keep_first_of_each_tenant(&mut found, top, |(queue, _)| queues[queue].tenant);
    let help = "Time until the retention of the oldest message ends.";
    let series = found.iter().filter_map(|(queue, retention)| {
        Some((labels(&queues[queue]), seconds(retention.left_ms?)))
    });
    write_family(
        page,
        ("gauge", "hikyaku_queue_retention_left_seconds", help),
        series,
    );
    let help = "1 for a queue that takes dead letters.";
    let marked = found
        .iter()
        .filter(|(_, retention)| retention.takes_dead_letters);
    let series = marked.map(|(queue, _)| (labels(&queues[queue]), 1));
    write_family(
        page,
        ("gauge", "hikyaku_queue_takes_dead_letters", help),
        series,
    );
}

fn write_processing(page: &mut String, totals: &[(String, OutcomeTotals)]) {
    let family = (
        "histogram",
        PROCESSING,
        "Time from the receive of a message to its delete.",
    );
    write_family::<&str, u64>(page, family, []);
    for (labels, OutcomeTotals { outcomes, .. }) in totals {
        let durations = &outcomes.processing;
        let buckets = PROCESSING_BOUNDS_MS
            .map(|bound_ms| (seconds(bound_ms), durations.count_up_to(bound_ms)));
        let sum = seconds(durations.sum_ms());
        write_histogram(page, PROCESSING, labels, buckets, sum, durations.count());
    }
}

/// Those of these queues that have messages or take dead letters in the partitions that this node leads.
fn retentions(node: &Node, queues: &Queues) -> BTreeMap<QueueId, Retention> {
    let mut found = BTreeMap::<QueueId, Retention>::new();
    for partition in node
        .partitions()
        .iter()
        .filter(|partition| partition.leadership().serving)
    {
        let now_ms = partition.now_ms().unwrap_or(0);
        partition.group().with_machine(|machine| {
            let machine = &machine.0;
            let known = machine.queues().chain(machine.outboxes().with_statistics());
            for queue in known.filter(|queue| queues.contains_key(queue)) {
                let left_ms = machine
                    .oldest_lifetime(queue)
                    .map(|(_, expiry)| expiry.saturating_sub(now_ms));
                let retention = found.entry(queue).or_default();
                retention.left_ms = retention.left_ms.into_iter().chain(left_ms).min();
                retention.takes_dead_letters |= machine.takes_dead_letters(queue);
            }
        });
    }
    found.retain(|_, retention| retention.left_ms.is_some() || retention.takes_dead_letters);
    found
}

/// `Debug` quotes a name as Prometheus does.
fn labels(queue: &QueueRecord) -> String {
    format!("tenant=\"{}\",queue={:?}", queue.tenant, queue.name)
}

fn seconds(ms: u64) -> f64 {
    ms as f64 / 1_000.0
}
