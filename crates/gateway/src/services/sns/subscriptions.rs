//! The actions on subscriptions.

use std::collections::BTreeMap;
use std::sync::Arc;

use hikyaku_aws::error::AwsError;
use hikyaku_cluster::draw_uuid;
use hikyaku_delivery::records::{delivery_policy_of, protocol_of, shown_endpoint, state_name};
use hikyaku_delivery::routing::skipped;
use hikyaku_delivery::{NamedQueue, QUEUE_NEEDS_POLICY};
use hikyaku_metadata::{
    ChangeSubscription, Endpoint, Feature, QueueRecord, Subscribe, SubscriptionChange,
    SubscriptionKey, SubscriptionRecord, SubscriptionState,
};
use hikyaku_queue::{Failure, SubscriptionId};
use hikyaku_sns::archive::REPLAY_POLICY;
use hikyaku_sns::arn::{SubscriptionArn, parse_uuid};
use hikyaku_sns::endpoint;
use hikyaku_sns::error::{ErrorCode, SnsError};
use hikyaku_sns::filter;
use hikyaku_sns::request::GivenAttributes;
use hikyaku_sns::response::{AttributeMap, PAGE, Subscription, Subscriptions, end_page};
use hikyaku_sns::subscription_attributes::FILTER;
use hikyaku_sns::subscription_attributes::{Changes, REDRIVE, SubscriptionAttributes};
use hikyaku_sqs::arn::QueueArn;

use super::backlogs;
use super::call::{ATTEMPTS, Call};
use super::confirmations::{Occasion, change, send_token};
use super::errors::{is_conflict, of_change};
use super::queue_permissions::{
    check_new_dead_letter_queue, is_third_party, reject_or_mark, reject_or_mark_dead_letter_queue,
};
use super::replays;
use crate::limits::quotas;

/// The least time between two records of a repeated `Subscribe`, in ms. A rollback of the metadata takes longer.
const REPETITION_INTERVAL_MS: u64 = 10_000;

/// Subscribes an endpoint, or finds its subscription. Returns the ARN, and whether it is confirmed.
pub(crate) async fn subscribe(
    call: &Call<'_>,
    protocol: &str,
    endpoint: &str,
    given: &GivenAttributes,
) -> Result<(SubscriptionArn, bool), SnsError> {
    let topic = call.topic()?;
    let (new, denial) = new_record(call, topic, protocol, endpoint, given).await?;
    let new_key = new.key;
    let record = find_or_add(call, new, denial, given).await?;
    let arn = call.topic_arn(topic).subscription(record.key.id.0);
    let is_confirmed = record.state == SubscriptionState::Confirmed;
    if !is_confirmed {
        let has_password = shown_endpoint(endpoint) != endpoint;
        if has_password && call.delivery.log_limit.allows(call.tenant.id) {
            tracing::warn!(tenant = %call.tenant.id, topic = topic.own_name(), "the password in a subscription's URL is stored unencrypted");
        }
        let was_pending =
            record.key != new_key && matches!(record.state, SubscriptionState::Pending { .. });
        let occasion = match was_pending {
            true => Occasion::RepeatedSubscribe,
            false => Occasion::Subscribe,
        };
        send_token(call, &record, &arn, occasion).await?;
    }
    warn_if_queue_denies(call, topic, record.key.id);
    Ok((arn, is_confirmed))
}

/// Only warns, because a deployment may set the queue's policy after it subscribes the queue.
fn warn_if_queue_denies(call: &Call<'_>, topic: &QueueRecord, id: SubscriptionId) {
    let Some(record) = call.node.catalogue().subscription(id) else {
        return;
    };
    let named = match record.state == SubscriptionState::Confirmed {
        true => NamedQueue::subscribed(topic, &record),
        false => NamedQueue::unconfirmed(topic, &record),
    };
    let Some(named) = named else {
        return;
    };
    let topic_arn = call.topic_arn(topic).to_string();
    let queue = call.delivery.queues.resolve(call.node, &named, &topic_arn);
    if matches!(queue, Err(Failure::Denied)) && call.delivery.log_limit.allows(call.tenant.id) {
        tracing::warn!(tenant = %call.tenant.id, topic = topic.own_name(), queue = record.endpoint.as_str(), "a subscribed queue does not accept its topic; allow the topic in its policy or, if it has none, subscribe it again with a key that may send to it");
    }
}

