//! The `ReplayPolicy` and `ReplayStatus` of a subscription.

use std::collections::BTreeMap;

use hikyaku_metadata::{Feature, QueueRecord, SubscriptionRecord, SubscriptionState};
use hikyaku_queue::ReplayState;
use hikyaku_sns::archive::{ARCHIVE_POLICY, retention_seconds};
use hikyaku_sns::error::{ErrorCode, SnsError};
use hikyaku_sns::request::GivenAttributes;
use hikyaku_sns::subscription_attributes::SubscriptionAttributes;

use super::call::Call;
use super::errors::of_call;

/// How far the clock of a client may be ahead, in ms.
const CLOCK_SKEW_MS: u64 = 60_000;

/// How far the clock of the process that has reported an archive's beginning may be ahead of this one, in ms.
const PEER_SKEW_MS: u64 = 1_000;

/// How long a client may take from reading an archive's beginning to starting a replay there, in ms.
const REPORT_AGE_MS_MAX: u64 = 600_000;

/// Two replays that are ordered within this time count as concurrent, in ms.
const CONCURRENT_MS: u64 = 1_000;

/// The `ReplayStatus` of a replay that has ended early.
pub(crate) const FAILED: &str = "Failed";
const IN_PROGRESS: &str = "In progress";

/// Orders the replay that the policy in a subscription's new attributes describes, or removes its order.
pub(super) fn order(
    call: &Call<'_>,
    record: &SubscriptionRecord,
    attributes: &mut BTreeMap<String, String>,
) -> Result<(), SnsError> {
    let now_ms = call.node.clock().wall_ms();
    let period = period_to_replay(call, attributes);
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
        let topic = call.topic()?;
        if until_ms.is_some() && call.delivery.log_limit.allows(call.tenant.id) {
            tracing::warn!(tenant = %call.tenant.id, topic = topic.own_name(), "a subscription gets no new messages while its ReplayPolicy has an EndingPoint");
        }
    }
    record.set_replay(attributes, period, now_ms);
    Ok(())
}

/// The `BeginningArchiveTime` of a topic at the time of day `now_ms`; `None` without an archive.
pub(super) fn archive_beginning_ms(topic: &QueueRecord, now_ms: u64) -> Option<u64> {
    let start_ms = topic.history_start_ms(now_ms)?;
    // A creation in the future was dated by wrong clocks. No replay could start there.
    if topic.created_at_ms > now_ms + CLOCK_SKEW_MS {
        return Some(start_ms);
    }
    Some(start_ms.max(topic.created_at_ms))
}

/// The policy's period. A period that selects the whole archive starts at 0, because the archive may hold messages from
/// before its beginning. A clock that is behind dates the first messages earlier, and a clock that is ahead dates the
/// beginning later.
fn period_to_replay(
    call: &Call<'_>,
    attributes: &BTreeMap<String, String>,
) -> Option<(u64, Option<u64>)> {
    let (from_ms, until_ms) = SubscriptionAttributes(attributes).replay_period()?;
    let now_ms = call.node.clock().wall_ms();
    let is_whole = call
        .topic()
        .is_ok_and(|topic| selects_whole_archive(topic, from_ms, now_ms));
    Some((if is_whole { 0 } else { from_ms }, until_ms))
}

/// Whether a starting point precedes the creation of the archive, or is a `BeginningArchiveTime` that was just reported.
///
/// Other points before that beginning keep their meaning, because a client with a correct clock may have chosen them.
fn selects_whole_archive(topic: &QueueRecord, from_ms: u64, now_ms: u64) -> bool {
    // A time in the future was dated by clocks that have since been set back.
    let included = from_ms..=now_ms + CLOCK_SKEW_MS;
    let enabled_ms = topic.history_start_ms(0).unwrap_or(0);
    let is_before_creation = included.contains(&enabled_ms.max(topic.created_at_ms));
    let is_reported = archive_beginning_ms(topic, now_ms + PEER_SKEW_MS)
        .is_some_and(|at_ms| included.contains(&at_ms) && at_ms - from_ms <= REPORT_AGE_MS_MAX);
    is_before_creation || is_reported
}

