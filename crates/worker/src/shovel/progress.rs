//! Follows the counts of the source, to log progress and to decide when it is empty.

use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tokio::time::sleep;
use tracing::info;

use super::transfer::Transfer;
use crate::queue::Queue;
use crate::shutdown::Phase;
use crate::sqs::Request;

/// The pause between reads of the counts.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The least time between two lines of progress.
const LOG_INTERVAL: Duration = Duration::from_secs(5);

/// The messages in the source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Counts {
    visible: usize,
    in_flight: usize,
    delayed: usize,
}

impl Counts {
    async fn read(queue: &Queue) -> Option<Self> {
        let names = [
            "ApproximateNumberOfMessages",
            "ApproximateNumberOfMessagesNotVisible",
            "ApproximateNumberOfMessagesDelayed",
        ];
        let input = json!({ "QueueUrl": queue.url, "AttributeNames": names });
        let request = Request::new("GetQueueAttributes", input);
        let output = queue.sqs.call::<Value>(&request).await;
        let output = output
            .inspect_err(|error| queue.sqs.warn(request.action, error))
            .ok()?;
        let [visible, in_flight, delayed] =
            names.map(|name| output["Attributes"][name].as_str()?.parse::<usize>().ok());
        Some(Self {
            visible: visible?,
            in_flight: in_flight?,
            delayed: delayed?,
        })
    }

    /// Whether nothing is left to move. Messages behind a rejected one in its FIFO group count as visible.
    fn is_exhausted(self, transfer: &Transfer<'_>) -> bool {
        let held = transfer.held();
        let is_blocked = held > 0 && transfer.source.is_fifo() && transfer.found_nothing.get();
        self.delayed == 0 && self.in_flight <= held && (self.visible == 0 || is_blocked)
    }
}

/// Logs progress until the shutdown. Begins that itself, and returns true, once the source has been empty for `empty_for`.
pub(super) async fn watch(transfer: &Transfer<'_>, empty_for: Option<Duration>) -> bool {
    let ended = transfer
        .shutdown
        .until(Phase::Draining, until_empty(transfer, empty_for))
        .await;
    transfer.shutdown.advance_to(Phase::Draining);
    ended.is_some()
}

async fn until_empty(transfer: &Transfer<'_>, empty_for: Option<Duration>) {
    let (mut logged_at, mut logged_moved, mut logged_counts) = (Instant::now(), 0, None);
    let (mut empty_since, mut checked_moved) = (None, 0);
    loop {
        let counts = Counts::read(transfer.source).await;
        let (now, moved) = (Instant::now(), transfer.moved.get());
        if now - logged_at >= LOG_INTERVAL {
            if (moved, counts) != (logged_moved, logged_counts) {
                info!(
                    moved,
                    per_second = ((moved - logged_moved) as f64 / (now - logged_at).as_secs_f64())
                        .round() as u64,
                    visible = counts.map(|counts| counts.visible),
                    in_flight = counts.map(|counts| counts.in_flight),
                    delayed = counts.map(|counts| counts.delayed),
                    "progress"
                );
            }
            (logged_at, logged_moved, logged_counts) = (now, moved, counts);
        }
        let is_empty =
            moved == checked_moved && counts.is_some_and(|counts| counts.is_exhausted(transfer));
        (empty_since, checked_moved) = (is_empty.then_some(empty_since.unwrap_or(now)), moved);
        if empty_since
            .zip(empty_for)
            .is_some_and(|(since, period)| now - since >= period)
        {
            return;
        }
        sleep(CHECK_INTERVAL).await;
    }
}