/// Also returns the error for a caller whose policy denies sending to one of the record's queues.
async fn new_record(
    call: &Call<'_>,
    topic: &QueueRecord,
    protocol: &str,
    endpoint: &str,
    given: &GivenAttributes,
) -> Result<(SubscriptionRecord, Option<SnsError>), SnsError> {
    if call.tenant.principal.is_anonymous() {
        return Err(SnsError::denied(
            &call.tenant.principal,
            call.action,
            call.topic_arn(topic),
        ));
    }
    let queue = endpoint::check(protocol, endpoint, topic.is_fifo())?;
    let mut attributes =
        SubscriptionAttributes::of_new(given, queue.as_ref().is_some_and(|it| it.name.is_fifo()))?;
    let denial = reject_or_mark(call, &mut attributes, QUEUE_NEEDS_POLICY, queue.as_ref())
        .and_then(|()| reject_or_mark_dead_letter_queue(call, &mut attributes))
        .err();
    check_attributes(call, given.get(FILTER), given.get(REDRIVE)).await?;
    if queue.is_none() {
        let url = hikyaku_delivery::Endpoint::parse(endpoint)
            .ok_or_else(|| SnsError::invalid("Endpoint"))?;
        let weight = call.node.catalogue().limits_of(call.tenant.id).weight();
        if call
            .delivery
            .client
            .is_internal(&url, call.tenant.id, weight)
            .await
        {
            return Err(SnsError::new(
                ErrorCode::AuthorizationError,
                "Not authorized to subscribe internal endpoints",
            ));
        }
        // The confirmation waits in the subscription's buffer, which belongs to the subscriber.
        for room in quotas::admit_messages(call, call.tenant.id, std::iter::once(1)).await {
            room?;
        }
    }
    let is_own_queue = queue
        .as_ref()
        .is_some_and(|it| it.account == call.tenant.account);
    let mut record = SubscriptionRecord {
        key: SubscriptionKey {
            topic: topic.descriptor.id,
            id: SubscriptionId(draw_uuid(call.node.entropy())),
        },
        owner: call.tenant.id,
        principal: call.tenant.principal.to_string(),
        endpoint: match queue {
            Some(_) => Endpoint::Queue(endpoint.to_owned()),
            None => Endpoint::Url(endpoint.to_owned()),
        },
        attributes: BTreeMap::new(),
        state: match is_own_queue {
            true => SubscriptionState::Confirmed,
            false => SubscriptionState::Pending { until: 0 },
        },
        token: call.node.entropy().draw_u128(),
        is_authenticated: is_own_queue,
        revision: 0,
    };
    replays::order(call, &record, &mut attributes)?;
    record.attributes = attributes;
    Ok((record, denial))
}

