//! The owner of a FIFO queue, who widens and narrows it while others use it.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::timeout;

use crate::client::Connection;
use crate::plan::Plan;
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

/// The changes that the owner makes in a run.
#[derive(Clone, Copy)]
pub(crate) struct Changes {
    /// A change of scope forgets the deduplication ids from before format level 25. Operators are told to let one deduplication
    /// window pass after the finalization, and a run with an upgrade does not wait that long.
    keeps_scope: bool,
}

impl Changes {
    pub(crate) fn of(plan: &Plan) -> Self {
        Self {
            keeps_scope: plan.upgrade.is_some(),
        }
    }

    /// The attributes of the change with this number.
    pub(crate) fn attributes(self, number: usize) -> Vec<(&'static str, String)> {
        let mut attributes = fifo_change(number);
        attributes.retain(|(name, _)| !self.keeps_scope || *name == SPREAD);
        attributes
    }
}

/// Makes a change after each `interval`, until `stop` is true.
pub(crate) async fn change_spread(
    target: Target,
    mut connection: Connection,
    changes: Changes,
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
            .set_attributes(&mut connection, &changes.attributes(number))
            .await
            .ok();
        number += 1;
    }
}
