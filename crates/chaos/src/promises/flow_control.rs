//! Caps and rates, of a queue and of its groups. The consumer deletes nothing, so the queue stays at its limit.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use serde_json::json;

use super::context::{Context, MARKER, PERIOD, Queue, retry};
use crate::report::Tally;

/// In flight, or per second. Three groups together can exceed the queue's limit.
const OF_QUEUE: u32 = 5;
const OF_GROUP: u32 = 2;

/// The visibility timeout, which outlasts a failover.
const LEASE: Duration = Duration::from_secs(5);

/// The deliveries that are remembered.
const WINDOW: usize = 30;

#[derive(Clone, Copy, Debug)]
pub enum Limit {
    Cap,
    Rate,
}

impl Limit {
    pub async fn create(self, context: &Context<'_>) -> anyhow::Result<Queue> {
        let (name, option, unit) = match self {
            Self::Cap => ("hikyaku-chaos-cap", "Hikyaku.MaxInFlight", ""),
            Self::Rate => ("hikyaku-chaos-rate", "Hikyaku.Rate", "/1"),
        };
        let attributes: [(&str, &str); 4] = [
            (option, &format!("{OF_QUEUE}{unit}")),
            (&format!("{option}PerGroup"), &format!("{OF_GROUP}{unit}")),
            ("VisibilityTimeout", &LEASE.as_secs().to_string()),
            // The messages are sent once, and a run can outlast the default of four days.
            ("MessageRetentionPeriod", "1209600"),
        ];
        let mut queue = context.create_queue(name, &attributes).await?;
        for group in ["a", "b", "c"].repeat(2) {
            let entry = json!({ "MessageBody": MARKER, "MessageGroupId": group });
            retry(async || queue.send(vec![entry.clone(); 10]).await).await?;
        }
        Ok(queue)
    }

    pub async fn run(self, context: &Context<'_>, mut queue: Queue) -> Tally {
        let mut window = Window::new(self);
        let step = async || {
            let start = context.now();
            for message in queue.receive(10).await.unwrap_or_default() {
                let group = message.message_group.unwrap_or_default();
                window.check(&group, start..context.now() + context.tolerance);
            }
        };
        context.repeat(PERIOD, step).await;
        window.tally
    }

    /// The shortest time in which a limit of this `size` allows `count` deliveries.
    fn shortest(self, size: u32, count: u32) -> Duration {
        match self {
            Self::Cap => LEASE * u32::from(count > size),
            Self::Rate => Duration::from_secs(count.saturating_sub(size).into()) / size,
        }
    }
}

struct Window {
    limit: Limit,
    /// The group of each delivery and the start of its receive, latest first.
    deliveries: VecDeque<(String, Duration)>,
    tally: Tally,
}

impl Window {
    fn new(limit: Limit) -> Self {
        let tally = match limit {
            Limit::Cap => Tally::new("cap", "no queue or group has more in flight than its cap"),
            Limit::Rate => Tally::new("rate", "no queue or group is delivered above its rate"),
        };
        Self {
            limit,
            deliveries: VecDeque::new(),
            tally,
        }
    }

    fn check(&mut self, group: &str, call: Range<Duration>) {
        self.deliveries.push_front((group.to_owned(), call.start));
        self.deliveries.truncate(WINDOW);
        self.tally.count_case();
        for (scope, size, only) in [("queue", OF_QUEUE, None), ("group", OF_GROUP, Some(group))] {
            let deliveries = self.deliveries.iter();
            let in_scope = deliveries.filter(|(group, _)| only.is_none_or(|only| only == group));
            for (count, (_, start)) in (1..).zip(in_scope) {
                if *start + self.limit.shortest(size, count) > call.end {
                    return self.tally.violate(format!("a {scope} with a limit of {size} had {count} deliveries from {start:.3?} to {:.3?}", call.end));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_queue_or_group_must_wait_for_a_slot_or_a_token() {
        for (limit, groups, free_ms) in [
            (Limit::Cap, "b b c c a", 5_000),
            (Limit::Cap, "a b a", 5_000),
            (Limit::Rate, "b b c c a", 200),
            (Limit::Rate, "a b a", 500),
        ] {
            for (end_ms, violations) in [(free_ms, 0), (free_ms - 1, 1)] {
                let mut window = Window::new(limit);
                for group in groups.split(' ') {
                    window.check(group, Duration::ZERO..Duration::ZERO);
                }
                window.check("a", Duration::ZERO..Duration::from_millis(end_ms));
                assert_eq!(
                    window.tally.check.violations, violations,
                    "{limit:?} {groups}"
                );
            }
        }
    }
}
