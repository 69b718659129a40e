//! A stream of requests to one peer, for all groups, and the answers that come back.
//!
//! A request stream is one task over one connection at a time. It opens that when there is something to
//! send, gathers requests that come close together, matches answers to requests, and opens it again after a
//! loss, with a longer pause after each failure. Requests that wait for an answer fail as soon as the
//! connection is lost, and so do those that arrive during a pause: nothing is queued for a peer that is not
//! there. A control stream reconnects by itself, and begins with a probe.
//!
//! A peer that lost its power, or a network that drops all packets, breaks no connection. So the task sends a
//! probe while anything waits, and closes the connection when no answer comes. A slow replica is not
//! mistaken for that: the peer's transport answers probes by itself. Nor is a slow link: while a large message
//! arrives in either direction, the task receives messages without responses (`plain::frames`).

mod raised_timeout;
mod task;

pub use task::{Answered, IDLE_PROBE_INTERVAL, StreamSettings};

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use hikyaku_proto::node as wire;
use hikyaku_proto::node::peer_request::Request as Content;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::clocks::Clocks;
use super::connection::{Destination, StreamKind};
use super::latency::Latency;
use super::progress::Progress;
use super::stats::StreamCounters;
use raised_timeout::RaisedTimeout;
use task::{Outgoing, Task, TaskMessage};

/// Requests that wait to be gathered; more wait outside.
const QUEUE: usize = 1_024;

/// The stream to the peer was lost, or could not be opened. The request may have had its effect.
#[derive(Debug, thiserror::Error)]
#[error("the stream to node {0:016x} is disconnected")]
pub struct Lost(pub u64);

/// A request under way.
pub struct PendingAnswer {
    node: u64,
    answer: oneshot::Receiver<Answered>,
}

impl PendingAnswer {
    /// Completes with the answer. Dropping this future loses nothing: it may be called again.
    pub async fn answer(&mut self) -> Result<Answered, Lost> {
        (&mut self.answer).await.map_err(|_| Lost(self.node))
    }
}

/// A stream of requests to one peer. Clones are the same stream, whose task ends with the last of them.
#[derive(Clone)]
pub struct RequestStream {
    node: u64,
    queue: mpsc::Sender<TaskMessage>,
    /// Numbers requests, over all connections.
    numbers: Arc<AtomicU64>,
    destination: Arc<dyn Destination>,
    progress: Progress,
}

impl RequestStream {
    /// A stream to `node`, and its task.
    pub fn new(
        node: u64,
        kind: StreamKind,
        settings: StreamSettings,
        destination: Arc<dyn Destination>,
        clocks: Option<Clocks>,
        counters: StreamCounters,
    ) -> (Self, impl Future<Output = ()> + Send + 'static) {
        let (queue, messages) = mpsc::channel(QUEUE);
        let progress = Progress::default();
        let task = Task {
            node,
            kind,
            settings,
            destination,
            clocks,
            counters,
            messages,
            progress: progress.clone(),
            raised_timeout: RaisedTimeout::default(),
        };
        let numbers = Arc::default();
        let stream = Self {
            node,
            queue,
            numbers,
            destination: Arc::clone(&task.destination),
            progress,
        };
        (stream, task.run())
    }

    /// Hands a request over. Completes when it has its place in the order of this stream.
    pub async fn send(
        &self,
        group: u64,
        target: u64,
        content: Content,
    ) -> Result<PendingAnswer, Lost> {
        self.enqueue(self.number(), group, target, content).await
    }

    /// Hands a command over and waits for its answer. When this future is dropped meanwhile, the command is
    /// cancelled at the peer.
    pub async fn call(&self, content: Content) -> Result<Answered, Lost> {
        let number = self.number();
        let mut waiting = self.enqueue(number, 0, 0, content).await?;
        let mut unanswered = Unanswered {
            queue: &self.queue,
            number: Some(number),
        };
        let answered = waiting.answer().await;
        unanswered.number = None;
        answered
    }

    /// When an append stream last delivered entries or responses.
    pub fn progress(&self) -> &Progress {
        &self.progress
    }

    /// The round trips to its peer.
    pub fn latency(&self) -> Latency {
        self.destination.latency()
    }

    /// Probes the peer of a control stream ahead of time. [`Self::latency`] shows the response.
    pub fn probe(&self) {
        // With a full queue, the regular probe has to do.
        self.queue.try_send(TaskMessage::Probe).ok();
    }

    fn number(&self) -> u64 {
        self.numbers.fetch_add(1, Ordering::Relaxed) + 1
    }

    async fn enqueue(
        &self,
        sequence: u64,
        group: u64,
        target: u64,
        content: Content,
    ) -> Result<PendingAnswer, Lost> {
        let stamped_at = matches!(content, Content::Append(_)).then(Instant::now);
        let (reply, answer) = oneshot::channel();
        let request = wire::PeerRequest {
            sequence,
            group,
            target,
            request: Some(content),
        };
        let message = TaskMessage::Send(Outgoing {
            request,
            reply,
            stamped_at,
        });
        let node = self.node;
        match self.queue.send(message).await {
            Ok(()) => Ok(PendingAnswer { node, answer }),
            Err(_) => Err(Lost(node)),
        }
    }

    /// Sees to it that the stream is open, or is being opened.
    pub fn wake(&self) {
        // A full queue wakes it as well, and a task that ended cannot be woken.
        self.queue.try_send(TaskMessage::Wake).ok();
    }
}

/// A command that was handed over, until it is answered.
struct Unanswered<'a> {
    queue: &'a mpsc::Sender<TaskMessage>,
    number: Option<u64>,
}

impl Drop for Unanswered<'_> {
    fn drop(&mut self) {
        if let Some(number) = self.number {
            // Without room in the queue the task finds out within a second, when it checks what is waited for.
            self.queue.try_send(TaskMessage::Cancel(number)).ok();
        }
    }
}
