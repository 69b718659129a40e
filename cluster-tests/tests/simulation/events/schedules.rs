//! The life of one schedule: it is created, and may be changed once around its first tick.
//!
//! No request is repeated, because a late first attempt could undo what followed it.

use std::ops::Range;
use std::time::Duration;

use hikyaku_chaos::recorder::TENANT;
use http::Method;
use rand::RngExt;
use rand::rngs::StdRng;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::api::{arn, timestamp, write_schedule};
use super::inbox::{FIFO, STANDARD, TOPIC};
use super::ledger::{Count, Expectation, SKEW, TOLERANCE};
use super::rules::TICK_SOURCE;
use crate::options::client::Client;
use crate::runner::FIRED;

pub const MINUTE: Duration = Duration::from_secs(60);

/// Of a recurring schedule.
const TICKS: u32 = 3;

/// How much later a postponed schedule fires.
const POSTPONEMENT: Duration = Duration::from_secs(4);

/// From the creation of a schedule to when its last tick is due, at most.
pub const LIFETIME: Duration = Duration::from_secs(190);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Change {
    Input,
    Disable,
    Delete,
    /// Only of a one-time schedule.
    Postpone,
}

/// One definition of a schedule.
#[derive(Clone, Copy)]
pub struct Version<'a> {
    pub name: &'a str,
    pub number: u8,
}

impl Version<'_> {
    pub fn label(self, tick: Duration) -> String {
        format!(
            "schedule {} version {} {}",
            self.name,
            self.number,
            timestamp(tick)
        )
    }

    /// Completes the members that say when it fires, and those of its target.
    pub fn definition(self, mut timing: Value, mut target: Value) -> Value {
        let label = format!(
            "|schedule {} version {} <aws.scheduler.scheduled-time>|",
            self.name, self.number
        );
        target["Input"] = json!(json!({ "label": label }).to_string());
        target["RoleArn"] = json!(format!("arn:aws:iam::{TENANT}:role/unused"));
        timing["Target"] = target;
        if timing["FlexibleTimeWindow"].is_null() {
            timing["FlexibleTimeWindow"] = json!({ "Mode": "OFF" });
        }
        timing
    }
}

pub fn one_time(tick: Duration) -> Value {
    json!({ "ScheduleExpression": format!("at({})", timestamp(tick).trim_end_matches('Z')) })
}

pub fn recurring(expression: &str, start: Duration, end: Duration) -> Value {
    json!({ "ScheduleExpression": expression, "StartDate": start.as_secs(), "EndDate": end.as_secs() })
}

/// What clients expect of one schedule.
pub struct Expected {
    ticks: Vec<Expectation>,
    is_recurring: bool,
    start: Duration,
    /// From the request to the response of each write.
    writes: Vec<Range<Duration>>,
}

impl Expected {
    /// A recurring schedule may skip ticks if wrong clocks were corrected during a second outage, as the manual says.
    pub fn ticks(mut self, client: &Client) -> Vec<Expectation> {
        let periods = self.skipped_periods(client);
        for tick in &mut self.ticks {
            let may_skip = periods.iter().any(|period| period.contains(&tick.due));
            if self.is_recurring && tick.count == Count::One && may_skip {
                tick.count = Count::AtMostOne;
            }
        }
        self.ticks
    }

    /// For each write that counts as later than it was, the period between its two times.
    fn skipped_periods(&self, client: &Client) -> Vec<Range<Duration>> {
        if client.slept.needs_recovery_during_hold() {
            return Vec::from_iter([Duration::ZERO..Duration::MAX]);
        }
        let now = client.now();
        let hold = client.slept.corrected_hold();
        let periods = self.writes.iter().filter_map(|write| {
            let delay = hold.delay_of(write, now);
            // A start date is rounded down to a second.
            let earliest = write.start - Duration::from_secs(1) - SKEW;
            (!delay.is_zero()).then_some(earliest..write.end + delay)
        });
        periods
            .filter(|period| !keeps_first_tick(period.end, self.start))
            .collect()
    }
}

/// A schedule skips the ticks before its creation, unless it has started within a minute.
fn keeps_first_tick(created: Duration, start: Duration) -> bool {
    created + TOLERANCE < start + MINUTE
}

