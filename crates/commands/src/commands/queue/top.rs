//! `hikyaku top`: the queues whose messages become more or fewer, and how fast.

use super::overview::{ListedQueue, Overview, Owner};
use crate::commands::block_on;
use crate::connection::TenantArgs;
use crate::output::keyboard::wait_for_quit;
use crate::output::table::{Cell, Table};
use crate::output::{clear_screen, note};
use clap::Args;
use hikyaku_admin_api::QueueStats;
use hikyaku_units::{seconds, within};
use serde_json::Value;
use std::collections::BTreeMap;
use std::io::{IsTerminal, stdin, stdout};
use std::time::Duration;
use tokio::time::{Instant, sleep};

#[derive(Debug, Args)]
pub struct Top {
    #[command(flatten)]
    args: TenantArgs,

    /// The refresh interval, in seconds. Growth rates are averaged over it.
    #[arg(long, value_name = "SECONDS", default_value_t = 2, value_parser = within(seconds, 1..=3_600))]
    interval: u64,

    /// Exit after this many refreshes. By default, runs until you press `q`, or prints once if not on a terminal.
    #[arg(long, value_name = "COUNT")]
    count: Option<u64>,

    /// The maximum number of queues to show.
    #[arg(long, value_name = "QUEUES", default_value_t = 20)]
    max: usize,

    /// Show the queues of all tenants.
    #[arg(long)]
    all_tenants: bool,
}

/// Queues by tenant and name.
type Snapshot = BTreeMap<(Option<Owner>, String), ListedQueue>;

/// What is in a queue, and how fast that changes.
#[derive(Debug)]
struct Moving {
    queue: ListedQueue,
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
        let mut overview = Overview::open(&self.args, self.all_tenants).await?;
        let (first, _) = overview.read("").await?;
        let (mut before, mut since) = (by_name(first), Instant::now());
        let mut shown = 0;
        while times.is_none_or(|times| shown < times) {
            sleep(Duration::from_secs(self.interval)).await;
            let (queues, listing) = overview.read("").await?;
            if is_refreshed {
                clear_screen();
            }
            listing.warn_if_incomplete();
            let now = by_name(queues);
            let mut moving = moving(&before, &now, since.elapsed().as_secs_f64());
            let active = moving.len();
            moving.truncate(self.max);
            (before, since) = (now, Instant::now());
            if active == 0 {
                note("no active queues");
            }
            if before.is_empty() {
                overview.suggest_all_tenants(&self.args, "").await;
            }
            let output = &self.args.connection.output;
            output.print(&table(&overview, &moving), || {
                moving.iter().map(json_of).collect()
            })?;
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

fn by_name(queues: Vec<ListedQueue>) -> Snapshot {
    let named = |queue: ListedQueue| ((queue.owner.clone(), queue.stats.name.clone()), queue);
    queues.into_iter().map(named).collect()
}

/// The queues that changed or have consumers at work; those that grow fastest first.
fn moving(before: &Snapshot, now: &Snapshot, seconds: f64) -> Vec<Moving> {
    let moving = now.iter().filter_map(|(name, queue)| {
        let before = before.get(name).map(|it| &it.stats);
        let earlier = before.map_or(0, QueueStats::messages);
        let growth = (queue.stats.messages() as f64 - earlier as f64) / seconds;
        let moves = growth != 0.0 || before.is_some_and(|it| is_used(it, &queue.stats));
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

fn table(overview: &Overview, moving: &[Moving]) -> Table {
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
    let mut table = overview.table(&columns).csv_name("GROWTH/S", "grows_per_s");
    for Moving {
        queue: listed,
        growth,
    } in moving
    {
        let queue = &listed.stats;
        // SQS endpoints do not report rates.
        let rate = |rate: Option<f64>| rate.map_or_else(String::new, |rate| format!("{rate:.1}"));
        table.row(
            listed.row([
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
            ]),
        );
    }
    table
}

fn json_of(moving: &Moving) -> Value {
    let mut json = moving.queue.json();
    json["GrowthPerSecond"] = moving.growth.into();
    json
}

#[cfg(test)]
mod tests {
    use super::{ListedQueue, by_name, moving};
    use hikyaku_admin_api::{QueueStats, v1};

    #[test]
    fn queues_of_the_same_name_in_two_tenants_are_distinct() {
        let queues = |counts: [u64; 2]| {
            let queues = ["1", "2"]
                .into_iter()
                .zip(counts)
                .map(|(tenant, visible)| v1::Queue {
                    tenant: tenant.to_owned(),
                    visible,
                    ..v1::Queue::default()
                });
            by_name(queues.map(ListedQueue::from).collect())
        };
        let moving = moving(&queues([1, 9]), &queues([3, 9]), 1.0);
        let shown = moving
            .iter()
            .map(|it| (it.queue.json()["Tenant"].take(), it.growth));
        assert!(shown.eq([(serde_json::json!("1"), 2.0)]));
    }

    #[test]
    fn queues_that_grow_come_first_and_those_that_rest_are_left_out() {
        let queues = |numbers: [(u64, u64); 4]| {
            let names = ["drained", "growing", "resting", "used"];
            let queues = names.into_iter().zip(numbers);
            let queue = |(name, (visible, in_flight)): (&str, (u64, u64))| {
                let stats = QueueStats {
                    name: name.to_owned(),
                    visible,
                    in_flight,
                    ..QueueStats::default()
                };
                ListedQueue { owner: None, stats }
            };
            by_name(queues.map(queue).collect())
        };
        let before = queues([(10, 0), (1, 0), (5, 0), (3, 1)]);
        let now = queues([(0, 0), (5, 0), (5, 0), (2, 2)]);
        let moving = moving(&before, &now, 2.0);
        let shown = moving
            .iter()
            .map(|it| (it.queue.stats.name.as_str(), it.growth));
        let expected = [("growing", 2.0), ("used", 0.0), ("drained", -5.0)];
        assert!(shown.eq(expected));
    }
}
