//! Schedules and a scheduled rule whose ticks become due across outages and sleeps of the cluster.

use std::time::Duration;

use http::Method;
use serde_json::json;
use tokio::time::sleep;

use super::api::{arn, write_schedule};
use super::inbox::{self, Inbox, STANDARD};
use super::ledger::{Count, Expectation, violations};
use super::rules;
use super::schedules::{MINUTE, Version, one_time, recurring};
use crate::options::client::Client;

/// Enough that every partition is likely to have some.
const HOURLY_SCHEDULES: usize = 9;

/// After this time without a change, the leader of a bus waits for the next change of a rule.
const IDLE_TIME: Duration = Duration::from_secs(3);

const HOUR: Duration = Duration::from_hours(1);
const DAY: Duration = Duration::from_hours(24);

/// The ticks that have yet to arrive.
pub struct PendingTicks(Vec<Expectation>);

impl PendingTicks {
    /// For an outage of three days, which has to begin within a minute, shortly after midnight, and a sleep of two more.
    pub async fn create(mut client: Client) -> Self {
        inbox::create(client.clone()).await;
        rules::create_scheduled(client.clone(), "cron(0 12 * * ? *)").await;
        let now = Duration::from_secs(client.now().as_secs());
        let noon = (now.as_secs() / DAY.as_secs()) as u32 * DAY + DAY / 2;
        let mut ticks = Vec::from(
            [noon + 2 * DAY, noon + 4 * DAY].map(|tick| (rules::tick_labels(tick), tick)),
        );
        let (start, restart) = (now + 3 * MINUTE, now + 3 * DAY);
        // Ticks that are over 15 minutes late are skipped, except for the newest. The others keep their times.
        let of_rate = vec![
            restart - 12 * MINUTE,
            restart - 7 * MINUTE,
            restart - 2 * MINUTE,
            restart + 36 * HOUR - 2 * MINUTE,
        ];
        for (name, timing, times) in [
            ("overdue", one_time(now + DAY), vec![now + DAY]),
            ("later", one_time(now + 4 * DAY), vec![now + 4 * DAY]),
            (
                "ended",
                recurring("rate(1 hour)", start, now + 60 * HOUR),
                vec![start + 59 * HOUR],
            ),
            (
                "expired",
                recurring("rate(1 hour)", start, now + DAY),
                vec![],
            ),
            (
                "frequent",
                recurring("rate(5 minutes)", start, restart + 36 * HOUR),
                of_rate,
            ),
        ] {
            let version = Version { name, number: 0 };
            let definition = version.definition(timing, json!({ "Arn": arn("sqs", STANDARD) }));
            let created = write_schedule(&mut client, Method::POST, name, &definition).await;
            assert!(created.is_some(), "{definition} is rejected");
            ticks.extend(
                times
                    .into_iter()
                    .map(|tick| (vec![version.label(tick)], tick)),
            );
        }
        Self::of(ticks)
    }

    /// Schedules with `count` ticks an hour apart. The first one has arrived when this returns.
    pub async fn hourly(mut client: Client, count: u32) -> Self {
        inbox::create(client.clone()).await;
        let (start, mut ticks) = (Duration::from_secs(client.now().as_secs()), Vec::new());
        for schedule in 0..HOURLY_SCHEDULES {
            let name = &schedule.to_string();
            let version = Version { name, number: 0 };
            let timing = recurring("rate(1 hour)", start, start + count * HOUR);
            let definition = version.definition(timing, json!({ "Arn": arn("sqs", STANDARD) }));
            let created = write_schedule(&mut client, Method::POST, name, &definition).await;
            assert!(created.is_some(), "{definition} is rejected");
            let times = (0..count).map(|number| start + number * HOUR);
            ticks.extend(times.map(|tick| (vec![version.label(tick)], tick)));
        }
        let mut pending = Self::of(ticks);
        pending.expect_due(&client).await;
        pending
    }

    /// A daily rule and a daily schedule, whose first ticks are at the next noon.
    pub async fn at_next_noon(mut client: Client) -> Self {
        const EXPRESSION: &str = "cron(0 12 * * ? *)";
        inbox::create(client.clone()).await;
        rules::create_scheduled(client.clone(), EXPRESSION).await;
        let name = "daily";
        let version = Version { name, number: 0 };
        let timing = json!({ "ScheduleExpression": EXPRESSION });
        let definition = version.definition(timing, json!({ "Arn": arn("sqs", STANDARD) }));
        let created = write_schedule(&mut client, Method::POST, name, &definition).await;
        assert!(created.is_some(), "{definition} is rejected");
        let days = (client.now() + DAY / 2).as_secs() / DAY.as_secs();
        let noon = days as u32 * DAY + DAY / 2;
        Self::of(vec![
            (rules::tick_labels(noon), noon),
            (vec![version.label(noon)], noon),
        ])
    }

    /// The next tick of a rule that fires every minute. Its timer follows within a second after this returns.
    pub async fn of_a_rule_without_timer(client: Client) -> Self {
        inbox::create(client.clone()).await;
        sleep(IDLE_TIME).await;
        // The leader of the bus handles this change at once, and then pauses.
        rules::create_scheduled(client.clone(), "cron(0 12 * * ? *)").await;
        rules::create_scheduled(client.clone(), "cron(* * * * ? *)").await;
        let tick = Duration::from_mins(client.now().as_secs() / 60 + 1);
        Self::of(vec![(rules::tick_labels(tick), tick)])
    }

    fn of(ticks: Vec<(Vec<String>, Duration)>) -> Self {
        let expected = ticks.into_iter().map(|(labels, due)| Expectation {
            labels,
            count: Count::All,
            due,
            acknowledged: None,
        });
        Self(expected.collect())
    }

    /// Removes the ticks that a wrong time has fired; there must be some.
    pub async fn discard_arrived(client: &Client) {
        let mut inbox = Inbox::new(client);
        inbox.drain(&[]).await;
        assert!(!inbox.arrivals.is_empty());
    }

    /// Lets the machines sleep until the next ticks are due, and expects those.
    pub async fn expect_next(mut self, client: Client) -> Self {
        let next = self.0.iter().map(|tick| tick.due).min();
        client.sleep_machines_until(next.expect("a tick is pending"));
        self.expect_due(&client).await;
        self
    }

    /// Those that are due arrive once each, and nothing else does.
    pub async fn expect_due(&mut self, client: &Client) {
        let due: Vec<_> = self
            .0
            .extract_if(.., |tick| tick.due <= client.now())
            .collect();
        assert!(!due.is_empty());
        let mut inbox = Inbox::new(client);
        inbox.drain(&due).await;
        assert_eq!(violations(&due, &inbox.arrivals), [""; 0]);
    }
}
