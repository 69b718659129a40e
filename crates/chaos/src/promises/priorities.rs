//! Priorities: one client sends a batch, and receives it in parts.
//!
//! A receive without a response can hide any message, and the server may later undo that receive, which restores the
//! receive counts. So after a failed receive the client waits until no message is hidden. A message with a receive count
//! of 1 has then been visible to every earlier receive.

use std::time::Duration;

use tokio::time::sleep;

use super::context::{Context, PERIOD, Queue, body, entry, parse};
use crate::report::Tally;

pub async fn create(context: &Context<'_>) -> anyhow::Result<Queue> {
    context
        .create_queue(
            "hikyaku-chaos-priorities",
            &[("Hikyaku.Priorities", "true"), ("VisibilityTimeout", "5")],
        )
        .await
}

pub async fn run(context: &Context<'_>, mut queue: Queue) -> Tally {
    let mut tally = Tally::new(
        "priority",
        "no message is delivered while one of a higher priority is visible",
    );
    let mut batches = 0_u64;
    let step = async || {
        batches += 1;
        let batch = batches.to_string();
        let priorities = (0..10).map(|_| fastrand::u64(..4));
        let entries =
            priorities.map(|priority| entry(&body(&batch, priority), "Hikyaku.Priority", priority));
        if queue.send(entries.collect()).await.is_err() {
            return;
        }
        let mut order = Order::default();
        loop {
            sleep(PERIOD).await;
            let Ok(messages) = queue.receive(3).await else {
                wait_until_all_are_visible(&mut queue).await;
                continue;
            };
            if messages.is_empty() {
                return;
            }
            let of_batch = messages.iter().filter_map(|message| {
                let (kind, priority) = parse(&message.body)?;
                (kind == batch).then_some((priority, message.receive_count))
            });
            order.check(&mut tally, of_batch, context.now());
            queue.delete(messages).await;
        }
    };
    context.repeat(PERIOD, step).await;
    tally
}

/// The wait ends when failed receives are undone, or after the visibility timeout. The end of the run cancels it.
async fn wait_until_all_are_visible(queue: &mut Queue) {
    // Counts may not show a receive that is still being committed. They do once a later write is acknowledged.
    let barrier = entry(&body("barrier", 0), "Hikyaku.Priority", 0);
    while queue.send(vec![barrier.clone()]).await.is_err() {
        sleep(PERIOD).await;
    }
    loop {
        sleep(PERIOD).await;
        let counts = queue.connection.counts(&queue.url).await;
        if counts.is_ok_and(|counts| counts.in_flight == 0) {
            return;
        }
    }
}

/// The lowest priority that was delivered of an acknowledged batch.
#[derive(Default)]
struct Order(Option<u64>);

impl Order {
    /// Checks the priorities and receive counts of one response against the earlier ones.
    fn check(
        &mut self,
        tally: &mut Tally,
        response: impl IntoIterator<Item = (u64, u32)>,
        now: Duration,
    ) {
        let earlier = self.0;
        for (priority, receive_count) in response {
            self.0 = Some(self.0.unwrap_or(priority).min(priority));
            if let (Some(lowest), 1) = (earlier, receive_count) {
                tally.count_case();
                if priority > lowest {
                    tally.violate(format!("priority {priority} was first delivered at {now:.3?}, after priority {lowest} of the same batch"));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_redelivery_may_follow_a_lower_priority() {
        for (last, violations) in [((1, 1), 0), ((2, 2), 0), ((2, 1), 1)] {
            let (mut order, mut tally) = (Order::default(), Tally::new("priority", ""));
            order.check(&mut tally, [(1, 1), (3, 1)], Duration::ZERO);
            order.check(&mut tally, [last], Duration::ZERO);
            assert_eq!(tally.check.violations, violations, "{last:?}");
        }
    }
}
