//! `StartReplay`, `CancelReplay` and `DescribeReplay`.
//!
//! The order of a replay is a field of the queue's descriptor, so one change of the metadata starts or cancels it in every
//! partition.

use hikyaku_admin_api::replays::{
    CancelReplay, DescribeReplay, Replay, ReplayDescription, ReplayStatus, StartReplay,
};
use hikyaku_cluster::draw_uuid;
use hikyaku_metadata::{Feature, QueueRecord};
use hikyaku_queue::{ReplayOrder, ReplayState, SubscriptionId};
use hikyaku_sns::archive::timestamp;
use hikyaku_sqs::error::{ErrorCode, SqsError};

use super::call::Call;
use crate::services::sqs::actions::attributes::of_change;
use crate::services::sqs::errors;

/// How long the reason for a delay is shown, in ms. One that lasts is recorded again every 30 s.
const DELAY_SHOWN_MS: u64 = 35_000;

pub(super) async fn start(
    request: StartReplay,
    call: &Call<'_>,
) -> Result<ReplayDescription, SqsError> {
    let source = call.read_queue(&request.queue_url).await?;
    let target = match &request.destination_queue_url {
        Some(url) => call
            .read_queue(url)
            .await
            .map_err(|error| match error.code {
                ErrorCode::QueueDoesNotExist => {
                    SqsError::invalid_value_for("DestinationQueueUrl", "The queue does not exist.")
                }
                _ => error,
            })?,
        None => source.clone(),
    };
    if target.is_fifo() && !source.is_fifo() {
        let reason = "The messages of a standard queue cannot be copied to a FIFO queue.";
        return Err(SqsError::invalid_value_for("DestinationQueueUrl", reason));
    }
    let now_ms = call.node.clock().wall_ms();
    let order = ReplayOrder {
        id: SubscriptionId(draw_uuid(call.node.entropy())),
        started_ms: now_ms,
        from_ms: start_of_period(&request, &source, now_ms)?,
        // An end that this node's clock has not reached may have passed in the cluster.
        until_ms: request.until_ms,
        target: Some(target.descriptor.id),
        rate: request.rate.map(Into::into),
        is_cancelled: false,
    };
    if running(&source, call).await?.is_some() {
        return Err(unsupported(
            "A replay of this queue is running. Wait for it, or cancel it.",
        ));
    }
    put_order(&source, order, call).await
}

fn start_of_period(
    request: &StartReplay,
    source: &QueueRecord,
    now_ms: u64,
) -> Result<u64, SqsError> {
    let start_ms = source.history_start_ms(now_ms).ok_or_else(|| {
        unsupported("The queue has no history. Set Hikyaku.HistorySeconds; only later messages can be replayed.")
    })?;
    let invalid = |name, reason: String| Err(SqsError::invalid_value_for(name, &reason));
    let first_ms = start_ms.max(source.created_at_ms);
    match (request.from_ms, request.until_ms) {
        (Some(from_ms), _) if from_ms > now_ms => invalid(
            "FromMs",
            format!("{} is in the future.", timestamp(from_ms)),
        ),
        (Some(from_ms), Some(until_ms)) if until_ms < from_ms => {
            invalid("UntilMs", "The period ends before it starts.".to_owned())
        }
        // People give whole seconds.
        (Some(from_ms), _) if from_ms / 1_000 < start_ms / 1_000 => invalid(
            "FromMs",
            format!("The history starts at {}.", timestamp(first_ms)),
        ),
        (None, Some(until_ms)) if until_ms < start_ms => invalid(
            "UntilMs",
            format!("The history starts at {}.", timestamp(first_ms)),
        ),
        (Some(from_ms), _) => Ok(from_ms),
        // Not `start_ms`, which is too late if this node's clock is ahead, or if the clocks were set back.
        (None, _) => Ok(0),
    }
}

pub(super) async fn cancel(
    request: CancelReplay,
    call: &Call<'_>,
) -> Result<ReplayDescription, SqsError> {
    let source = call.read_queue(&request.queue_url).await?;
    let order = running(&source, call).await?;
    let order = order.ok_or_else(|| unsupported("No replay of this queue is running."))?;
    put_order(
        &source,
        ReplayOrder {
            is_cancelled: true,
            ..order
        },
        call,
    )
    .await
}

