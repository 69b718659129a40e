//! The owner of a FIFO queue, who widens and narrows it while others use it.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::timeout;

use crate::client::Connection;
use crate::recorder::Target;

const SCOPE: &str = "DeduplicationScope";
const LIMIT: &str = "FifoThroughputLimit";
const SPREAD: &str = "Hikyaku.Spread";

/// What the owner sets, one after the other. An empty spread leaves the width to the cluster.
///
/// Each change names the spread, so a server that cannot keep deduplication across a change of scope rejects it as a whole.
const CHANGES: [&[(&str, &str)]; 5] = [
    &[(SCOPE, "messageGroup"), (SPREAD, "2")],
    &[(SCOPE, "messageGroup"), (SPREAD, "3")],
    &[(SCOPE, "queue"), (LIMIT, "perQueue"), (SPREAD, "")],
    &[
        (SCOPE, "messageGroup"),
        (LIMIT, "perMessageGroupId"),
        (SPREAD, ""),
    ],
    &[(SCOPE, "messageGroup"), (SPREAD, "1")],
];

/// The attributes of the owner's change with this number.
pub fn fifo_change(number: usize) -> Vec<(&'static str, String)> {
    let change = CHANGES[number % CHANGES.len()].iter();
    change
        .map(|(name, value)| (*name, (*value).to_owned()))
        .collect()
}

/// Makes a change after each `interval`, until `stop` is true.
pub(crate) async fn change_spread(
    target: Target,
    mut connection: Connection,
    interval: Duration,
    mut stop: watch::Receiver<bool>,
) {
    let mut number = 0;
    while timeout(interval, stop.wait_for(|stop| *stop))
        .await
        .is_err()
    {
        // A failure does not matter: the next change follows soon.
        target
            .set_attributes(&mut connection, &fifo_change(number))
            .await
            .ok();
        number += 1;
    }
}
