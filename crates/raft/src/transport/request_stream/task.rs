//! The task of a request stream: reconnection, batching, matching of responses, and probes.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{SinkExt, StreamExt};
use hikyaku_backoff::Backoff;
use hikyaku_proto::node as wire;
use hikyaku_proto::node::peer_answer::Answer;
use hikyaku_proto::node::peer_request::Request as Content;
use hikyaku_tasks::{after_ready_tasks, when_woken};
use prost::Message;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use tonic::Status;

use super::raised_timeout::RaisedTimeout;
use crate::transport::clocks::Clocks;
use crate::transport::connection::{ConnectError, Destination, PeerStream, StreamKind};
use crate::transport::latency::Latency;
use crate::transport::memory_pressure::MemoryPressure;
use crate::transport::progress::Progress;
use crate::transport::send_window::SendWindow;
use crate::transport::space::space_from_wire;
use crate::transport::stats::StreamCounters;
use crate::until_tick;

/// Requests in one message.
const REQUESTS_AT_ONCE: usize = 512;

/// Upper bound of the encoded size of a cancellation.
const CANCEL_BYTES: usize = 16;

/// An append request that was queued for longer goes without its log time, which would set the follower's clock back.
const STAMP_AGE_MAX: Duration = Duration::from_millis(100);

/// A timer that fires later shows that this process was stalled.
const TIMER_DELAY_MAX: Duration = Duration::from_millis(100);

/// The pauses after failures.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_millis(500));

/// How long a stream may be silent before it is probed although nothing waits. Its far end closes it after several
/// times that, or it would keep the streams of nodes that lost their power.
pub const IDLE_PROBE_INTERVAL: Duration = Duration::from_secs(10);

/// How a stream behaves.
#[derive(Clone, Copy, Debug)]
pub struct StreamSettings {
    /// How long an opening may take, and how long the answer to a probe. A slow peer gets more ([`Latency`]).
    pub timeout: Duration,
    /// Requests that follow another within this time go together.
    pub window: Duration,
    /// A message is closed when its requests reach this size.
    pub batch_bytes: usize,
}

/// An answer, and the peer's wall clock when it was sent.
#[derive(Debug)]
pub struct Answered {
    pub answer: Answer,
    pub wall_clock_ms: u64,
}

/// A message to the task.
pub enum TaskMessage {
    Send(Outgoing),
    /// The answer to the request of this number is not waited for any more.
    Cancel(u64),
    /// Open the connection if it is not.
    Wake,
    /// Send a probe now, unless one is under way.
    Probe,
}

pub struct Outgoing {
    pub request: wire::PeerRequest,
    pub reply: oneshot::Sender<Answered>,
    /// Set for an append request, which carries the log time of that moment.
    pub stamped_at: Option<Instant>,
}

