//! `PutEvents`.
//!
//! Events are routed by this node's copy of the catalogue. If the partition knows newer rules, or if a bus or a target may
//! have just been created or changed, they are routed again behind a barrier. Each entry is stored for all targets or none.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use hikyaku_aws::error::AwsError;
use hikyaku_cluster::{CallError, draw_uuids};
use hikyaku_delivery::PublishError;
use hikyaku_delivery::records::arn_of;
use hikyaku_delivery::routing::{Command, Origin, Routed, Routing, RoutingError};
use hikyaku_delivery::{Allowances, EMIT_BYTES_MAX, FullSubscriber};
use hikyaku_events::arn::DEFAULT_BUS;
use hikyaku_events::error::EventsError;
use hikyaku_events::put_events::{Entry, EntryError, PutEventsResponse};
use hikyaku_metadata::QueueRole;
use hikyaku_metadata::{QueueRecord, SourceKind};
use hikyaku_queue::Emit;
use hikyaku_queue::{EmitError, QueueId, SubscriptionId};
use hikyaku_sns::topic_attributes::ON_FULL_SUBSCRIBER;
use hikyaku_sqs::message::body::first_forbidden;
use hikyaku_sqs::message::stored::MessageId;

use super::call::Call;
use super::errors::{of_call, unavailable, unreadable};
use crate::limits::pacing::pace_copies;
use crate::limits::quotas::{self, Quota, QuotaExceeded};
use crate::trace;

/// An entry on its way.
struct Submission<'a> {
    entry: &'a Entry,
    id: MessageId,
    /// Empty if the entry is invalid.
    json: String,
    is_paced: bool,
    outcome: Option<Result<(), Rejection>>,
}

#[derive(Clone)]
enum Rejection {
    /// Its cause is the entry or its targets.
    Entry(EntryError),
    /// Its cause is the cluster. If no entry is accepted it fails the request, which SDKs retry.
    Request(EventsError),
}

pub(super) async fn run(entries: Vec<Entry>, call: &Call<'_>) -> Result<Vec<u8>, EventsError> {
    trace::count_messages(entries.len());
    let results = put_all(entries, call).await?;
    Ok(call.answer(&PutEventsResponse::of(results)))
}

/// The event id or the error of each entry.
type Results = Vec<Result<String, EntryError>>;

pub(crate) async fn put_all(entries: Vec<Entry>, call: &Call<'_>) -> Result<Results, EventsError> {
    let ids = draw_uuids(call.node.entropy(), entries.len()).map(MessageId);
    let mut submissions: Vec<_> = entries
        .iter()
        .zip(ids)
        .map(|(entry, id)| Submission::new(entry, id, call))
        .collect();
    // The third attempt follows a change of a bus's partitions during the second.
    for is_current in [false, true, true] {
        let mut open: Vec<_> = submissions
            .iter_mut()
            .filter(|submission| submission.outcome.is_none())
            .collect();
        if open.is_empty() || (is_current && call.node.control().barrier().await.is_err()) {
            break;
        }
        while let Some(first) = open.first().map(|submission| submission.entry) {
            let name = &first.bus.name;
            let same_bus: Vec<_> = open
                .extract_if(.., |submission| submission.entry.bus.name == *name)
                .collect();
            match call
                .node
                .catalogue()
                .source(SourceKind::Bus, call.tenant.id, name)
            {
                Some(bus) => put(&bus, same_bus, is_current, call).await,
                None if is_current => same_bus
                    .into_iter()
                    .for_each(|submission| submission.discard(call)),
                None => {}
            }
        }
    }
    results_of(submissions, call)
}

/// Routes and stores the entries of one bus. Those that need a newer catalogue get no outcome.
async fn put(
    bus: &Arc<QueueRecord>,
    submissions: Vec<&mut Submission<'_>>,
    is_current: bool,
    call: &Call<'_>,
) {
    call.tally.set_queue(bus);
    let mut command = Command::default();
    for submission in submissions {
        match submission.route(bus, is_current, call).await {
            Ok(Some((routed, allowances))) => {
                if !command.has_room_for(&routed, EMIT_BYTES_MAX) {
                    store(bus, std::mem::take(&mut command), is_current, call).await;
                }
                let receivers = receivers(&routed);
                command.push((submission, allowances, receivers), routed);
            }
            // The later ones wait too, so that a FIFO queue gets them in order.
            Ok(None) => break,
            Err(rejection) => submission.outcome = Some(Err(rejection)),
        }
    }
    if !command.events.is_empty() {
        store(bus, command, is_current, call).await;
    }
}

