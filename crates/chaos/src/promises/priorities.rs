//! Priorities: one client sends a batch, and receives it in parts.
//!
//! A receive without a response can hide any message. But one with a receive count of 1 has been visible since its send.

use std::time::Duration;

use tokio::time::sleep;

use super::context::{Context, PERIOD, Queue, body, entry, parse};
use crate::report::Tally;

pub async fn create(context: &Context<'_>) -> anyhow::Result<Queue> {
    context
        .create_queue(
            "hikyaku-chaos-priorities",
            &[("Hikyaku.Priorities", "true")],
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