/// Why a stream ended.
#[derive(Debug, thiserror::Error)]
enum Broken {
    #[error(transparent)]
    Connect(#[from] ConnectError),
    #[error("connection lost: {0}")]
    Failed(#[from] Status),
    #[error("closed by the peer")]
    Ended,
    #[error("the node was removed")]
    Removed,
    #[error("no response within {0:.0?}")]
    Silent(Duration),
}

pub struct Task {
    pub node: u64,
    pub kind: StreamKind,
    pub settings: StreamSettings,
    pub destination: Arc<dyn Destination>,
    pub clocks: Option<Clocks>,
    pub counters: StreamCounters,
    pub messages: mpsc::Receiver<TaskMessage>,
    pub raised_timeout: RaisedTimeout,
    pub progress: Progress,
}

impl Task {
    pub async fn run(mut self) {
        let mut backoff = BACKOFF;
        let mut reported = false;
        while let Some(first) = self.next_message(reported).await {
            let began = Instant::now();
            let broken = match self.open().await {
                Ok(stream) => {
                    if reported {
                        tracing::info!(node = format_args!("{:016x}", self.node), stream = ?self.kind, "peer is reachable again");
                    }
                    (backoff, reported) = (BACKOFF, false);
                    self.counters.opened();
                    self.destination.latency().record_sign_of_life();
                    if self.kind == StreamKind::Control {
                        self.destination.reached();
                    }
                    let removal = when_woken(self.destination.removal());
                    let conversation = Conversation::new(&self, began.elapsed());
                    // Dropping the conversation ends it: requests that wait for an answer fail.
                    let ended = tokio::select! {
                        ended = conversation.run(stream, first, &mut self.messages, &mut self.raised_timeout) => ended,
                        () = removal => Err(Broken::Removed),
                    };
                    match ended {
                        Ok(()) => return,
                        Err(broken) => broken,
                    }
                }
                Err(broken) => broken,
            };
            if let Broken::Silent(timeout) = broken {
                // The peer may only be slow, and an opening takes several round trips.
                self.raised_timeout.raise(2 * timeout);
            }
            // A warning once for each loss; repeated failures are logged at debug level.
            if reported {
                tracing::debug!(node = format_args!("{:016x}", self.node), stream = ?self.kind, %broken, "peer is still unreachable");
            } else {
                tracing::warn!(node = format_args!("{:016x}", self.node), stream = ?self.kind, %broken, "peer is unreachable");
            }
            reported = true;
            self.pause(backoff.next_pause()).await;
        }
    }

    /// A control stream that was lost reconnects at once: a probe that was lost with it, or requested during the pause,
    /// must not count as silence.
    async fn next_message(&mut self, was_lost: bool) -> Option<TaskMessage> {
        if was_lost && self.kind == StreamKind::Control && !self.messages.is_closed() {
            return Some(TaskMessage::Probe);
        }
        self.messages.recv().await
    }

    async fn open(&self) -> Result<PeerStream, Broken> {
        // The peer verifies a new process with a request of its own.
        let latency = self.destination.latency();
        let timeout = latency.extend(latency.extend(self.settings.timeout));
        let timeout = self.raised_timeout.at_least(timeout);
        let opened = tokio::time::timeout(timeout, self.destination.open(self.kind)).await;
        Ok(opened.map_err(|_| Broken::Silent(timeout))??)
    }

    /// Refuses requests for a while.
    async fn pause(&mut self, pause: Duration) {
        let until = Instant::now() + pause;
        // A message that was taken is dropped in any case: its caller gets an error.
        while let Ok(Some(_)) = tokio::time::timeout_at(until, self.messages.recv()).await {}
    }
}

/// A probe that was sent: the peer answers it at once.
struct Probe {
    number: u64,
    asked: Instant,
    timeout: Duration,
    is_extended: bool,
}

/// One stream, from its opening to its loss.
struct Conversation {
    kind: StreamKind,
    settings: StreamSettings,
    node: u64,
    destination: Arc<dyn Destination>,
    /// What the peer said last of the space on its disk; none before its first answer.
    space: Option<Option<wire::DiskSpace>>,
    clocks: Option<Clocks>,
    counters: StreamCounters,
    /// By sequence number.
    waiting: BTreeMap<u64, oneshot::Sender<Answered>>,
    gathered: wire::Requests,
    gathered_bytes: usize,
    /// What was gathered goes out then, or earlier when it is urgent or much.
    flush_at: Instant,
    probe: Option<Probe>,
    next_probe_at: Instant,
    next_probe: u64,
    heard_at: Instant,
    latency: Latency,
    /// Only an append stream has one.
    send_window: Option<SendWindow>,
    progress: Progress,
}

impl Conversation {
    fn new(task: &Task, opening: Duration) -> Self {
        let now = Instant::now();
        Self {
            kind: task.kind,
            settings: task.settings,
            node: task.node,
            destination: Arc::clone(&task.destination),
            space: None,
            clocks: task.clocks.clone(),
            counters: task.counters.clone(),
            waiting: BTreeMap::new(),
            gathered: wire::Requests::default(),
            gathered_bytes: 0,
            flush_at: now,
            probe: None,
            next_probe_at: now,
            next_probe: 1,
            heard_at: now,
            latency: task.destination.latency(),
            send_window: (task.kind == StreamKind::Append).then(|| SendWindow::new(opening)),
            progress: task.progress.clone(),
        }
    }

    /// Runs until all handles are dropped, or the gRPC stream is lost.
    async fn run(
        mut self,
        mut stream: PeerStream,
        first: TaskMessage,
        messages: &mut mpsc::Receiver<TaskMessage>,
        raised_timeout: &mut RaisedTimeout,
    ) -> Result<(), Broken> {
        self.gather(first);
        let mut unwritten = false;
        let mut timer = pin!(tokio::time::sleep_until(self.wake_at(false)));
        loop {
            let has_something = self.gathered.probe != 0 || !self.gathered.requests.is_empty();
            let window = self.send_window.as_ref();
            let can_send = has_something && window.is_none_or(|it| it.admits(self.gathered_bytes));
            let due = can_send && (self.is_full() || Instant::now() >= self.flush_at);
            let wake_at = self.wake_at(can_send && !due);
            if timer.deadline() != wake_at {
                timer.as_mut().reset(wake_at);
            }
            let outbound = &mut stream.outbound;
            let written = poll_fn(|context| match due {
                true => outbound.poll_ready_unpin(context),
                false => outbound.poll_flush_unpin(context),
            });
            // Every branch takes one thing out of a queue, writes what was handed over, or waits for a time: losing one
            // loses nothing.
            tokio::select! {
                message = messages.recv(), if !self.is_full() => {
                    let Some(message) = message else { return Ok(()) };
                    self.gather(message);
                    if !has_something {
                        // Tasks that are ready add their requests, so that one write takes them all.
                        after_ready_tasks().await;
                    }
                    while !self.is_full() && let Ok(message) = messages.try_recv() {
                        self.gather(message);
                    }
                }
                taken = written, if due || unwritten => {
                    taken?;
                    unwritten = due;
                    if due {
                        self.count_in_window();
                        self.gathered_bytes = 0;
                        self.flush_at = Instant::now() + self.settings.window;
                        self.counters.sent(self.gathered.requests.len());
                        stream.outbound.start_send_unpin(std::mem::take(&mut self.gathered))?;
                    }
                }
                answers = stream.inbound.next() => {
                    let answers = answers.ok_or(Broken::Ended)?;
                    self.take_answers(answers?, raised_timeout);
                }
                () = &mut timer => self.on_time(raised_timeout)?,
            }
        }
    }

    /// Counts the gathered message as sent, and adds a probe to it if the window needs a receipt.
    fn count_in_window(&mut self) {
        let probe = match self.gathered.probe {
            0 => self.next_probe,
            probe => probe,
        };
        if let Some(window) = &mut self.send_window
            && window.send(self.gathered_bytes, probe)
        {
            self.gathered.probe = probe;
            self.next_probe += 1;
        }
    }

    fn is_full(&self) -> bool {
        let window = self.send_window.as_ref();
        self.gathered_bytes >= self.settings.batch_bytes
            || window.is_some_and(|it| it.closes_message(self.gathered_bytes))
            || self.gathered.requests.len() >= REQUESTS_AT_ONCE
    }

    fn gather(&mut self, message: TaskMessage) {
        let Outgoing {
            mut request,
            reply,
            stamped_at,
        } = match message {
            TaskMessage::Send(outgoing) => outgoing,
            TaskMessage::Cancel(number) => return self.cancel(number),
            TaskMessage::Wake => return,
            TaskMessage::Probe => {
                self.next_probe_at = Instant::now();
                return;
            }
        };
        // Its caller gave up meanwhile.
        if reply.is_closed() {
            return;
        }
        self.gathered_bytes += request.encoded_len();
        match &mut request.request {
            Some(Content::Append(append))
                if stamped_at.is_some_and(|at| at.elapsed() > STAMP_AGE_MAX) =>
            {
                (append.leader_time_ms, append.leader_day_ms) = (0, 0);
            }
            Some(
                Content::Append(_)
                | Content::Submit(_)
                | Content::Park(_)
                | Content::ProbeBatch(_)
                | Content::Counts(_),
            ) => {}
            Some(Content::Vote(_) | Content::Transfer(_) | Content::GivenUp(_)) | None => {
                self.flush_at = Instant::now();
            }
        }
        self.waiting.insert(request.sequence, reply);
        self.gathered.requests.push(request);
    }

    fn cancel(&mut self, number: u64) {
        // Not of this stream, or answered meanwhile.
        if self.waiting.remove(&number).is_none() {
            return;
        }
        self.gathered.requests.push(wire::PeerRequest {
            sequence: number,
            group: 0,
            target: 0,
            request: Some(Content::GivenUp(wire::GivenUp {})),
        });
    }

    /// Forgets requests that are not waited for any more. Commands are cancelled at the peer, which the queue
    /// may have had no room for when they were dropped.
    fn forget_dropped(&mut self) {
        if self.kind != StreamKind::Forward {
            self.waiting.retain(|_, reply| !reply.is_closed());
            return;
        }
        let dropped = self.waiting.iter().filter(|(_, reply)| reply.is_closed());
        // The next round cancels those that do not fit into this message.
        let dropped = dropped.take(self.settings.batch_bytes / CANCEL_BYTES);
        let dropped: Vec<u64> = dropped.map(|(number, _)| *number).collect();
        for number in dropped {
            self.cancel(number);
        }
    }

    fn take_answers(&mut self, answers: wire::Answers, raised_timeout: &mut RaisedTimeout) {
        self.heard_at = Instant::now();
        // The response to an ordinary probe shows that the peer runs, not that entries advance.
        if let Some(window) = &mut self.send_window
            && (answers.probe == 0
                || window.confirm(answers.probe, self.heard_at)
                || !answers.answers.is_empty())
        {
            self.progress.record(self.heard_at);
        }
        if answers.probe == 0 && answers.answers.is_empty() {
            return;
        }
        let wall_clock_ms = answers.wall_clock_ms;
        self.note_space(answers.space);
        // Taken from one stream only, so that an older report cannot overtake a newer one.
        if matches!(self.kind, StreamKind::Control) && answers.probe != 0 {
            self.destination.set_memory_pressure(MemoryPressure {
                is_exceeded: answers.out_of_memory,
                throttled_tenants: answers.throttled_tenants.into_iter().collect(),
            });
        }
        if self
            .probe
            .as_ref()
            .is_some_and(|p| p.number == answers.probe)
            && let Some(probe) = self.probe.take()
        {
            let round_trip = self.heard_at - probe.asked;
            match self.kind {
                StreamKind::Control => self.latency.record(round_trip),
                // The probe was queued behind the stream's data.
                StreamKind::Append | StreamKind::Forward => raised_timeout.raise(4 * round_trip),
            }
            if let Some(clocks) = &self.clocks {
                clocks.read(self.node, wall_clock_ms, round_trip);
            }
        }
        for answered in answers.answers {
            let reply = self.waiting.remove(&answered.sequence);
            if let (Some(reply), Some(answer)) = (reply, answered.answer) {
                // An error means that the caller's deadline passed.
                reply
                    .send(Answered {
                        answer,
                        wall_clock_ms,
                    })
                    .ok();
            }
        }
    }

    /// Notes the space on the peer's disk, when it says something new.
    fn note_space(&mut self, space: Option<wire::DiskSpace>) {
        if self.space != Some(space) {
            self.space = Some(space);
            self.destination.has_space(space_from_wire(space));
        }
    }

    /// When the task has to act next; `gathering` while requests wait for others to go with them.
    fn wake_at(&self, gathering: bool) -> Instant {
        let life = match &self.probe {
            Some(probe) => probe.asked.max(self.heard_at) + probe.timeout,
            None => self.next_probe_at,
        };
        if gathering {
            life.min(self.flush_at)
        } else {
            life
        }
    }

    fn on_time(&mut self, raised_timeout: &RaisedTimeout) -> Result<(), Broken> {
        let now = Instant::now();
        let timeout = self.settings.timeout;
        if let Some(probe) = &mut self.probe {
            let silence = now - probe.asked.max(self.heard_at);
            if silence > probe.timeout + TIMER_DELAY_MAX && !probe.is_extended {
                // The response may be waiting to be read.
                (probe.timeout, probe.is_extended) = (silence + timeout, true);
            }
            return match silence >= probe.timeout {
                true => Err(Broken::Silent(probe.timeout)),
                false => Ok(()),
            };
        }
        if now < self.next_probe_at {
            return Ok(());
        }
        self.next_probe_at = now + until_tick(timeout / 2);
        self.forget_dropped();
        let is_idle = now >= self.heard_at + IDLE_PROBE_INTERVAL;
        if self.kind == StreamKind::Control || !self.waiting.is_empty() || is_idle {
            let number = self.next_probe;
            self.next_probe += 1;
            self.probe = Some(Probe {
                number,
                asked: now,
                timeout: raised_timeout.at_least(self.latency.extend(timeout)),
                is_extended: false,
            });
            self.gathered.probe = number;
            self.flush_at = now;
        }
        Ok(())
    }
}
