//! `Publish` and `PublishBatch`.
//!
//! Messages are matched against this node's copy of the catalogue. If that is not recent, if the partition knows newer
//! subscriptions, or if a delivery would fail for a reason that may have just been removed, they are matched behind a barrier.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::join_all;
use hikyaku_aws::error::AwsError;
use hikyaku_cluster::{LaneCopies, draw_uuids};
use hikyaku_delivery::PublishError;
use hikyaku_delivery::costs::ROUTE_BYTES;
use hikyaku_delivery::costs::{
    BYTES_PER_COPY, QUICK_TESTS, SIGNED_COST, SUBSCRIPTIONS_PER_COST, TESTS_MAX, TESTS_PER_COST,
};
use hikyaku_delivery::records::facts_of;
use hikyaku_delivery::records::skips_full_subscribers;
use hikyaku_delivery::{BodyCharge, FullSubscriber, NoMemory};
use hikyaku_delivery::{FanOut, Plan};
use hikyaku_queue::{self as queue, PartitionId, Publish, SendMessage, Sent};
use hikyaku_sns::arn::TopicArn;
use hikyaku_sns::error::SnsError;
use hikyaku_sns::message::Message;
use hikyaku_sns::publication::{Occasion, Publication};
use hikyaku_sns::request::WireMessage;
use hikyaku_sns::response::{FailedEntry, Published, PublishedBatch};
use hikyaku_sqs::message::stored::MessageId;

use super::call::Call;
use super::errors::{of_call, unavailable};
use super::storage_quota;
use crate::limits::pacing::pace_copies;
use crate::trace;

/// The most pairs of a subscription and a message that are matched on the runtime's own threads.
const QUICK_DELIVERIES: usize = 1_000;

pub(super) async fn single(
    topic: TopicArn,
    message: WireMessage<'_>,
    call: &Call<'_>,
) -> Result<Vec<u8>, SnsError> {
    Ok(call.answer(&publish_one(&topic, &message, call).await?))
}

/// Publishes one message to the topic of the call.
pub(crate) async fn publish_one(
    arn: &TopicArn,
    given: &WireMessage<'_>,
    call: &Call<'_>,
) -> Result<Published, SnsError> {
    let topic = call.topic()?;
    let message = Message::check(given, facts_of(topic))?;
    let partition = call.node.partition_for(topic, message.message_group);
    let sent = publish_to(partition, arn, &[&message], call).await?;
    sent.first()
        .map(|it| published(None, it))
        .ok_or_else(unavailable)
}

