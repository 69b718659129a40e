//! Delays and time to live.
//!
//! Each batch has a delayed message and one that expires sooner, which is never deleted. Once the first has arrived, the
//! second has expired by the partition's own clock, however far that lags.

use std::cell::RefCell;
use std::time::Duration;

use super::context::{Context, PERIOD, Queue, body, entry};
use super::ledger::Ledger;
use crate::report::Tally;

const DELAY: Duration = Duration::from_secs(3);
const TTL: &str = "Hikyaku.TtlSeconds";

pub async fn send(context: &Context<'_>, mut queue: Queue, delays: &RefCell<Ledger>) {
    let step = async || {
        let due = (context.now() + DELAY).saturating_sub(context.tolerance);
        let number = delays.borrow_mut().begin(due);
        // If this one expires early, it is lost.
        let mut delayed = entry(&body("delay", number), TTL, 86_400);
        delayed["DelaySeconds"] = DELAY.as_secs().into();
        let expiring = entry(&body("ttl", number), TTL, DELAY.as_secs() - 1);
        if queue.send(vec![expiring, delayed]).await.is_ok() {
            delays.borrow_mut().acknowledge(number);
        }
    };
    context.repeat(2 * PERIOD, step).await;
}

/// Checks a delivery of an expiring message, and returns whether it is a violation.
pub fn check_expiry(tally: &mut Tally, delays: &Ledger, number: u64, now: Duration) -> bool {
    let has_expired = delays.has_arrived(number);
    if has_expired {
        tally.violate(format!("message {number} was delivered at {now:.3?}, after a longer delay in its batch had ended"));
    }
    has_expired
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_has_expired_once_the_delayed_one_of_its_batch_has_arrived() {
        let (mut tally, mut delays) = (Tally::new("ttl", ""), Ledger::new("delay", ""));
        let numbers = [delays.begin(DELAY), delays.begin(DELAY)];
        delays.arrive(numbers[1], DELAY);
        let expired = numbers.map(|number| check_expiry(&mut tally, &delays, number, DELAY));
        assert_eq!((expired, tally.check.violations), ([false, true], 1));
    }
}
