//! Sends messages to the partitions of a FIFO queue. The message group decides, and the queue's generation.
//!
//! During a handover, a message's former partitions may remember its deduplication id, so they are asked first. Having
//! responded, they reject sends under an earlier generation. An id therefore cannot reach one of them after the lookup.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use hikyaku_metadata::QueueRecord;
use hikyaku_queue::{
    Descriptor, HandoverQuery, Operation, PartitionId, Reply, SendMessage, Sent,
    message_group_partition,
};

use super::send::Part;
use super::{SendFailure, unexpected};
use crate::node::Node;
use crate::router::{CallError, PartReply, Request};

/// How often one request follows a change of the spread. Each change must fall between two of its attempts.
const ROUTES_MAX: usize = 16;

/// The result of each message, by its place in the request.
type Results = Vec<Result<Sent, SendFailure>>;

/// The messages of a request that have not had any effect, with the result that they have if none follows.
const UNSENT: SendFailure = SendFailure::Call(CallError::Unavailable { no_effect: true });

impl Node {
    /// Sends all messages of a request, which are sealed.
    pub(super) async fn send_by_groups(&self, queue: &QueueRecord, mut unsent: Part) -> Results {
        let mut results = vec![Err(UNSENT); unsent.places.len()];
        let mut newer: Option<Box<Descriptor>> = None;
        for _ in 0..ROUTES_MAX {
            let descriptor = newer.as_deref().unwrap_or(&queue.descriptor);
            if descriptor.is_handing_over() {
                // Boxed, because it would enlarge the future of every send.
                unsent = Box::pin(self.without_known_ids(descriptor, unsent, &mut results)).await;
            }
            let parts = by_partition(descriptor, std::mem::take(&mut unsent));
            let is_split = parts.len() > 1;
            let sends = parts.into_iter().map(async |(partition, part)| {
                let request = Request {
                    descriptor_version: descriptor.version,
                    bodies: part.bodies,
                    ..Request::new(
                        partition,
                        descriptor.id,
                        Operation::Send {
                            messages: part.messages,
                        },
                    )
                };
                (part.places, self.call_for_batch(request, is_split).await)
            });
            for (places, response) in join_all(sends).await {
                if let Some(descriptor) = note_response(places, response, &mut results, &mut unsent)
                {
                    newer = Some(descriptor);
                }
            }
            if unsent.places.is_empty() {
                break;
            }
        }
        results
    }

    /// Asks the former partitions for the messages' ids. Returns the messages that are new.
    ///
    /// The messages of one group have the same former partitions, so a failure leaves no gap in a group.
    async fn without_known_ids(
        &self,
        descriptor: &Descriptor,
        part: Part,
        results: &mut Results,
    ) -> Part {
        let lookups = lookups(descriptor, &part.messages);
        let queries = lookups.iter().map(async |(partition, positions)| {
            let ids = positions.iter().filter_map(|position| {
                let message = &part.messages[*position];
                message
                    .message_group
                    .clone()
                    .zip(message.deduplication_id.clone())
            });
            let query = Operation::QueryHandover(HandoverQuery::Ids(ids.collect()));
            let request = Request {
                descriptor_version: descriptor.version,
                ..Request::new(*partition, descriptor.id, query)
            };
            match self.router().call(&request).await?.reply {
                Reply::KnownIds(known) if known.len() == positions.len() => Ok(known),
                reply => Err(unexpected(&reply)),
            }
        });
        let mut is_new = vec![true; part.places.len()];
        for (positions, response) in lookups.values().zip(join_all(queries).await) {
            for (index, position) in positions.iter().enumerate() {
                let result = match &response {
                    Ok(known) => known[index].map(Ok),
                    Err(CallError::Unavailable { .. }) => Some(Err(UNSENT)),
                    Err(error) => Some(Err(SendFailure::Call(*error))),
                };
                if let Some(result) = result {
                    if result.is_ok() {
                        tracing::trace!(target: "rare_path", "id_found_in_former_partition");
                    }
                    is_new[*position] = false;
                    results[part.places[*position]] = result;
                }
            }
        }
        tracing::trace!(target: "crash_point", "handover_ids_read");
        let new = part
            .into_entries()
            .zip(is_new)
            .filter(|(_, is_new)| *is_new);
        new.map(|(entry, _)| entry).collect()
    }
}

/// Stores the results of one partition. If it knows a later generation, its messages return to `unsent`.
fn note_response(
    places: Vec<usize>,
    response: Result<PartReply, CallError>,
    results: &mut Results,
    unsent: &mut Part,
) -> Option<Box<Descriptor>> {
    let error = match response.map(|response| (response.reply, response.rejected)) {
        Ok((Reply::Sent(answers), _)) => {
            for (place, answer) in places.into_iter().zip(answers) {
                results[place] = answer.map_err(SendFailure::from);
            }
            return None;
        }
        Ok((Reply::StaleRoute(descriptor), Some(request))) => {
            if let Operation::Send { messages } = request.operation {
                unsent.places.extend(places);
                unsent.messages.extend(messages);
                unsent.bodies.extend(request.bodies);
            }
            tracing::trace!(target: "rare_path", "stale_send_rerouted");
            return Some(descriptor);
        }
        Ok((Reply::TakesNoSends, _)) => {
            tracing::error!("a partition of a FIFO queue rejected a send");
            CallError::Unavailable { no_effect: true }
        }
        Ok((reply, _)) => unexpected(&reply),
        Err(error) => error,
    };
    for place in places {
        results[place] = Err(SendFailure::Call(error));
    }
    None
}

/// For each former partition that may have ids, the positions of the messages whose groups have left it.
fn lookups(descriptor: &Descriptor, messages: &[SendMessage]) -> BTreeMap<PartitionId, Vec<usize>> {
    let mut formers = descriptor.former_spreads();
    formers.retain(|former| former.remainder.has_ids);
    let mut lookups: BTreeMap<PartitionId, Vec<usize>> = BTreeMap::new();
    for (position, message) in messages.iter().enumerate() {
        let (Some(group), Some(_)) = (&message.message_group, &message.deduplication_id) else {
            continue;
        };
        let current = message_group_partition(descriptor.id, &descriptor.spread, group);
        for former in &formers {
            let partition = message_group_partition(descriptor.id, &former.partitions, group);
            if partition != current {
                let positions = lookups.entry(partition).or_default();
                if positions.last() != Some(&position) {
                    positions.push(position);
                }
            }
        }
    }
    lookups
}

/// A message without a group goes to some partition, which rejects it.
fn by_partition(descriptor: &Descriptor, whole: Part) -> Vec<(PartitionId, Part)> {
    let partition_of = |message: &SendMessage| {
        let group = message.message_group.as_deref().unwrap_or_default();
        message_group_partition(descriptor.id, &descriptor.spread, group)
    };
    match (&descriptor.spread[..], &whole.messages[..]) {
        (_, []) => return Vec::new(),
        ([only], _) => return vec![(*only, whole)],
        (_, [only]) => return vec![(partition_of(only), whole)],
        _ => {}
    }
    let mut parts: BTreeMap<PartitionId, Part> = BTreeMap::new();
    for entry in whole.into_entries() {
        parts.entry(partition_of(&entry.1)).or_default().push(entry);
    }
    parts.into_iter().collect()
}
