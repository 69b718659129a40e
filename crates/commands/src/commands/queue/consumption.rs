//! The part of `hikyaku queue show` about outcomes, consumers and advice.

use crate::commands::message::view::consumer;
use crate::connection::sqs::TenantQueues;
use crate::output::note;
use crate::output::table::Table;
use hikyaku_admin_api::advice::duration;
use hikyaku_admin_api::consumption::{Consumption, DescribeConsumption};

/// Only the admin port reports it. A failure is a warning, because the node may run an older release.
pub async fn read(queues: &mut TenantQueues, queue: &str) -> Option<Consumption> {
    if matches!(queues, TenantQueues::Endpoint(_)) {
        return None;
    }
    let request = DescribeConsumption {
        queue_url: queue.to_owned(),
    };
    let warn = |error: &_| note(&format!("warning: cannot read the consumers: {error}"));
    let consumption = queues.operate(&request).await.inspect_err(warn).ok()?;
    if !consumption.complete {
        note(
            "warning: a node that stores this queue is unavailable or runs an older release, so recent counts and consumers may be missing",
        );
    }
    Some(consumption)
}

/// Adds nothing for a queue that was idle.
pub fn add_rows(table: &mut Table, consumption: &Consumption) {
    let counts = [
        ("recent redeliveries", consumption.redelivered),
        ("recent deletes", consumption.deletes),
        ("recent late deletes", consumption.late_deletes),
        ("recently dead-lettered", consumption.dead_lettered),
        ("recently expired", consumption.expired),
    ];
    if counts.iter().any(|(_, count)| *count > 0) {
        for (name, count) in counts {
            table.row([name, &*count.to_string()]);
        }
    }
    if let Some((median, p99)) = consumption
        .processing_p50_ms
        .zip(consumption.processing_p99_ms)
    {
        table.row([
            "receive to delete",
            &*format!("median {}, p99 {}", duration(median), duration(p99)),
        ]);
    }
    for recent in &consumption.consumers {
        let polls = match recent.waiting_polls {
            0 => format!("last receive {} s ago", recent.idle_seconds),
            1 => "1 waiting poll".to_owned(),
            polls => format!("{polls} waiting polls"),
        };
        table.row([
            format!("consumer {}", consumer(&recent.consumer)),
            format!("{} messages/s, {polls}", recent.received_per_second),
        ]);
    }
    for advice in &consumption.advice {
        table.row(["advice", advice.text.as_str()]);
    }
}