async fn store(
    bus: &QueueRecord,
    command: Command<(&mut Submission<'_>, Allowances<'_>, Receivers)>,
    is_current: bool,
    call: &Call<'_>,
) {
    let config = &call.delivery.config;
    let emit = Emit {
        events: command.events,
        backlog_max: config.backlog_messages,
        is_current,
    };
    let partition = call.node.partition_for(bus, None);
    let results = call
        .delivery
        .emit(
            bus,
            partition,
            (emit, command.bodies),
            config.await_delivery,
        )
        .await;
    for (position, (submission, mut allowances, receivers)) in
        command.labels.into_iter().enumerate()
    {
        submission.outcome = match &results {
            Ok(results) => Some(results[position].map_err(|error| {
                allowances.cancel();
                match error {
                    EmitError::BacklogFull(id) => {
                        Rejection::full(FullSubscriber { id, tenant: None }, &receivers, call)
                    }
                    error => Rejection::entry(
                        "ThrottlingException",
                        format!("Try again later: {error}."),
                    ),
                }
            })),
            Err(error) => {
                allowances.cancel_unless_stored(error);
                match error {
                    PublishError::Outdated
                    | PublishError::BacklogFull(_)
                    | PublishError::Call(CallError::QueueGone) => None,
                    PublishError::Call(error) => Some(Err(Rejection::Request(of_call(*error)))),
                }
            }
        };
    }
}

/// The queue of each target and subscription, for an error's text.
type Receivers = Vec<(SubscriptionId, QueueId)>;

fn receivers(routed: &Routed) -> Receivers {
    let queues = routed.emission.routes.iter().filter_map(|route| {
        let target = route.target.as_ref().ok().or(route.dead_letter.as_ref())?;
        Some((route.source, target.destination.queue))
    });
    queues.collect()
}

fn results_of(submissions: Vec<Submission<'_>>, call: &Call<'_>) -> Result<Results, EventsError> {
    let has_accepted = submissions
        .iter()
        .any(|submission| matches!(submission.outcome, Some(Ok(()))));
    let mut results = Vec::with_capacity(submissions.len());
    for submission in submissions {
        results.push(
            match submission
                .outcome
                .unwrap_or_else(|| Err(Rejection::Request(unavailable())))
            {
                Ok(()) => {
                    call.tally.sent(submission.entry.bytes);
                    Ok(submission.id.to_string())
                }
                Err(Rejection::Request(error)) if !has_accepted => return Err(error),
                Err(Rejection::Request(error)) => {
                    Err(EntryError::new(error.code.shape().name, error.message))
                }
                Err(Rejection::Entry(error)) => Err(error),
            },
        );
    }
    for error in results.iter().filter_map(|result| result.as_ref().err()) {
        call.metrics
            .requests
            .count_failed_entry(call.action.label(), error.error_code);
    }
    Ok(results)
}

impl<'a> Submission<'a> {
    fn new(entry: &'a Entry, id: MessageId, call: &Call<'_>) -> Self {
        let (account, now_ms) = (call.tenant.account.as_str(), call.node.clock().wall_ms());
        let (json, outcome) = match &entry.event {
            Ok(event) => (
                event.to_json(&id.to_string(), account, call.region, now_ms),
                None,
            ),
            Err(error) => (String::new(), Some(Err(Rejection::Entry(error.clone())))),
        };
        Self {
            entry,
            id,
            json,
            is_paced: false,
            outcome,
        }
    }

