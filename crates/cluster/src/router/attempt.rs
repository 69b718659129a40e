//! The outcome of one attempt to run a command, at a leader here or on another node.

use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use hikyaku_proto::node as wire;
use hikyaku_proto::node::submit_response::Result as WireResult;
use hikyaku_queue::Reply;
use tokio::time::Instant;

use super::error::CallError;
use crate::limits::body_memory::BodyMemory;
use crate::limits::response_room::ResponseRoom;
use crate::partition::{Answered, Delivered, NoRoom, PartitionHandle, SubmitError};

/// How long a response waits, outside the budget, for the tenant's clients to read earlier ones.
const ROOM_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) enum Attempt {
    Done(Result<Found, CallError>),
    Again { no_effect: bool },
}

pub(super) struct Found {
    pub(super) reply: Reply,
    pub(super) receivable: Option<wire::Receivable>,
    pub(super) delivered: Vec<Delivered>,
}

pub(super) async fn local_attempt(
    handle: &PartitionHandle,
    result: Result<Answered, SubmitError>,
    memory: &BodyMemory,
    room: &ResponseRoom,
) -> Attempt {
    match result {
        Ok(Answered {
            reply,
            unconfirmed: Some(unconfirmed),
            ..
        }) => {
            let read = pin!(handle.read_bodies(unconfirmed, memory, room));
            let Some(read) = handle.unless_disk_hangs(read).await else {
                return Attempt::Again { no_effect: false };
            };
            let found = read.map(|delivered| Found {
                reply,
                receivable: None,
                delivered,
            });
            Attempt::Done(found.map_err(|NoRoom { bytes }| CallError::NoRoom { bytes }))
        }
        Ok(Answered {
            reply,
            unconfirmed: None,
            receivable,
            ..
        }) => Attempt::Done(Ok(Found {
            receivable,
            reply,
            delivered: Vec::new(),
        })),
        Err(SubmitError::NotLeader { no_effect, .. }) => Attempt::Again { no_effect },
        Err(SubmitError::Overloaded) => Attempt::Done(Err(CallError::Overloaded)),
        Err(SubmitError::DiskFull) => Attempt::Done(Err(CallError::DiskFull)),
        Err(SubmitError::MemoryFull) => Attempt::Done(Err(CallError::MemoryFull)),
    }
}

/// Waits for room for a response without a reservation. Unread responses may have filled the tenant's share meanwhile.
///
/// A response beyond `offered_bytes` is from a leader of an earlier release, which would only repeat it.
pub(super) async fn find_room(
    response: &wire::SubmitResponse,
    memory: &BodyMemory,
    room: &ResponseRoom,
    offered_bytes: u64,
) -> Result<(), NoRoom> {
    let Some(WireResult::Answer(answer)) = &response.result else {
        return Ok(());
    };
    let bytes: usize = answer.bodies.iter().map(Bytes::len).sum();
    let has_room = room.is_guaranteed() || bytes <= room.reserved_bytes()
        || bytes as u64 > offered_bytes
        || memory.may_keep(bytes - room.reserved_bytes())
        // Boxed, because it would enlarge the future of every call.
        || Box::pin(memory.wait_to_keep(bytes - room.reserved_bytes(), Instant::now() + ROOM_TIMEOUT)).await;
    match answer.bodies.first() {
        Some(first) if !has_room => Err(NoRoom { bytes: first.len() }),
        Some(_) | None => Ok(()),
    }
}

pub(super) fn remote_attempt(
    response: wire::SubmitResponse,
    memory: &BodyMemory,
    room: &ResponseRoom,
) -> Attempt {
    let answer = match response.result {
        Some(WireResult::Answer(answer)) => answer,
        Some(WireResult::Retry(retry)) => {
            return Attempt::Again {
                no_effect: retry.no_effect,
            };
        }
        Some(WireResult::Refused(refused)) if refused.needed_bytes > 0 => {
            let bytes = usize::try_from(refused.needed_bytes).unwrap_or(usize::MAX);
            return Attempt::Done(Err(CallError::NoRoom { bytes }));
        }
        Some(WireResult::Refused(refused)) => {
            return Attempt::Done(Err(match refused.reason() {
                wire::Reason::DiskFull => CallError::DiskFull,
                wire::Reason::MemoryFull => CallError::MemoryFull,
                wire::Reason::Overloaded | wire::Reason::Unspecified => CallError::Overloaded,
            }));
        }
        None => return Attempt::Again { no_effect: false },
    };
    let reply = match Reply::decode(&answer.reply) {
        Ok(reply) => reply,
        Err(error) => {
            tracing::error!(%error, "failed to decode the response of a partition leader");
            return Attempt::Again { no_effect: false };
        }
    };
    let Reply::Received(deliveries) = reply else {
        return Attempt::Done(Ok(Found {
            receivable: None,
            reply,
            delivered: Vec::new(),
        }));
    };
    if let Some(reserved) = &room.reserved {
        reserved.spend(answer.bodies.iter().map(Bytes::len).sum());
    }
    // The bodies have arrived, so they are counted even without free memory.
    let permits: Vec<_> = memory
        .count_each(answer.bodies.iter().map(Bytes::len))
        .collect();
    let delivered = deliveries
        .into_iter()
        .zip(answer.sent_at_ms)
        .zip(answer.bodies.into_iter().zip(permits))
        .map(|((delivery, sent_at_ms), (body, permit))| Delivered {
            digest: None,
            guard: None,
            delivery,
            sent_at_ms,
            permit,
            body,
        })
        .collect();
    Attempt::Done(Ok(Found {
        reply: Reply::Received(Vec::new()),
        receivable: answer.receivable,
        delivered,
    }))
}
