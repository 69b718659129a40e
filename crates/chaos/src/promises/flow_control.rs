//! Caps and rates, of a queue and of its groups. The consumer deletes nothing, so the queue stays at its limit.
//!
//! The limits are set on a backlog that is spread. Then a purge narrows the queue and a redrive widens it, again and again. A restored copy is checked too.
//! In an upgrade from a release whose limits hold only within a partition, the queue stays on one and keeps its first backlog.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::sleep;

use super::context::{Context, MARKER, PERIOD, Queue, retry};
use crate::report::Tally;
use crate::upgrade::Upgrade;

/// In flight, or per second. Three groups together can exceed the queue's limit.
const OF_QUEUE: u32 = 5;
const OF_GROUP: u32 = 2;

/// The visibility timeout, which outlasts a failover.
const LEASE: Duration = Duration::from_secs(5);

const SPREAD: &str = "Hikyaku.Spread";
const WIDE: &str = "3";
const FILL_REQUESTS: usize = 8;

/// How long a backlog is kept. A purge succeeds only once a minute.
const BACKLOG_LIFE: Duration = Duration::from_secs(12);

/// In seconds. A backlog that is never replaced must outlast the longest run.
const RETENTION: &str = "1209600";

/// Enough to visit every partition several times.
const RESTORED_RECEIVES: usize = 10;

/// The deliveries that are remembered.
const WINDOW: usize = 30;

#[derive(Clone, Copy, Debug)]
pub enum Limit {
    Cap,
    Rate,
}

impl Limit {
    pub async fn create(self, context: &Context<'_>) -> anyhow::Result<Queue> {
        let (option, unit) = match self {
            Self::Cap => ("Hikyaku.MaxInFlight", ""),
            Self::Rate => ("Hikyaku.Rate", "/1"),
        };
        let mut queue = context
            .create_queue(
                self.name(),
                &[("VisibilityTimeout", &LEASE.as_secs().to_string())],
            )
            .await?;
        if has_exact_limits(context) {
            set(&mut queue, &[(SPREAD, WIDE.to_owned())]).await?;
            fill(&mut queue).await?;
        }
        let per_group = format!("{option}PerGroup");
        set(
            &mut queue,
            &[
                (SPREAD, "1".to_owned()),
                (option, format!("{OF_QUEUE}{unit}")),
                (&per_group, format!("{OF_GROUP}{unit}")),
            ],
        )
        .await?;
        if !has_exact_limits(context) {
            set(
                &mut queue,
                &[("MessageRetentionPeriod", RETENTION.to_owned())],
            )
            .await?;
            fill(&mut queue).await?;
        }
        Ok(queue)
    }

    fn name(self) -> &'static str {
        match self {
            Self::Cap => "hikyaku-chaos-cap",
            Self::Rate => "hikyaku-chaos-rate",
        }
    }

    /// Replaces the backlog by dead letters from all partitions. Any step may fail, and is repeated in the next round.
    async fn replace_backlog(self, context: &Context<'_>, url: &str) -> anyhow::Result<()> {
        let mut queue = Queue {
            url: url.to_owned(),
            connection: context.connection(),
        };
        queue.connection.purge_queue(url).await.ok();
        fill(&mut queue).await?;
        let mut dead_letters = context
            .create_queue(&format!("{}-dead", self.name()), &[])
            .await?;
        let dead_letter_arn = arn(&mut dead_letters).await?;
        let policy =
            json!({ "deadLetterTargetArn": dead_letter_arn, "maxReceiveCount": 1 }).to_string();
        let name = format!("{}-source", self.name());
        let url = queue
            .connection
            .create_queue(
                &name,
                &[
                    (SPREAD, WIDE),
                    ("VisibilityTimeout", "0"),
                    ("RedrivePolicy", &policy),
                ],
            )
            .await?;
        let mut source = Queue {
            url,
            connection: context.connection(),
        };
        fill(&mut source).await?;
        while !source.receive(10).await?.is_empty() {}
        let redrive =
            json!({ "SourceArn": dead_letter_arn, "DestinationArn": arn(&mut queue).await? });
        queue
            .connection
            .call("StartMessageMoveTask", &redrive)
            .await?;
        Ok(())
    }

    pub async fn run(self, context: &Context<'_>, mut queue: Queue) -> Tally {
        let (mut window, mut tally, url) = (Window::new(self), self.tally(), queue.url.clone());
        let replace = async || {
            sleep(BACKLOG_LIFE).await;
            if has_exact_limits(context) {
                self.replace_backlog(context, &url).await.ok();
            }
        };
        let step = async || window.receive(context, &mut queue, &mut tally).await;
        tokio::join!(
            context.repeat(PERIOD, step),
            context.repeat(Duration::ZERO, replace)
        );
        tally
    }

    /// Consumes the queue's copy in another cluster for a while.
    pub async fn check_restored(self, context: &Context<'_>, mut queue: Queue, tally: &mut Tally) {
        let mut window = Window::new(self);
        for _ in 0..RESTORED_RECEIVES {
            window.receive(context, &mut queue, tally).await;
            sleep(PERIOD / 5).await;
        }
    }

    fn tally(self) -> Tally {
        match self {
            Self::Cap => Tally::new("cap", "no queue or group has more in flight than its cap"),
            Self::Rate => Tally::new("rate", "no queue or group is delivered above its rate"),
        }
    }

    /// The shortest time in which a limit of this `size` allows `count` deliveries.
    fn shortest(self, size: u32, count: u32) -> Duration {
        match self {
            Self::Cap => LEASE * u32::from(count > size),
            Self::Rate => Duration::from_secs(count.saturating_sub(size).into()) / size,
        }
    }
}

