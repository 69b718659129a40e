//! The admin operations that show how queues are consumed.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::advice::Advice;
use crate::message::Consumer;
use crate::shapes::shapes;

shapes! {
    /// Reads what recently became of a queue's messages, and who consumes them.
    request DescribeConsumption {
        /// The queue.
        queue_url: String,
    }

    /// A key or role that has recently tried to receive from one address.
    response RecentConsumer {
        /// Who it is.
        #[serde(flatten)]
        consumer: Consumer,
        /// Its messages, averaged over up to a minute.
        received_per_second: f64,
        /// Its receives in progress.
        waiting_polls: u64,
        /// The time since its last receive.
        idle_seconds: u64,
    }

    /// Lists the advice about a tenant's queues.
    request ListAdvice {
        /// Only queues whose names start with this. An older release rejects it.
        prefix: Option<String>,
        /// The token of the previous page.
        next_token: Option<String>,
    }

    /// The response to [`ListAdvice`].
    response AdvicePage {
        /// By queue name.
        advice: Vec<Advice>,
        /// Requests the next page. There may be one even if this page is empty.
        next_token: Option<String>,
        /// Whether every storage member responded. Otherwise advice may be missing. An older release omits it.
        complete: Option<bool>,
    }
}

/// The response to [`DescribeConsumption`]. Counts and times cover the last 30 to 60 minutes.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "PascalCase")]
pub struct Consumption {
    /// Deliveries of messages that had been received from the queue before.
    pub redelivered: u64,
    /// Deletes, including late ones.
    pub deletes: u64,
    /// Deletes that came after the visibility timeout had ended.
    pub late_deletes: u64,
    /// Messages that moved to the dead-letter queue.
    pub dead_lettered: u64,
    /// Messages whose retention or time to live ended.
    pub expired: u64,
    /// The median time from receive to delete; null without deletes.
    pub processing_p50_ms: Option<u64>,
    /// Its 99th percentile.
    pub processing_p99_ms: Option<u64>,
    /// Up to 100 clients of the last five minutes, the fastest first.
    pub consumers: Vec<RecentConsumer>,
    /// What should change.
    pub advice: Vec<Advice>,
    /// Whether every node that stores the queue responded. Otherwise counts may be too low, and consumers missing.
    pub complete: bool,
}
