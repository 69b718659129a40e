//! The `ReplayPolicy` and `ReplayStatus` of a subscription.

use std::collections::BTreeMap;

use hikyaku_metadata::{SubscriptionRecord, SubscriptionState};
use hikyaku_queue::ReplayState;
use hikyaku_sns::error::{ErrorCode, SnsError};
use hikyaku_sns::subscription_attributes::SubscriptionAttributes;

use super::call::Call;
use super::errors::of_call;

/// How far the clock of a client may be ahead, in ms.
const CLOCK_SKEW_MS: u64 = 60_000;

/// The `ReplayStatus` of a replay that has ended early.
pub(crate) const FAILED: &str = "Failed";

/// Orders the replay that the policy in a subscription's new attributes describes, or removes its order.
pub(super) fn order(
    call: &Call<'_>,
    record: &SubscriptionRecord,
    attributes: &mut BTreeMap<String, String>,
) -> Result<(), SnsError> {
    let now_ms = call.node.clock().wall_ms();
    let period = SubscriptionAttributes(attributes).replay_period();
    if let Some((from_ms, until_ms)) = period {
        if call.topic()?.options().history_seconds.is_none() {
            return Err(SnsError::invalid(
                "ReplayPolicy: Topic ArchivePolicy attribute is missing",
            ));
        }
        if until_ms.unwrap_or(from_ms) > now_ms + CLOCK_SKEW_MS {
            return Err(SnsError::invalid(
                "ReplayPolicy: StartingPoint and EndingPoint must not be in the future",
            ));
        }
    }
    record.set_replay(attributes, period, now_ms);
    Ok(())
}

/// Fails if the latest record of the call's subscription has another replay than when the call began.
pub(super) fn check_unchanged(
    call: &Call<'_>,
    latest: &SubscriptionRecord,
) -> Result<(), SnsError> {
    if latest.replay() == call.subscription()?.replay() {
        return Ok(());
    }
    Err(SnsError::new(
        ErrorCode::InvalidState,
        "Invalid state: Another request has just changed the ReplayPolicy",
    ))
}

/// The `ReplayStatus` of a subscription to the call's topic, if it has a replay.
pub(crate) async fn status(
    call: &Call<'_>,
    record: &SubscriptionRecord,
) -> Result<Option<&'static str>, SnsError> {
    let Some(order) = record.replay() else {
        return Ok(None);
    };
    if record.state != SubscriptionState::Confirmed {
        return Ok(Some("Pending"));
    }
    let status = call.node.replay_status(call.topic()?, &order).await;
    Ok(Some(match status.map_err(of_call)?.state {
        ReplayState::Running => "In progress",
        ReplayState::Completed => "Completed",
        ReplayState::Cancelled | ReplayState::Failed => FAILED,
    }))
}
