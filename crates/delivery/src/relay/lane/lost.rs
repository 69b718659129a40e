//! Passes the items whose body every replica has lost, because they would block their outbox for ever.
//!
//! The outbox of a FIFO queue waits for an operator instead. Only the body has the item's message group, so any later item
//! might overtake it.

use std::time::Duration;

use hikyaku_cluster::CallError;
use hikyaku_cluster::extension::Request;
use hikyaku_queue::{Destination, Item, Operation, Report};

use super::Lane;

/// How long a body must have been lost before it is given up, since a read error can pass.
const LOST_FOR: Duration = Duration::from_secs(20);

impl Lane<'_> {
    /// Whether an item that has just failed to be read will never be readable.
    pub(super) fn is_lost(self, item: &Item) -> bool {
        let body = item.body();
        let unreadable = self.source.group().unreadable();
        unreadable.is_lost_for((body.index, body.ordinal), LOST_FOR)
    }

    /// Drops the first item of a batch, and records that as a failure of its subscription. After an error, the item stays.
    pub(super) async fn drop_lost(
        self,
        destination: Destination,
        batch: &[(Item, u64)],
    ) -> Result<(), CallError> {
        let (item, _) = batch[0];
        let partition = self.source.partition();
        let report = Operation::Report(Report {
            failed: 1,
            error: Some(
                "a message was dropped, because it is corrupted on all replicas".to_owned(),
            ),
            ..Report::new(item.subscription)
        });
        let request = Request::new(partition, item.topic, report);
        if let Err(error) = self.node.router().call(&request).await
            && is_transient(error)
        {
            return Err(error);
        }
        tracing::error!(
            partition = partition.0,
            topic = item.topic.0,
            body = %item.body(),
            "dropped a published message that is corrupted on all replicas"
        );
        self.drop_items(destination, &batch[..1]);
        Ok(())
    }
}

/// Whether a failed report is retried. A lasting rejection, as for a deleted topic, must not block the outbox. The log and
/// the metrics still show the loss.
fn is_transient(error: CallError) -> bool {
    matches!(error, CallError::Unavailable { .. } | CallError::Overloaded)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_is_retried_after_a_timeout_or_overload_but_not_for_a_deleted_topic() {
        assert!(is_transient(CallError::Overloaded));
        assert!(is_transient(CallError::Unavailable { no_effect: true }));
        assert!(is_transient(CallError::Unavailable { no_effect: false }));
        // The lane would take this error for the deletion of its destination.
        assert!(!is_transient(CallError::QueueGone));
    }
}