/// Whether the call's subscription has a running replay that was ordered a moment ago.
pub(super) async fn has_just_started(call: &Call<'_>) -> Result<bool, SnsError> {
    let (record, now_ms) = (call.subscription()?, call.node.clock().wall_ms());
    let is_recent = record
        .replay()
        .is_some_and(|order| order.started_ms.abs_diff(now_ms) < CONCURRENT_MS);
    Ok(is_recent && status(call, record).await? == Some(IN_PROGRESS))
}

/// Whether a change of its replay can leave the call's subscription without the messages that were published during it.
pub(super) async fn may_lose_withheld(call: &Call<'_>) -> bool {
    let formats = call.node.catalogue().formats();
    if formats.supports(Feature::WithheldPublishes) {
        return false;
    }
    let Ok(record) = call.subscription() else {
        return false;
    };
    matches!(status(call, record).await, Ok(Some(IN_PROGRESS)) | Err(_))
}

/// A subscription gets what is published during its replay only through that replay, which the call has ended.
pub(super) fn warn_of_stop(call: &Call<'_>, reason: &str) {
    if let Ok(topic) = call.topic()
        && call.delivery.log_limit.allows(call.tenant.id)
    {
        tracing::warn!(tenant = %call.tenant.id, topic = topic.own_name(), reason, "an unfinished replay does not deliver the messages that were published during it");
    }
}

/// Fails if the new attributes delete an archive from which a subscription still gets messages after the removal of its
/// replay. No `ReplayStatus` shows that state, so the caller cannot know that the deletion would lose messages.
pub(super) async fn check_archive_deletion(
    call: &Call<'_>,
    given: &GivenAttributes,
) -> Result<(), SnsError> {
    let topic = call.topic()?;
    let catalogue = call.node.catalogue();
    let is_deletion = given
        .get(ARCHIVE_POLICY)
        .is_some_and(|policy| retention_seconds(policy) == Ok(None));
    if !is_deletion
        || topic.options().history_seconds.is_none()
        || !catalogue.formats().supports(Feature::WithheldPublishes)
    {
        return Ok(());
    }
    let replays = call.delivery.read_replays(topic).await.map_err(of_call)?;
    let catching_up = replays
        .iter()
        .filter(|progress| progress.state == ReplayState::Running)
        .filter_map(|progress| catalogue.subscription(progress.id))
        .find(|record| record.state == SubscriptionState::Confirmed && record.replay().is_none());
    match catching_up {
        None => Ok(()),
        Some(record) => Err(SnsError::new(
            ErrorCode::InvalidState,
            format!(
                "Invalid state: The subscription of {} still needs the archive for the messages that were published during its \
                 removed replay. Try again later, or unsubscribe it.",
                record.endpoint.as_str()
            ),
        )),
    }
}

/// Warns if the call has deleted the archive of a topic whose subscriptions have replays.
pub(super) fn warn_if_archive_is_deleted(call: &Call<'_>) {
    if let Ok(before) = call.topic()
        && before.options().history_seconds.is_some()
        && let Some((after, records)) = call
            .node
            .catalogue()
            .topic_with_subscriptions(before.descriptor.id)
        && after.options().history_seconds.is_none()
        && records.iter().any(|record| record.replay().is_some())
    {
        warn_of_stop(call, "the archive was deleted");
    }
}

/// Fails if new attributes would replace a concurrent replay of another period, whose caller is told of success.
pub(super) fn check_concurrent(
    call: &Call<'_>,
    latest: &SubscriptionRecord,
    attributes: &BTreeMap<String, String>,
    has_just_started: bool,
) -> Result<(), SnsError> {
    let is_concurrent = has_just_started || latest.replay() != call.subscription()?.replay();
    let periods = latest.replay().zip(period_to_replay(call, attributes));
    if is_concurrent && periods.is_some_and(|(order, new)| (order.from_ms, order.until_ms) != new) {
        return Err(SnsError::new(
            ErrorCode::InvalidState,
            "Invalid state: Another request has just started a replay",
        ));
    }
    Ok(())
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
    let status = call.delivery.replay_status(call.topic()?, &order).await;
    Ok(Some(match status.map_err(of_call)?.state {
        ReplayState::Running => IN_PROGRESS,
        ReplayState::Completed => "Completed",
        ReplayState::Cancelled | ReplayState::Failed => FAILED,
    }))
}
