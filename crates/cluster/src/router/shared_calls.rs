//! Lets the parts of split batches share commands.
//!
//! A batch for a queue on several partitions can become one command for each partition, and a command costs far more than a
//! message. With more partitions, a message would therefore cost more. So a part waits until its command has a quarter of
//! the parts that are outstanding for its queue and partition. Each caller gets the results of its own part.
//!
//! Up to four concurrent parts wait for nothing. Waiting for a larger share would make the partition's entries smaller, which
//! costs more than it saves.
//!
//! The parts belong to concurrent requests, so their order is free. Any of their callers drives the shared command. A part
//! whose caller has gone can still take effect, as any command can whose response is not awaited.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared, WeakShared};
use hikyaku_queue::{Operation, PartitionId, QueueId, Reply};
use hikyaku_tasks::Mutex;
use tokio::sync::oneshot;

use super::error::CallError;
use super::request::Request;
use crate::trace;

/// The outstanding parts of a queue and partition are divided among about so many commands.
const COMMANDS_IN_PROGRESS: usize = 4;

/// The longest wait for further parts. The earlier commands may be waiting for an election.
const WAIT_MAX: Duration = Duration::from_millis(100);

/// The most bytes of a shared command. A full command waits no longer.
const BYTES_MAX: usize = 48 << 10;

/// What a message or a receipt handle counts towards that limit besides its body: about the longest ids.
const ITEM_BYTES: usize = 400;

type Response = BoxFuture<'static, Result<Arc<PartReply>, CallError>>;

/// The response to a part of a batch.
pub(crate) struct PartReply {
    pub reply: Reply,
    /// With [`Reply::StaleRoute`], the part itself, which its caller has to route again.
    pub rejected: Option<Box<Request>>,
}

impl PartReply {
    pub fn of(reply: Reply, request: Request) -> Self {
        let rejected = matches!(reply, Reply::StaleRoute(_)).then(|| Box::new(request));
        Self { reply, rejected }
    }
}

/// The parts that may share a command.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    queue: QueueId,
    partition: PartitionId,
    descriptor_version: u64,
    is_delete: bool,
}

/// The lines that have callers.
#[derive(Default)]
pub struct SharedCalls(Mutex<BTreeMap<Key, Line>>);

#[derive(Default)]
struct Line {
    /// The parts that wait or are in progress.
    parts: usize,
    latest: Option<SharedCommand>,
}

struct SharedCommand {
    /// `None` once the command is in progress.
    request: Arc<Mutex<Option<Request>>>,
    parts: usize,
    bytes: usize,
    response: WeakShared<Response>,
    /// Dropping it ends the command's wait.
    _is_open: oneshot::Sender<()>,
}

/// Counts a caller in its line until it is dropped.
struct Place<'a> {
    calls: &'a SharedCalls,
    key: Key,
}

/// Sends one command, which may have the parts of several callers.
pub trait Sender: Send + Sync + 'static {
    /// The most bytes that one message to a peer can carry.
    fn batch_bytes(&self) -> usize;

    /// Sends the command until it is answered or its time is over.
    fn send(&self, request: &Request) -> impl Future<Output = Result<Reply, CallError>> + Send;
}

impl SharedCalls {
    /// Runs a send or a delete that is a part of a larger batch, and returns the results of that part.
    pub(crate) async fn call(
        &self,
        sender: &Arc<impl Sender>,
        request: Request,
    ) -> Result<PartReply, CallError> {
        let bytes_max = BYTES_MAX.min(sender.batch_bytes() / 2);
        let Some(key) = key_of(&request).filter(|_| bytes_of(&request) <= bytes_max / 2) else {
            return Ok(PartReply::of(sender.send(&request).await?, request));
        };
        let (place, has_company) = self.enter(key);
        if !has_company {
            return Ok(PartReply::of(sender.send(&request).await?, request));
        }
        let (positions, response) = place.add(sender, request, bytes_max);
        Ok(part_of(&*response.await?, positions))
    }

    /// Also returns whether the part should share a command.
    fn enter(&self, key: Key) -> (Place<'_>, bool) {
        let mut lines = self.0.lock();
        let line = lines.entry(key).or_default();
        line.parts += 1;
        (
            Place { calls: self, key },
            line.parts > COMMANDS_IN_PROGRESS,
        )
    }
}