/// Despite a `denial`, it finds a confirmed subscription: many consumers repeat `Subscribe` whenever they start.
async fn find_or_add(
    call: &Call<'_>,
    new: SubscriptionRecord,
    denial: Option<SnsError>,
    given: &GivenAttributes,
) -> Result<SubscriptionRecord, SnsError> {
    for _ in 0..ATTEMPTS {
        let found = call
            .node
            .catalogue()
            .topic_with_subscriptions(new.key.topic);
        let (_, subscriptions) = found.ok_or_else(|| SnsError::no_topic(call.action))?;
        let mut subscriptions = subscriptions.iter();
        if let Some(existing) =
            subscriptions.find(|it| it.owner == new.owner && is_same(&it.endpoint, &new.endpoint))
        {
            let current = in_shown_region(call, existing.attributes.clone());
            let wanted = in_shown_region(call, new.attributes.clone());
            if !SubscriptionAttributes(&current)
                .agree_with(SubscriptionAttributes(&wanted), given.keys())
            {
                return Err(SnsError::invalid_attribute(
                    "Subscription already exists with different attributes",
                ));
            }
            if let Some(error) = denial {
                return match existing.state == SubscriptionState::Confirmed {
                    true => Ok(SubscriptionRecord::clone(existing)),
                    false => Err(error),
                };
            }
            record_repetition(call, existing).await;
            let renew = |it: &SubscriptionRecord| {
                if it.state != SubscriptionState::Confirmed {
                    return Ok(Some(SubscriptionChange::Renew));
                }
                // A caller that may send to the queue vouches for one that could not.
                let mut attributes = it.attributes.clone();
                let is_vouched = !new.attributes.contains_key(QUEUE_NEEDS_POLICY)
                    && attributes.remove(QUEUE_NEEDS_POLICY).is_some();
                Ok(is_vouched.then_some(SubscriptionChange::Attributes(attributes)))
            };
            change(call, existing, renew).await?;
            return Ok(SubscriptionRecord::clone(existing));
        }
        if let Some(error) = denial {
            return Err(error);
        }
        check_new_dead_letter_queue(
            call,
            SubscriptionAttributes(&new.attributes).dead_letter_queue(),
        )?;
        let command = Subscribe {
            record: new.clone(),
            queue_limit: call.limits.tenant_queues.map(|it| it.get().into()),
        };
        let added = call.delivery.change_topic(new.key.topic, command).await;
        if !is_conflict(&added) {
            return added.map(|()| new).map_err(|error| of_change(call, error));
        }
        call.refresh().await?;
    }
    Err(AwsError::throttled().into())
}

/// Records that a subscription is still wanted, so that a late repair of a rollback of the metadata keeps it.
/// The subscription exists, so a failure does not fail the request.
async fn record_repetition(call: &Call<'_>, record: &SubscriptionRecord) {
    let catalogue = call.node.catalogue();
    let now_ms = call.node.clock().wall_ms();
    let is_recent = catalogue
        .repeated_at_ms(record)
        .is_some_and(|at_ms| now_ms.saturating_sub(at_ms) < REPETITION_INTERVAL_MS);
    if is_recent || !catalogue.formats().supports(Feature::RepeatedSubscribes) {
        return;
    }
    let command = ChangeSubscription {
        key: record.key,
        revision: record.revision,
        change: SubscriptionChange::Repeat,
    };
    if let Err(error) = call.node.execute(command).await {
        tracing::debug!(%error, "failed to record a repeated subscription");
    }
}

/// A queue is the same in every region.
fn is_same(one: &Endpoint, other: &Endpoint) -> bool {
    match (one, other) {
        (Endpoint::Queue(one), Endpoint::Queue(other)) => {
            one.rsplit(':').take(2).eq(other.rsplit(':').take(2))
        }
        _ => one == other,
    }
}

/// What a new filter policy and redrive policy need of the cluster.
async fn check_attributes(
    call: &Call<'_>,
    policy: Option<&String>,
    redrive: Option<&String>,
) -> Result<(), SnsError> {
    if policy.is_some_and(|policy| filter::is_extended(policy)) {
        call.require_extended_forms(FILTER, SnsError::invalid)
            .await?;
    }
    let redrive = redrive.map(|policy| (REDRIVE.to_owned(), policy.clone()));
    if let Some(queue) = SubscriptionAttributes(&redrive.into_iter().collect()).dead_letter_queue()
    {
        call.warn_if_dead_letter_queue_is_missing(
            &call.topic_arn(call.topic()?).to_string(),
            &queue.to_string(),
        );
    }
    Ok(())
}

/// The endpoint of a subscription, without a password.
fn listed_endpoint(call: &Call<'_>, record: &SubscriptionRecord) -> String {
    call.in_shown_region(&shown_endpoint(record.endpoint.as_str()))
}

