//! Schedules and a scheduled rule across an outage of three days, and a sleep of two more.

use std::time::Duration;

use http::Method;
use serde_json::json;

use super::api::{arn, write_schedule};
use super::inbox::{self, Inbox, STANDARD};
use super::ledger::{Count, Expectation, violations};
use super::rules;
use super::schedules::{MINUTE, Version, one_time, recurring};
use crate::options::client::Client;

const DAY: Duration = Duration::from_hours(24);

/// The ticks that have yet to arrive.
pub struct PendingTicks(Vec<Expectation>);

impl PendingTicks {
    /// The outage has to begin within a minute, shortly after midnight.
    pub async fn create(mut client: Client) -> Self {
        inbox::create(client.clone()).await;
        rules::create_scheduled(client.clone(), "cron(0 12 * * ? *)").await;
        let now = Duration::from_secs(client.now().as_secs());
        let noon = (now.as_secs() / DAY.as_secs()) as u32 * DAY + DAY / 2;
        let mut ticks =
            Vec::from([noon, noon + 3 * DAY].map(|tick| (rules::tick_labels(tick), tick)));
        let (start, restart) = (now + 3 * MINUTE, now + 3 * DAY);
        // The first tick stands for all that are over 15 minutes late. The others keep their times.
        let of_rate = vec![
            start,
            restart - 12 * MINUTE,
            restart - 7 * MINUTE,
            restart - 2 * MINUTE,
            restart + 3 * MINUTE,
        ];
        for (name, timing, times) in [
            ("overdue", one_time(now + DAY), vec![now + DAY]),
            ("later", one_time(now + 4 * DAY), vec![now + 4 * DAY]),
            (
                "ended",
                recurring("rate(1 hour)", start, now + DAY),
                vec![start],
            ),
            (
                "frequent",
                recurring("rate(5 minutes)", start, now + 4 * DAY),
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
        let expected = ticks.into_iter().map(|(labels, due)| Expectation {
            labels,
            count: Count::All,
            due,
            acknowledged: None,
        });
        Self(expected.collect())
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