pub(super) async fn show(
    request: DescribeReplay,
    call: &Call<'_>,
) -> Result<ReplayDescription, SqsError> {
    describe(&*call.read_queue(&request.queue_url).await?, call).await
}

fn order_of(source: &QueueRecord) -> Option<ReplayOrder> {
    ReplayOrder::all_in(&source.descriptor.extensions).pop()
}

async fn running(source: &QueueRecord, call: &Call<'_>) -> Result<Option<ReplayOrder>, SqsError> {
    let Some(order) = order_of(source).filter(|it| !it.is_cancelled) else {
        return Ok(None);
    };
    let status = call
        .delivery
        .replay_status(source, &order)
        .await
        .map_err(errors::of_call)?;
    Ok((status.state == ReplayState::Running).then_some(order))
}

async fn put_order(
    source: &QueueRecord,
    order: ReplayOrder,
    call: &Call<'_>,
) -> Result<ReplayDescription, SqsError> {
    let is_replaced = call
        .delivery
        .replace_replay(source, order)
        .await
        .map_err(of_change)?;
    let source = call.read_queue(&source.name).await?;
    // Before finalization the later order wins, and the earlier caller learns of it here.
    let is_overwritten = !call
        .node
        .catalogue()
        .formats()
        .supports(Feature::ExclusiveReplays)
        && order_of(&source).is_none_or(|latest| latest.id != order.id);
    if !is_replaced || is_overwritten {
        return Err(unsupported(
            "Another request has just started or cancelled a replay of this queue.",
        ));
    }
    describe(&source, call).await
}

async fn describe(source: &QueueRecord, call: &Call<'_>) -> Result<ReplayDescription, SqsError> {
    let start_ms = source.history_start_ms(call.node.clock().wall_ms());
    let mut description = ReplayDescription {
        history_start_ms: start_ms.map(|it| it.max(source.created_at_ms)),
        replay: None,
    };
    let Some(order) = order_of(source) else {
        return Ok(description);
    };
    let status = call
        .delivery
        .replay_status(source, &order)
        .await
        .map_err(errors::of_call)?;
    let target = order.target.and_then(|it| call.node.catalogue().get(it));
    let delay_reason = match status.state == ReplayState::Running && !order.is_cancelled {
        true => delay_reason(source, &order, call).await,
        false => None,
    };
    // A replay of the whole history shows where the history began when the replay started.
    let as_of_ms = if order.from_ms == 0 {
        order.started_ms
    } else {
        0
    };
    let first_ms = source
        .history_start_ms(as_of_ms)
        .unwrap_or(0)
        .max(source.created_at_ms);
    description.replay = Some(Replay {
        id: order.id.to_string(),
        status: match status.state {
            _ if order.is_cancelled => ReplayStatus::Cancelled,
            ReplayState::Running => ReplayStatus::Running,
            ReplayState::Completed => ReplayStatus::Completed,
            ReplayState::Cancelled => ReplayStatus::Cancelled,
            ReplayState::Failed => ReplayStatus::Failed,
        },
        destination: target.map(|it| it.name.clone()),
        started_ms: order.started_ms,
        from_ms: order.from_ms.max(first_ms.min(order.started_ms)),
        until_ms: order.until_ms.unwrap_or(u64::MAX).min(order.started_ms),
        rate: order.rate,
        copied: status.copied,
        remaining: status.remaining,
        delay_reason,
    });
    Ok(description)
}

async fn delay_reason(
    source: &QueueRecord,
    order: &ReplayOrder,
    call: &Call<'_>,
) -> Option<String> {
    let mut statistics = call.delivery.topic_statistics(source).await;
    let (at_ms, failure) = statistics.subscriptions.remove(&order.id)?.last_failure?;
    let reason = failure.to_string().strip_prefix("delayed: ")?.to_owned();
    (call.node.clock().wall_ms() < at_ms + DELAY_SHOWN_MS).then_some(reason)
}

fn unsupported(message: &'static str) -> SqsError {
    SqsError::new(ErrorCode::UnsupportedOperation, message)
}