pub(super) async fn batch(
    arn: TopicArn,
    entries: Vec<WireMessage<'_>>,
    call: &Call<'_>,
) -> Result<Vec<u8>, SnsError> {
    trace::count_messages(entries.len());
    let topic = call.topic()?;
    let checked = Message::check_batch(&entries, facts_of(topic))?;
    let mut results: Vec<_> = checked
        .iter()
        .map(|it| it.as_ref().err().cloned().map(Err))
        .collect();
    // A standard topic takes a batch in one partition, and a FIFO topic each message in that of its group.
    let any = call.node.partition_for(topic, None);
    let mut parts: BTreeMap<PartitionId, (Vec<usize>, Vec<&Message<'_>>)> = BTreeMap::new();
    for (position, message) in checked
        .iter()
        .enumerate()
        .filter_map(|(at, it)| Some((at, it.as_ref().ok()?)))
    {
        let partition = if topic.is_fifo() {
            call.node.partition_for(topic, message.message_group)
        } else {
            any
        };
        let part = parts.entry(partition).or_default();
        part.0.push(position);
        part.1.push(message);
    }
    let outcomes = join_all(
        parts
            .iter()
            .map(|(partition, part)| publish_to(*partition, &arn, &part.1, call)),
    )
    .await;
    // SDKs retry a request, but not its entries.
    if let Some(Err(error)) = outcomes
        .first()
        .filter(|_| outcomes.iter().all(Result::is_err))
    {
        return Err(error.clone());
    }
    for ((positions, _), outcome) in parts.values().zip(&outcomes) {
        for (index, position) in positions.iter().enumerate() {
            results[*position] = Some(
                outcome
                    .as_ref()
                    .map(|sent| sent[index])
                    .map_err(Clone::clone),
            );
        }
    }
    let (mut successful, mut failed) = (Vec::new(), Vec::new());
    for (entry, result) in entries.iter().zip(results.into_iter().flatten()) {
        match result {
            Ok(sent) => successful.push(published(Some(entry.id), &sent)),
            Err(error) => {
                call.metrics
                    .requests
                    .count_failed_entry(call.action.name(), error.code.shape().query_code);
                failed.push(FailedEntry::new(entry.id, &error));
            }
        }
    }
    Ok(call.answer(&PublishedBatch {
        successful: successful.into_iter().collect(),
        failed: failed.into_iter().collect(),
    }))
}

fn published(entry: Option<&str>, sent: &Sent) -> Published {
    Published {
        id: entry.map(str::to_owned),
        message_id: sent.id.to_string(),
        sequence_number: sent.sequence.map(|it| it.to_string()),
    }
}

/// Publishes messages in one command: all or none.
async fn publish_to(
    mut partition: PartitionId,
    arn: &TopicArn,
    messages: &[&Message<'_>],
    call: &Call<'_>,
) -> Result<Vec<Sent>, SnsError> {
    let (topics, topic_arn) = (call.delivery, arn.to_string());
    let mut is_paced = false;
    // The third attempt follows a change of the topic's partitions during the second.
    for is_current in [false, true, true] {
        if is_current {
            call.refresh().await?;
        } else if !call.node.has_recent_catalogue() {
            continue;
        }
        let plan = plan(call).await?;
        // Only a standard topic leaves a partition, and any of its partitions takes any message.
        if !plan.topic.descriptor.spread.contains(&partition) {
            partition = call.node.partition_for(&plan.topic, None);
        }
        let mut memory = BodyCharge::default();
        let routes = plan.subscriptions.len()
            * if plan.topic.is_fifo() {
                messages.len()
            } else {
                1
            };
        let charged = memory.grow_to(call.node, plan.topic.tenant, routes * ROUTE_BYTES);
        charged.map_err(|NoMemory| AwsError::throttled())?;
        let mut fan_out = match_subscriptions(&plan, &topic_arn, messages, call).await?;
        if fan_out.has_unresolved_queue && !is_current {
            continue;
        }
        if !std::mem::replace(&mut is_paced, true) {
            pace(&plan, &fan_out, messages, call).await?;
        }
        if skips_full_subscribers(call.node, &plan.topic) {
            fan_out.allow_skips();
        }
        let rejection = |full| storage_quota::rejection(full, &plan.topic, arn, call);
        let admitted =
            storage_quota::admit_copies(&plan.topic, &topic_arn, &mut fan_out, messages, call)
                .await;
        let (sizes, mut allowances) = match admitted {
            Ok(admitted) => admitted,
            Err(full) if is_current => return Err(rejection(full)),
            Err(_) => continue,
        };
        let encoded = async {
            storage_quota::admit_to_archive(&plan.topic, &sizes, call).await?;
            encode(&plan, &fan_out, &topic_arn, messages, call).await
        };
        let (mut heads, bodies) = encoded.await.inspect_err(|_| allowances.cancel())?;
        for (head, size) in heads.iter_mut().zip(&sizes) {
            head.size_bytes = u32::try_from(*size).expect("an envelope is at most a few MiB");
        }
        let command = Publish {
            messages: heads,
            subscribers: fan_out.subscribers,
            backlog_max: topics.config.backlog_messages,
            is_current,
        };
        match call
            .delivery
            .publish(
                &plan.topic,
                partition,
                (command, bodies),
                topics.config.await_delivery,
            )
            .await
            .inspect_err(|error| allowances.cancel_unless_stored(error))
        {
            Ok(sent) => {
                allowances.release_duplicates(&sent, &sizes);
                messages
                    .iter()
                    .for_each(|it| call.tally.sent(it.size_bytes));
                return Ok(sent);
            }
            Err(PublishError::Outdated) => {}
            Err(PublishError::BacklogFull(id)) => {
                return Err(rejection(FullSubscriber { id, tenant: None }));
            }
            Err(PublishError::Call(error)) => return Err(of_call(error)),
        }
    }
    Err(unavailable())
}

/// The plan of the call's topic. A new one parses every filter, which can take long.
async fn plan(call: &Call<'_>) -> Result<Arc<Plan>, SnsError> {
    let (node, topics, topic) = (call.node, call.delivery, call.topic()?.descriptor.id);
    if let Some(plan) = topics.plans.cached(node.catalogue(), topic) {
        return Ok(plan);
    }
    call.turn.lapse();
    let parse = || topics.plans.of(node.catalogue(), topic);
    let plan = Box::pin(topics.filter_slots.run_once(node, call.tenant.id, parse)).await;
    plan.ok_or_else(|| SnsError::no_topic(call.action))
}

/// Waits until the topic's owner may add these deliveries. The first of each message is free, like a send.
async fn pace(
    plan: &Plan,
    fan_out: &FanOut,
    messages: &[&Message<'_>],
    call: &Call<'_>,
) -> Result<(), AwsError> {
    let copies_of = |position: usize| {
        let further = fan_out.targets_of(position).skip(1).count();
        further * (1 + messages[position].size_bytes / BYTES_PER_COPY)
    };
    let copies: usize = (0..messages.len()).map(copies_of).sum();
    let count = u32::try_from(copies).unwrap_or(u32::MAX);
    let owner = plan.topic.tenant;
    pace_copies(
        call,
        owner,
        &[LaneCopies {
            owner,
            count,
            is_skippable: false,
        }],
    )
    .await
}

async fn match_subscriptions(
    plan: &Plan,
    topic_arn: &str,
    messages: &[&Message<'_>],
    call: &Call<'_>,
) -> Result<FanOut, SnsError> {
    let tests = plan.filter_tests(messages);
    if tests > TESTS_MAX {
        return Err(SnsError::invalid(format_args!(
            "Message too long for the topic's filter policies: {tests} comparisons may be needed, and the limit is {TESTS_MAX}"
        )));
    }
    let topics = call.delivery;
    let subscriptions = &plan.subscriptions;
    let tenant = call.tenant.id;
    let deliveries = subscriptions.len() * messages.len();
    let fan_out = if tests > QUICK_TESTS || deliveries > QUICK_DELIVERIES {
        call.turn.lapse();
        Box::pin(FanOut::in_slots(
            topics,
            tenant,
            subscriptions,
            topic_arn,
            messages,
        ))
        .await
    } else {
        let decisions = &call.tally.decisions;
        FanOut::with_cheap_filters(
            topics,
            tenant,
            decisions,
            subscriptions,
            topic_arn,
            messages,
        )
        .await
    };
    call.tally
        .add_cost(deliveries / SUBSCRIPTIONS_PER_COST + (tests / TESTS_PER_COST) as usize);
    Ok(fan_out)
}

/// Gives each message an id, and signs the envelopes that someone gets. Those of FIFO topics have no signature.
async fn encode(
    plan: &Plan,
    fan_out: &FanOut,
    topic_arn: &str,
    messages: &[&Message<'_>],
    call: &Call<'_>,
) -> Result<(Vec<SendMessage>, Vec<Bytes>), SnsError> {
    let is_fifo = plan.topic.is_fifo();
    let needs_signer =
        !is_fifo && (0..messages.len()).any(|it| fan_out.envelopes_of(it).next().is_some());
    let signer = match needs_signer {
        true => Some(Box::pin(call.signer(plan.signs_with_sha256)).await?),
        false => None,
    };
    let occasion = Occasion {
        topic_arn,
        base_url: call.base_url,
        timestamp_ms: call.node.clock().wall_ms(),
        trace_header: call.trace_header,
    };
    let ids: Vec<_> = draw_uuids(call.node.entropy(), messages.len()).collect();
    let encode_one = |position: usize| {
        let (message, id) = (messages[position], ids[position]);
        let mut publication = Publication::new(MessageId(id), message, occasion);
        if let Some(signer) = &signer {
            call.tally.add_cost(SIGNED_COST);
            fan_out
                .envelopes_of(position)
                .for_each(|protocol| publication.sign(protocol, signer));
        }
        let head = SendMessage {
            id: queue::MessageId(id),
            size_bytes: u32::try_from(message.size_bytes).expect("a message is at most 1 MiB"),
            delay_ms: None,
            message_group: message.message_group.filter(|_| is_fifo).map(str::to_owned),
            deduplication_id: message.deduplication_id.clone(),
            options: queue::MessageOptions::default(),
        };
        (head, Bytes::from(publication.encode()))
    };
    let (slots, tenant) = (&call.delivery.signing_slots, call.tenant.id);
    let encoded = match needs_signer {
        true => {
            let signing = Box::pin(slots.run(call.node, tenant, messages.len(), encode_one));
            Box::pin(call.delivery.signed_publishes.run(tenant, signing)).await
        }
        false => (0..messages.len()).map(encode_one).collect(),
    };
    Ok(encoded.into_iter().unzip())
}