    /// Its routes, once its tenant may add them; `None` if they need a newer catalogue.
    async fn route<'c>(
        &mut self,
        bus: &QueueRecord,
        is_current: bool,
        call: &Call<'c>,
    ) -> Result<Option<(Routed, Allowances<'c>)>, Rejection> {
        let trace_header = self.entry.trace_header.as_deref().or(call.trace_header);
        let origin = Origin {
            id: self.id,
            base_url: call.base_url,
            trace_header: trace_header.filter(|header| first_forbidden(header).is_none()),
        };
        let routing = Routing::new(call.delivery, bus)
            .in_turn(call.turn)
            .counting_cost(call.tally.cost_counter());
        let mut routed = routing.event(&self.json, origin).await?;
        if routed.needs_current_catalogue && !is_current {
            return Ok(None);
        }
        if routed.stored_bytes() > 0 && !std::mem::replace(&mut self.is_paced, true) {
            let copies = routed.copies_of_event(bus.tenant);
            let paced = pace_copies(call, bus.tenant, &copies).await;
            paced.map_err(|error| Rejection::Request(error.into()))?;
        }
        match call.delivery.admit_routed(&mut routed).await {
            Ok(allowances) => Ok(Some((routed, allowances))),
            Err(full) if is_current => Err(Rejection::full(full, &receivers(&routed), call)),
            // The target may have just been removed or changed.
            Err(_) => Ok(None),
        }
    }

    /// Accepts an entry whose bus has no record, as AWS does. The default bus has none before its first rule.
    fn discard(&mut self, call: &Call<'_>) {
        self.outcome = Some(Ok(()));
        let bus = &self.entry.bus.name;
        if bus == DEFAULT_BUS {
            return;
        }
        let total = call
            .delivery
            .events_without_bus
            .fetch_add(1, Ordering::Relaxed)
            + 1;
        if call.delivery.log_limit.allows(call.tenant.id) {
            tracing::warn!(tenant = %call.tenant.id, %bus, total, "dropped an event for a bus that does not exist");
        }
    }
}

impl Rejection {
    fn entry(code: &'static str, message: String) -> Self {
        Self::Entry(EntryError::new(code, message))
    }

    /// Names a target that has no room, but not the subscribers of another tenant's topic.
    fn full(full: FullSubscriber, receivers: &Receivers, call: &Call<'_>) -> Self {
        let catalogue = call.node.catalogue();
        let topic = catalogue
            .subscription(full.id)
            .and_then(|record| catalogue.get(record.key.topic));
        let queue = receivers
            .iter()
            .find(|(id, _)| *id == full.id)
            .and_then(|(_, queue)| catalogue.get(*queue));
        let target = match (topic, queue) {
            (Some(topic), queue)
                if topic.tenant != call.tenant.id
                    || queue
                        .as_ref()
                        .is_none_or(|queue| queue.role() != QueueRole::Queue) =>
            {
                format!("a subscriber of {}", arn_of(&topic, call.region))
            }
            (_, Some(queue)) => format!(
                "arn:aws:sqs:{}:{}:{}",
                call.region, queue.tenant, queue.name
            ),
            (_, None) => "a target".to_owned(),
        };
        let remedies = format!(
            "The backlog of {target} is full. Consume its messages, shorten its history, raise any Hikyaku.MaxMessages or Hikyaku.MaxBytes of its queue or dead-letter queue, \
             give the target a dead-letter queue with room, remove it, \
             or tag the bus with {ON_FULL_SUBSCRIBER}=Skip."
        );
        match quotas::own_storage_exceeded(call, full, call.tenant.id) {
            Some(QuotaExceeded::Queues(quota) | QuotaExceeded::StoredBytes(quota)) => {
                let Quota { name, value } = quota;
                let message = format!(
                    "The account has reached its limit of stored bytes ({name} = {value}). {remedies}"
                );
                Self::entry("LimitExceededException", message)
            }
            None => Self::entry("ThrottlingException", remedies),
        }
    }
}

impl From<RoutingError> for Rejection {
    fn from(error: RoutingError) -> Self {
        match error {
            RoutingError::Unavailable => Self::Request(unavailable()),
            RoutingError::NoMemory | RoutingError::Paced(_) => {
                Self::Request(AwsError::throttled().into())
            }
            RoutingError::Unreadable => Self::Request(unreadable()),
            RoutingError::TooLarge | RoutingError::TooExpensive => Self::entry(
                "InvalidArgument",
                format!("Parameter Detail is not valid. Reason: {error}."),
            ),
        }
    }
}
