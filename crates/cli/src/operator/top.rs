//! `hikyaku top`: the queues whose messages become more or fewer, and how fast.

use super::keyboard::wait_for_quit;
use super::listing::Listing;
use super::output::clear_screen;
use super::sqs::TenantQueues;
use super::table::{Cell, Table};
use super::{TenantArgs, block_on, note};
use clap::{Args, value_parser};
use hikyaku_admin_api::QueueStats;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::{IsTerminal, stdin, stdout};
use std::time::Duration;
use tokio::time::{Instant, sleep};

#[derive(Debug, Args)]
pub struct Top {
    #[command(flatten)]
    args: TenantArgs,

    /// The refresh interval, in seconds. Growth rates are averaged over it.
    #[arg(long, value_name = "SECONDS", default_value_t = 2, value_parser = value_parser!(u64).range(1..=3_600))]
    interval: u64,

    /// Exit after this many refreshes. By default, runs until you press `q`, or prints once if not on a terminal.
    #[arg(long, value_name = "COUNT")]
    count: Option<u64>,

    /// The maximum number of queues to show.
    #[arg(long, value_name = "QUEUES", default_value_t = 20)]
    max: usize,
}

/// What is in a queue, and how fast that changes.
#[derive(Debug)]
struct Moving {
    queue: QueueStats,
    /// Messages a second; below zero where they become fewer.
    growth: f64,
}

impl Top {
    pub fn run(self) -> anyhow::Result<()> {
        let has_keyboard = stdin().is_terminal() && stdout().is_terminal();
        block_on(async {
            tokio::select! {
                biased;
                quit = wait_for_quit(), if has_keyboard => Ok(quit?),
                result = self.watch(has_keyboard) => result,
            }
        })
    }

    async fn watch(self, has_keyboard: bool) -> anyhow::Result<()> {
        let is_refreshed = stdout().is_terminal();
        let times = self.count.or((!is_refreshed).then_some(1));
        let mut tenant = TenantQueues::open(&self.args).await?;
        let first = Listing::read(&mut tenant, "").await?;
        let (mut before, mut since) = (by_name(first), Instant::now());
        let mut shown = 0;
        while times.is_none_or(|times| shown < times) {
            sleep(Duration::from_secs(self.interval)).await;
            let listing = Listing::read(&mut tenant, "").await?;
            if is_refreshed {
                clear_screen();
            }
            listing.warn_if_incomplete();
            let now = by_name(listing);
            let mut moving = moving(&before, &now, since.elapsed().as_secs_f64());
            let active = moving.len();
            moving.truncate(self.max);
            (before, since) = (now, Instant::now());
            if active == 0 {
                note("no active queues");
            }
            let output = &self.args.connection.output;
            output.print(&table(&moving), || moving.iter().map(json_of).collect())?;
            if active > self.max {
                note(&format!(
                    "showing {} of {active} active queues; --max shows more",
                    self.max
                ));
            }
            if has_keyboard && times.is_none() {
                note("press q to quit");
            }
            shown += 1;
        }
        Ok(())
    }
}

fn by_name(listing: Listing) -> BTreeMap<String, QueueStats> {
    let named = |queue: QueueStats| (queue.name.clone(), queue);
    listing.queues.into_iter().map(named).collect()
}

/// The queues that changed or have consumers at work; those that grow fastest first.
fn moving(
    before: &BTreeMap<String, QueueStats>,
    now: &BTreeMap<String, QueueStats>,
    seconds: f64,
) -> Vec<Moving> {
    let moving = now.iter().filter_map(|(name, queue)| {
        let earlier = before.get(name).map_or(0, QueueStats::messages);
        let growth = (queue.messages() as f64 - earlier as f64) / seconds;
        let moves = growth != 0.0 || before.get(name).is_some_and(|it| is_used(it, queue));
        moves.then(|| Moving {
            queue: queue.clone(),
            growth,
        })
    });
    let mut moving: Vec<Moving> = moving.collect();
    moving.sort_by(|one, other| other.growth.total_cmp(&one.growth));
    moving
}

/// Whether messages came and went, although the total is unchanged.
fn is_used(before: &QueueStats, now: &QueueStats) -> bool {
    let counts = |it: &QueueStats| (it.visible, it.in_flight, it.delayed);
    now.sent_per_second.is_some_and(|rate| rate > 0.0) || counts(before) != counts(now)
}

fn table(moving: &[Moving]) -> Table {
    let columns = [
        "QUEUE",
        "GROWTH/S",
        "SENT/S",
        "DELETED/S",
        "VISIBLE",
        "IN FLIGHT",
        "DELAYED",
        "OLDEST",
    ];
    let mut table = Table::new(&columns).csv_name("GROWTH/S", "grows_per_s");
    for Moving { queue, growth } in moving {
        // SQS endpoints do not report rates.
        let rate = |rate: Option<f64>| rate.map_or_else(String::new, |rate| format!("{rate:.1}"));
        table.row([
            queue.name.as_str().into(),
            format!("{growth:+.1}").into(),
            rate(queue.sent_per_second).into(),
            rate(queue.deleted_per_second).into(),
            queue.visible.to_string().into(),
            queue.in_flight.to_string().into(),
            queue.delayed.to_string().into(),
            queue
                .oldest_seconds
                .map_or_else(|| "".into(), Cell::Seconds),
        ]);
    }
    table
}

fn json_of(moving: &Moving) -> Value {
    let mut json = json!(moving.queue);
    json["GrowthPerSecond"] = moving.growth.into();
    json
}

#[cfg(test)]
mod tests {
    use super::moving;
    use hikyaku_admin_api::QueueStats;
    use std::collections::BTreeMap;

    #[test]
    fn queues_that_grow_come_first_and_those_that_rest_are_left_out() {
        let queues = |numbers: [(u64, u64); 4]| -> BTreeMap<String, QueueStats> {
            let names = ["drained", "growing", "resting", "used"];
            let queues = names.into_iter().zip(numbers);
            let queue = |(name, (visible, in_flight)): (&str, (u64, u64))| {
                let queue = QueueStats {
                    name: name.to_owned(),
                    visible,
                    in_flight,
                    ..QueueStats::default()
                };
                (name.to_owned(), queue)
            };
            queues.map(queue).collect()
        };
        let before = queues([(10, 0), (1, 0), (5, 0), (3, 1)]);
        let now = queues([(0, 0), (5, 0), (5, 0), (2, 2)]);
        let moving = moving(&before, &now, 2.0);
        let shown = moving.iter().map(|it| (it.queue.name.as_str(), it.growth));
        let expected = [("growing", 2.0), ("used", 0.0), ("drained", -5.0)];
        assert!(shown.eq(expected));
    }
}
