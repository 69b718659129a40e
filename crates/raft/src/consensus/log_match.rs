//! Finds out what a follower has before a replication session sends it many entries.
//!
//! openraft searches for the end of a follower's log by bisection, and each of its probes carries a full batch of
//! entries, which the follower either has already or rejects. With many groups these probes exceed the backlog itself.
//! Requests without entries get the same information, and every release responds to them.

use std::pin::pin;

use futures_util::{Stream, StreamExt, stream};
use openraft::raft::{AppendEntriesRequest, AppendError};

use crate::consensus::link::Link;
use crate::consensus::pipeline::{Appended, Pipeline};
use crate::consensus::types::{Entry, TypeConfig, cost};

/// Sending this many bytes in vain is cheaper than another round trip.
const UNCHECKED_BYTES: usize = 8 << 10;

type Request = AppendEntriesRequest<TypeConfig>;

/// The responses of a replication session, as [`Pipeline::answers`] returns them.
pub fn replicate(
    link: Link,
    input: impl Stream<Item = Request> + Unpin + Send + 'static,
) -> impl Stream<Item = Appended> + Send {
    let session = async move {
        let mut input = input.fuse();
        let mut first = input.next().await;
        if let Some(request) = &mut first
            && is_large(&request.entries)
            // Boxed, to keep the future of a heartbeat small.
            && let Some(failure) = Box::pin(trim(&link, request)).await
        {
            return stream::iter([failure]).left_stream();
        }
        let pipeline = Pipeline::new(link, stream::iter(first).chain(input));
        pipeline.answers().right_stream()
    };
    stream::once(session).flatten()
}

fn is_large(entries: &[Entry]) -> bool {
    entries.iter().map(cost).sum::<usize>() > UNCHECKED_BYTES
}

/// Removes the entries that the follower has. Returns the response instead if the request would fail.
async fn trim(link: &Link, request: &mut Request) -> Option<Appended> {
    let response = check(link, request, 0).await;
    if !matches!(response, Ok(Ok(_))) {
        return Some(response);
    }
    // The follower has at least `low` of the entries and at most `high`. All and none are the usual cases.
    let (mut low, mut high) = (0, request.entries.len());
    let mut usual = [high, 1].into_iter();
    while is_large(&request.entries[low..high]) {
        let count = usual.next().unwrap_or((low + high).div_ceil(2));
        match check(link, request, count).await {
            Ok(Ok(_)) => low = count,
            Ok(Err(AppendError::Conflict { .. })) => high = count - 1,
            failure @ (Ok(Err(AppendError::HigherVote(_))) | Err(_)) => return Some(failure),
        }
    }
    if let Some(last) = request.entries.drain(..low).next_back() {
        request.prev_log_id = Some(last.log_id);
    }
    None
}

/// Checks whether the follower's log matches up to the first `count` entries of a request.
async fn check(link: &Link, request: &Request, count: usize) -> Appended {
    let last = request.entries[..count].last().map(|entry| entry.log_id);
    let empty = Request {
        vote: request.vote,
        prev_log_id: last.or(request.prev_log_id),
        entries: Vec::new(),
        leader_commit: request.leader_commit,
    };
    let mut responses = pin!(Pipeline::new(link.clone(), stream::iter([empty])).answers());
    responses.next().await.expect("each request has a response")
}