/// The attributes of a subscription with its dead-letter queue as the caller sees it.
fn in_shown_region(
    call: &Call<'_>,
    mut attributes: BTreeMap<String, String>,
) -> BTreeMap<String, String> {
    if let Some(policy) = attributes.get_mut(REDRIVE) {
        *policy = call.document_in_shown_region(policy);
    }
    attributes
}

/// Ends the subscription, if it exists. The link only deactivates it, and sends a token that restores it.
pub(super) async fn unsubscribe(call: &Call<'_>, arn: &SubscriptionArn) -> Result<(), SnsError> {
    let Ok(record) = call.subscription() else {
        return Ok(());
    };
    if let SubscriptionState::Pending { .. } = record.state {
        return Err(still_pending());
    }
    if call.is_signed() {
        return remove(call).await;
    }
    let token = call.node.entropy().draw_u128();
    let deactivate = |it: &SubscriptionRecord| {
        let is_open = it.state == SubscriptionState::Confirmed && !it.is_authenticated;
        Ok(is_open.then_some(SubscriptionChange::Deactivate { token }))
    };
    change(call, record, deactivate).await?;
    match call
        .node
        .catalogue()
        .subscription(record.key.id)
        .filter(|it| it.token == token)
    {
        Some(deactivated) => send_token(call, &deactivated, arn, Occasion::Unsubscribe).await,
        None => Ok(()),
    }
}

fn still_pending() -> SnsError {
    SnsError::invalid(
        "SubscriptionArn Reason: Cannot unsubscribe a subscription that is pending confirmation",
    )
}

/// Removes the subscription, if it exists.
///
/// A third party cannot remove a pending subscription of a queue, because each new one would store another confirmation.
pub(crate) async fn remove(call: &Call<'_>) -> Result<(), SnsError> {
    let removed = match call.subscription() {
        Ok(record) => {
            if matches!(record.state, SubscriptionState::Pending { .. })
                && let Some(queue) = QueueArn::try_parse(record.endpoint.as_str())
                && is_third_party(call, call.topic()?, &queue)
            {
                return Err(still_pending());
            }
            let backlog = backlogs::count(call, std::slice::from_ref(record)).await;
            let changed = change(call, record, |_| Ok(Some(SubscriptionChange::Remove))).await;
            changed.map(|()| backlogs::warn_of_discarded(call, backlog))
        }
        Err(missing) => Err(missing),
    };
    removed.or_else(|error| {
        (error.code == ErrorCode::NotFound)
            .then_some(())
            .ok_or(error)
    })
}

/// Changes attributes of the subscription, all or none.
pub(crate) async fn set_attributes(call: &Call<'_>, changes: &Changes) -> Result<(), SnsError> {
    let given = |name| changes.get(name).and_then(Option::as_ref);
    check_attributes(call, given(FILTER), given(REDRIVE)).await?;
    let has_just_started =
        changes.contains_key(REPLAY_POLICY) && replays::has_just_started(call).await?;
    let loses_withheld =
        changes.contains_key(REPLAY_POLICY) && replays::may_lose_withheld(call).await;
    let decide = |record: &SubscriptionRecord| {
        let queue = QueueArn::try_parse(record.endpoint.as_str());
        let is_fifo_queue = queue.is_some_and(|it| it.name.is_fifo());
        let mut attributes =
            SubscriptionAttributes(&record.attributes).changed(changes, is_fifo_queue)?;
        if changes.contains_key(REDRIVE) {
            reject_or_mark_dead_letter_queue(call, &mut attributes)?;
            let dead_letter_queue = SubscriptionAttributes(&attributes).dead_letter_queue();
            if dead_letter_queue != SubscriptionAttributes(&record.attributes).dead_letter_queue() {
                check_new_dead_letter_queue(call, dead_letter_queue)?;
            }
        }
        if changes.contains_key(REPLAY_POLICY) {
            replays::check_concurrent(call, record, &attributes, has_just_started)?;
            replays::order(call, record, &mut attributes)?;
        }
        Ok((attributes != record.attributes).then_some(SubscriptionChange::Attributes(attributes)))
    };
    change(call, call.subscription()?, decide).await?;
    if loses_withheld {
        replays::warn_of_stop(
            call,
            "its ReplayPolicy was changed or removed before `hikyaku cluster finalize`",
        );
    }
    Ok(())
}

