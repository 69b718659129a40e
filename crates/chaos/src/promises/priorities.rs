//! Priorities: one client sends a batch, and receives it in parts.
//!
//! A message with a receive count of 1 has been visible since its send, with one exception. A receive that failed may have
//! hidden messages for a while, and the server restores their receive counts when it undoes that receive.

use std::time::Duration;

use tokio::time::sleep;

use super::context::{Context, PERIOD, Queue, body, entry, parse};
use crate::report::Tally;

/// The most messages that one receive takes.
const RECEIVE_MAX: u32 = 3;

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
            let Ok(messages) = queue.receive(RECEIVE_MAX).await else {
                order.note_failed_receive();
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

/// The deliveries of an acknowledged batch.
#[derive(Default)]
struct Order {
    /// The lowest priority that was delivered.
    lowest: Option<u64>,
    /// How many messages may still arrive late, because failed receives may have hidden them.
    hidden_max: u32,
}

impl Order {
    fn note_failed_receive(&mut self) {
        self.hidden_max += RECEIVE_MAX;
    }

    /// Checks the priorities and receive counts of one response against the earlier ones.
    fn check(
        &mut self,
        tally: &mut Tally,
        response: impl IntoIterator<Item = (u64, u32)>,
        now: Duration,
    ) {
        let earlier = self.lowest;
        for (priority, receive_count) in response {
            self.lowest = Some(self.lowest.unwrap_or(priority).min(priority));
            if let (Some(lowest), 1) = (earlier, receive_count) {
                tally.count_case();
                if priority <= lowest {
                    continue;
                }
                if self.hidden_max > 0 {
                    self.hidden_max -= 1;
                } else {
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

    #[test]
    fn an_undone_receive_explains_only_as_many_late_messages_as_it_can_take() {
        let mut order = Order::default();
        let mut tally = Tally::new("priority", "");
        order.note_failed_receive();
        order.check(&mut tally, [(0, 1)], Duration::ZERO);
        order.check(&mut tally, [(2, 1), (1, 1), (1, 1)], Duration::ZERO);
        assert_eq!(tally.check.violations, 0);
        order.check(&mut tally, [(1, 1)], Duration::ZERO);
        assert_eq!(tally.check.violations, 1);
    }
}
