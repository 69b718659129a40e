//! One-time schedules that send to the inbox. They are kept afterwards, so that a retried creation adds no tick.

use std::cell::RefCell;
use std::time::{Duration, UNIX_EPOCH};

use chrono::DateTime;

use super::context::{Context, PERIOD, body};
use super::inbox::INBOX;
use super::ledger::Ledger;

/// From the creation of a schedule to its tick, so that a failover can come between them.
const LEAD: Duration = Duration::from_secs(4);

/// An expression drops the fraction of its second, and the cluster's wall clock is accurate to 250 ms.
const PRECISION: Duration = Duration::from_millis(1_250);

pub async fn send(context: &Context<'_>, ticks: &RefCell<Ledger>) {
    let step = async || {
        let due = (context.now() + LEAD).saturating_sub(PRECISION + context.tolerance);
        let number = ticks.borrow_mut().begin(due);
        let time = DateTime::UNIX_EPOCH + UNIX_EPOCH.elapsed().unwrap_or_default() + LEAD;
        let name = format!("hikyaku-chaos-{number}");
        let at = time.format("at(%FT%T)").to_string();
        let input = format!("Input={}", body("tick", number));
        let command = ["schedule", "create", &name, &at, INBOX, &input];
        if context.hikyaku(&command).await.is_ok() {
            ticks.borrow_mut().acknowledge(number);
        }
    };
    context.repeat(2 * PERIOD, step).await;
}
