//! The queue that numbered messages arrive in, its consumer, and their ledgers.

use std::cell::RefCell;
use std::time::Duration;

use anyhow::ensure;
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::context::{Context, PERIOD, Queue, parse};
use super::ledger::Ledger;
use super::timers::check_expiry;
use crate::client::Incoming;
use crate::report::Tally;
use crate::session::OUTAGE_LIMIT;

pub const INBOX: &str = "hikyaku-chaos-inbox";

/// How long the drain waits for duplicates, and for missing messages while its receives succeed and none of them arrives.
/// Each failover can delay a webhook by a minute.
const DRAIN_MIN: Duration = Duration::from_secs(5);
const DRAIN_MAX: Duration = Duration::from_mins(3);

/// How long the receives of the drain may keep failing.
const FAILURE_LIMIT: Duration = Duration::from_secs(45);

pub struct Inbox {
    expiries: RefCell<Tally>,
    pub delays: RefCell<Ledger>,
    pub ticks: RefCell<Ledger>,
    pub events: RefCell<Ledger>,
    pub webhooks: RefCell<Ledger>,
}

pub async fn create(context: &Context<'_>) -> anyhow::Result<Queue> {
    let attributes = [
        ("Hikyaku.OnExpiry", "Drop"),
        ("VisibilityTimeout", "1"),
        ("ReceiveMessageWaitTimeSeconds", "1"),
    ];
    context.create_queue(INBOX, &attributes).await
}

impl Inbox {
    pub fn new() -> Self {
        let ledger = |rule, guarantee| RefCell::new(Ledger::new(rule, guarantee));
        Self {
            expiries: Tally::new("time-to-live", "an expired message is never delivered").into(),
            delays: ledger("delay", "a delayed message arrives once, and not early"),
            ticks: ledger("schedule", "a tick arrives once, and not early"),
            events: ledger("event", "an event reaches its rule's target once"),
            webhooks: ledger("webhook", "a webhook gets each message at least once"),
        }
    }

    /// Consumes until the run is halted and the missing messages have had their time.
    pub async fn consume(&self, context: &Context<'_>, mut queue: Queue) -> anyhow::Result<()> {
        let [
            mut running_at,
            mut failed_at,
            mut succeeded_at,
            mut progress_at,
        ] = [Instant::now(); 4];
        let (mut has_noted_wait, mut missing) = (false, 0);
        loop {
            if let Ok(mut messages) = queue.receive(10).await {
                messages.retain(|message| self.record(message, context.now()));
                queue.delete(messages).await;
                succeeded_at = Instant::now();
            } else {
                sleep(PERIOD).await;
                failed_at = Instant::now();
            }
            if !*context.session.halt.borrow() {
                running_at = Instant::now();
            }
            if std::mem::replace(&mut missing, self.missing()) > missing {
                progress_at = Instant::now();
            }
            let needed = if missing == 0 { DRAIN_MIN } else { DRAIN_MAX };
            if running_at.max(failed_at).max(progress_at).elapsed() >= needed {
                return Ok(());
            }
            if !has_noted_wait && running_at.elapsed() > 2 * DRAIN_MIN {
                has_noted_wait = true;
                context
                    .session
                    .note("waiting for the last messages of the side loads");
            }
            let is_down = running_at.max(succeeded_at).elapsed() >= FAILURE_LIMIT;
            ensure!(
                !is_down && running_at.max(progress_at).elapsed() < OUTAGE_LIMIT,
                "receives keep failing"
            );
        }
    }

    /// Returns whether to delete the message.
    fn record(&self, message: &Incoming, now: Duration) -> bool {
        let event: Value = serde_json::from_str(&message.body).unwrap_or_default();
        let body = event["detail"]["body"].as_str().unwrap_or(&message.body);
        let (ledger, number) = match parse(body) {
            Some(("ttl", number)) => {
                let tally = &mut self.expiries.borrow_mut();
                return check_expiry(tally, &self.delays.borrow(), number, now);
            }
            Some(("delay", number)) => {
                // From now on, the other message of its batch must stay away.
                self.expiries.borrow_mut().count_case();
                (&self.delays, number)
            }
            Some(("tick", number)) => (&self.ticks, number),
            Some(("event", number)) => {
                let event_id = event["id"].as_str().unwrap_or_default();
                if self.events.borrow_mut().is_resent(number, event_id) {
                    return true;
                }
                (&self.events, number)
            }
            // A corrupted message stays missing in its ledger.
            _ => return true,
        };
        ledger
            .borrow_mut()
            .deliver(number, &message.message_id, message.receive_count, now);
        true
    }

    fn missing(&self) -> usize {
        let ledgers = [&self.delays, &self.ticks, &self.events, &self.webhooks];
        ledgers
            .iter()
            .map(|ledger| ledger.borrow().missing().count())
            .sum()
    }

    pub fn finish(self, is_drained: bool) -> impl Iterator<Item = Tally> {
        let ledgers = [self.delays, self.ticks, self.events, self.webhooks];
        let tallies = ledgers.map(|ledger| ledger.into_inner().finish(is_drained));
        [self.expiries.into_inner()].into_iter().chain(tallies)
    }
}