impl Line {
    fn add(
        &mut self,
        sender: &Arc<impl Sender>,
        part: Request,
        bytes_max: usize,
    ) -> (Range<usize>, Shared<Response>) {
        let bytes = bytes_of(&part);
        if let Some(command) = &mut self.latest
            && command.bytes + bytes <= bytes_max
            && let Some(request) = &mut *command.request.lock()
            && let Some(response) = command.response.upgrade()
        {
            command.parts += 1;
            command.bytes += bytes;
            return (append(request, part), response);
        }
        let positions = 0..part.operation.batch_size();
        let request = Arc::new(Mutex::new(Some(part)));
        let (is_open, closed) = oneshot::channel();
        let response = send_when_closed(Arc::clone(sender), Arc::clone(&request), closed);
        let response = response.boxed().shared();
        self.latest = response.downgrade().map(|response| SharedCommand {
            request,
            parts: 1,
            bytes,
            response,
            _is_open: is_open,
        });
        (positions, response)
    }

    /// Lets the waiting command go if it has its share of the parts.
    fn release_if_due(&mut self) {
        self.latest
            .take_if(|command| command.parts * COMMANDS_IN_PROGRESS >= self.parts);
    }
}

impl Place<'_> {
    /// Adds a part to the waiting command, or begins a new one. Returns the positions of its results in the response.
    fn add(
        &self,
        sender: &Arc<impl Sender>,
        part: Request,
        bytes_max: usize,
    ) -> (Range<usize>, Shared<Response>) {
        let mut lines = self.calls.0.lock();
        let line = lines.get_mut(&self.key).expect("a place is in a line");
        let added = line.add(sender, part, bytes_max);
        line.release_if_due();
        added
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        if let Entry::Occupied(mut line) = self.calls.0.lock().entry(self.key) {
            line.get_mut().parts -= 1;
            line.get_mut().release_if_due();
            if line.get().parts == 0 {
                line.remove();
            }
        }
    }
}

async fn send_when_closed(
    sender: Arc<impl Sender>,
    request: Arc<Mutex<Option<Request>>>,
    closed: oneshot::Receiver<()>,
) -> Result<Arc<PartReply>, CallError> {
    tokio::time::timeout(WAIT_MAX, closed).await.ok();
    let request = request.lock().take();
    let request = request.expect("only this future takes the request");
    Ok(Arc::new(PartReply::of(
        sender.send(&request).await?,
        request,
    )))
}

/// `None` for a request that needs a command of its own.
fn key_of(request: &Request) -> Option<Key> {
    // The spans of a command belong to one trace.
    if trace::current().is_some() {
        return None;
    }
    let is_delete = match &request.operation {
        // A leader can reject a whole command for the delay of one message.
        Operation::Send { messages }
            if messages
                .iter()
                .all(|message| message.delay_ms.unwrap_or(0) == 0) =>
        {
            false
        }
        Operation::Delete { .. } => true,
        _ => return None,
    };
    Some(Key {
        queue: request.queue,
        partition: request.partition,
        descriptor_version: request.descriptor_version,
        is_delete,
    })
}

fn bytes_of(request: &Request) -> usize {
    let body_bytes: usize = request.bodies.iter().map(Bytes::len).sum();
    body_bytes + request.operation.batch_size() * ITEM_BYTES
}

/// Appends a part with the same key, and returns its positions.
fn append(request: &mut Request, part: Request) -> Range<usize> {
    let start = request.operation.batch_size();
    match (&mut request.operation, part.operation) {
        (Operation::Send { messages }, Operation::Send { messages: more }) => messages.extend(more),
        (Operation::Delete { handles }, Operation::Delete { handles: more }) => {
            handles.extend(more)
        }
        _ => unreachable!("parts with one key have the same operation"),
    }
    request.bodies.extend(part.bodies);
    start..request.operation.batch_size()
}

/// The results at these positions. A reply without results applies to every part.
fn part_of(whole: &PartReply, positions: Range<usize>) -> PartReply {
    let reply = match &whole.reply {
        Reply::Sent(results) => Reply::Sent(results[positions.clone()].to_vec()),
        Reply::Deleted(results) => Reply::Deleted(results[positions.clone()].to_vec()),
        reply => reply.clone(),
    };
    let rejected = whole.rejected.as_ref().and_then(|request| {
        let Operation::Send { messages } = &request.operation else {
            return None;
        };
        let messages = messages[positions.clone()].to_vec();
        Some(Box::new(Request {
            bodies: request.bodies[positions].to_vec(),
            ..Request::new(
                request.partition,
                request.queue,
                Operation::Send { messages },
            )
        }))
    });
    PartReply { reply, rejected }
}
