//! One-time schedules that send to the inbox. They are deleted only minutes later, so that a retried creation adds no tick.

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

/// The latest schedules, which are not deleted.
const KEPT: u64 = 256;

fn name(number: u64) -> String {
    format!("hikyaku-chaos-{number}")
}

pub async fn send(context: &Context<'_>, ticks: &RefCell<Ledger>) {
    let mut oldest = 0;
    let step = async || {
        let due = (context.now() + LEAD).saturating_sub(PRECISION + context.tolerance);
        let number = ticks.borrow_mut().begin(due);
        let time = DateTime::UNIX_EPOCH + UNIX_EPOCH.elapsed().unwrap_or_default() + LEAD;
        let name = name(number);
        let at = time.format("at(%FT%T)").to_string();
        let input = format!("Input={}", body("tick", number));
        let command = ["schedule", "create", &name, &at, INBOX, &input];
        if context.hikyaku(&command).await.is_ok() {
            ticks.borrow_mut().acknowledge(number);
        }
        // One whose tick is missing may still fire.
        while oldest + KEPT < number
            && ticks.borrow().missing().next() != Some(oldest)
            && delete(context, oldest).await
        {
            oldest += 1;
        }
    };
    context.repeat(3 * PERIOD, step).await;
}

/// Returns whether the schedule is gone.
async fn delete(context: &Context<'_>, number: u64) -> bool {
    let command = ["schedule", "delete", &name(number), "--yes"];
    let error = context.hikyaku(&command).await.err();
    error.is_none_or(|error| error.to_string().contains("does not exist"))
}