pub async fn run(mut client: Client, number: usize, mut rng: StdRng) -> Expected {
    let name = &number.to_string();
    let [old, new] = [0, 1].map(|number| Version { name, number });
    let start = Duration::from_secs(client.now().as_secs() + rng.random_range(0..6));
    let ((timing, ticks), target) = (draw_timing(&mut rng, start), draw_target(&mut rng));
    let is_recurring = ticks.len() > 1;
    let definition = old.definition(timing.clone(), target.clone());
    let creation_began = client.now();
    let created = write_schedule(&mut client, Method::POST, name, &definition).await;
    let creation = creation_began..client.now();
    println!("{:?} created {created:?} {definition}", client.now());
    let created = created.filter(|time| keeps_first_tick(*time, start));
    let expect = |versions: &[Version<'_>], tick: Duration, count, acknowledged| Expectation {
        labels: versions.iter().map(|version| version.label(tick)).collect(),
        count,
        due: tick - SKEW,
        acknowledged,
    };
    if created.is_none() || rng.random_bool(0.3) {
        let count = created.map_or(Count::AtMostOne, |_| Count::One);
        let ticks = ticks
            .iter()
            .map(|tick| expect(&[old], *tick, count, created))
            .collect();
        return Expected {
            ticks,
            is_recurring,
            start,
            writes: vec![creation],
        };
    }

    sleep(Duration::from_millis(rng.random_range(0..4_000))).await;
    let changes = [
        Change::Input,
        Change::Disable,
        Change::Delete,
        if ticks.len() == 1 {
            Change::Postpone
        } else {
            Change::Input
        },
    ];
    let change = changes[rng.random_range(0..changes.len())];
    let (method, request) = match change {
        Change::Input => (Method::PUT, new.definition(timing, target)),
        Change::Postpone => (
            Method::PUT,
            new.definition(one_time(start + POSTPONEMENT), target),
        ),
        Change::Delete => (Method::DELETE, json!({})),
        Change::Disable => {
            let mut disabled = definition;
            disabled["State"] = json!("DISABLED");
            (Method::PUT, disabled)
        }
    };
    let change_began = client.now();
    let changed = write_schedule(&mut client.clone(), method, name, &request).await;
    let writes = vec![creation, change_began..client.now()];
    println!(
        "{:?} schedule {name}: {change:?} at {changed:?}",
        client.now()
    );
    println!("{FIRED}Schedule{change:?} {}", u8::from(changed.is_some()));

    let mut expected = Vec::new();
    for tick in ticks {
        let is_cancelled = changed.is_some_and(|time| time < tick - SKEW);
        expected.push(expect(
            &[old],
            tick,
            if is_cancelled {
                Count::None
            } else {
                Count::AtMostOne
            },
            changed,
        ));
        if change == Change::Input {
            expected.push(expect(&[old, new], tick, Count::One, changed));
        }
    }
    if change == Change::Postpone {
        let postponed = expect(
            &[new],
            start + POSTPONEMENT,
            changed.map_or(Count::AtMostOne, |_| Count::One),
            changed,
        );
        let mut either = expect(&[old], start, Count::AtLeastOne, changed);
        either.labels.extend(postponed.labels.clone());
        expected.extend([postponed, either]);
    }
    Expected {
        ticks: expected,
        is_recurring,
        start,
        writes,
    }
}

/// The members that say when a schedule fires, and its ticks.
fn draw_timing(rng: &mut StdRng, start: Duration) -> (Value, Vec<Duration>) {
    let end = start + TICKS * MINUTE;
    let next_minute = Duration::from_secs(start.as_secs().next_multiple_of(60));
    let (mut timing, first, count) = match rng.random_range(0..5) {
        0 => (
            recurring("cron(* * * * ? *)", start, end),
            next_minute,
            TICKS,
        ),
        1 | 2 => (recurring("rate(1 minute)", start, end), start, TICKS),
        _ => (one_time(start), start, 1),
    };
    if rng.random_bool(0.15) {
        timing["FlexibleTimeWindow"] = json!({ "Mode": "FLEXIBLE", "MaximumWindowInMinutes": 1 });
    }
    if rng.random() {
        timing["ActionAfterCompletion"] = json!("DELETE");
    }
    (
        timing,
        (0..count).map(|number| first + number * MINUTE).collect(),
    )
}

fn draw_target(rng: &mut StdRng) -> Value {
    match rng.random_range(0..6) {
        0 => json!({ "Arn": arn("sqs", FIFO), "SqsParameters": { "MessageGroupId": "schedules" } }),
        1 => json!({ "Arn": arn("sns", TOPIC) }),
        2 => json!({
            "Arn": arn("events", "event-bus/default"),
            "EventBridgeParameters": { "Source": TICK_SOURCE, "DetailType": "tick" },
        }),
        3 => {
            json!({ "Arn": arn("sqs", "missing"), "DeadLetterConfig": { "Arn": arn("sqs", STANDARD) } })
        }
        _ => json!({ "Arn": arn("sqs", STANDARD) }),
    }
}