fn has_exact_limits(context: &Context<'_>) -> bool {
    let upgrade = context.session.plan.upgrade.as_ref();
    upgrade.is_none_or(Upgrade::has_exact_limits)
}

async fn set(queue: &mut Queue, attributes: &[(&str, String)]) -> anyhow::Result<()> {
    retry(async || {
        Ok(queue
            .connection
            .set_attributes(&queue.url, attributes)
            .await?)
    })
    .await
}

/// Each request draws a partition.
async fn fill(queue: &mut Queue) -> anyhow::Result<()> {
    let entries =
        ["a", "b", "c"].map(|group| json!({ "MessageBody": MARKER, "MessageGroupId": group }));
    for _ in 0..FILL_REQUESTS {
        retry(async || queue.send(entries.to_vec()).await).await?;
    }
    Ok(())
}

async fn arn(queue: &mut Queue) -> anyhow::Result<Value> {
    Ok(queue
        .connection
        .attributes(&queue.url)
        .await?
        .remove("QueueArn")
        .unwrap_or_default())
}

struct Window {
    limit: Limit,
    /// The group of each delivery and the start of its receive, latest first.
    deliveries: VecDeque<(String, Duration)>,
}

impl Window {
    fn new(limit: Limit) -> Self {
        Self {
            limit,
            deliveries: VecDeque::new(),
        }
    }

    async fn receive(&mut self, context: &Context<'_>, queue: &mut Queue, tally: &mut Tally) {
        let start = context.now();
        for message in queue.receive(10).await.unwrap_or_default() {
            let group = message.message_group.unwrap_or_default();
            self.check(&group, start..context.now() + context.tolerance, tally);
        }
    }

    fn check(&mut self, group: &str, call: Range<Duration>, tally: &mut Tally) {
        self.deliveries.push_front((group.to_owned(), call.start));
        self.deliveries.truncate(WINDOW);
        tally.count_case();
        for (scope, size, only) in [("queue", OF_QUEUE, None), ("group", OF_GROUP, Some(group))] {
            let deliveries = self.deliveries.iter();
            let in_scope = deliveries.filter(|(group, _)| only.is_none_or(|only| only == group));
            for (count, (_, start)) in (1..).zip(in_scope) {
                if *start + self.limit.shortest(size, count) > call.end {
                    return tally.violate(format!("a {scope} with a limit of {size} had {count} deliveries from {start:.3?} to {:.3?}", call.end));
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
                let (mut window, mut tally) = (Window::new(limit), limit.tally());
                for group in groups.split(' ') {
                    window.check(group, Duration::ZERO..Duration::ZERO, &mut tally);
                }
                window.check(
                    "a",
                    Duration::ZERO..Duration::from_millis(end_ms),
                    &mut tally,
                );
                assert_eq!(tally.check.violations, violations, "{limit:?} {groups}");
            }
        }
    }
}