pub(super) async fn attributes(call: &Call<'_>) -> Result<AttributeMap, SnsError> {
    let (record, topic) = (call.subscription()?, call.topic()?);
    let (own, arn) = (
        SubscriptionAttributes(&record.attributes),
        call.topic_arn(topic),
    );
    let is_pending = matches!(record.state, SubscriptionState::Pending { .. });
    let always = [
        (
            "SubscriptionArn",
            arn.subscription(record.key.id.0).to_string(),
        ),
        ("TopicArn", arn.to_string()),
        ("Owner", record.owner.to_string()),
        ("Protocol", protocol_of(record).name().to_owned()),
        (
            "Endpoint",
            match &record.endpoint {
                // Terraform replaces a subscription whose URL differs. Neither the topic's owner nor an operator has set the password.
                Endpoint::Url(url)
                    if record.owner == call.tenant.id
                        && call.connection.is_some()
                        && !call.tenant.principal.is_anonymous() =>
                {
                    url.clone()
                }
                Endpoint::Url(_) | Endpoint::Queue(_) => listed_endpoint(call, record),
            },
        ),
        ("SubscriptionPrincipal", record.principal.clone()),
        ("PendingConfirmation", is_pending.to_string()),
        (
            "ConfirmationWasAuthenticated",
            record.is_authenticated.to_string(),
        ),
    ];
    let mut all = in_shown_region(call, own.describe());
    all.extend(always.map(|(name, value)| (name.to_owned(), value)));
    if let Some(status) = replays::status(call, record).await? {
        all.insert("ReplayStatus".to_owned(), status.to_owned());
    }
    if let Some(skipped) = skipped::for_subscription(call.delivery, topic, record.key.id).await {
        all.insert("Hikyaku.SkippedMessages".to_owned(), skipped.to_string());
    }
    if let Endpoint::Url(_) = record.endpoint {
        let policy = delivery_policy_of(topic, record);
        all.insert("EffectiveDeliveryPolicy".to_owned(), policy.to_json());
    }
    Ok(all.into())
}

/// Lists the subscriptions of a topic, or else those that the caller has made.
pub(super) fn list(
    call: &Call<'_>,
    topic: Option<&Arc<QueueRecord>>,
    after: Option<String>,
) -> Result<Subscriptions, SnsError> {
    let catalogue = call.node.catalogue();
    let after = after.map(|it| {
        parse_uuid(&it)
            .map(SubscriptionId)
            .ok_or_else(|| SnsError::invalid("NextToken"))
    });
    let after = after.transpose()?;
    let mut records = match topic {
        Some(topic) => {
            let all = catalogue
                .topic_with_subscriptions(topic.descriptor.id)
                .into_iter()
                .flat_map(|(_, all)| all);
            all.filter(|it| Some(it.key.id) > after)
                .take(PAGE + 1)
                .collect()
        }
        None => catalogue.subscriptions_by(call.tenant.id, after, PAGE + 1),
    };
    let next_token = end_page(&mut records, PAGE, |it| it.key.id.to_string());
    let entries = records.iter().filter_map(|record| {
        let topic = catalogue.get(record.key.topic)?;
        let arn = call.topic_arn(&topic);
        Some(Subscription {
            subscription_arn: match record.state {
                SubscriptionState::Confirmed => arn.subscription(record.key.id.0).to_string(),
                other => state_name(other).to_owned(),
            },
            owner: record.owner.to_string(),
            protocol: protocol_of(record).name(),
            endpoint: listed_endpoint(call, record),
            topic_arn: arn.to_string(),
        })
    });
    let subscriptions = entries.collect();
    Ok(Subscriptions {
        subscriptions,
        next_token,
    })
}
