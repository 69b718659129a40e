//! One of a worker's concurrent loops: waits for its handler, gets a batch, and acts on the outcome.

use std::cell::{Cell, RefCell};
use std::collections::HashSet;
use std::pin::pin;
use std::time::{Duration, Instant};

use tokio::sync::{Notify, Semaphore};
use tokio::time::{sleep, sleep_until, timeout_at};
use tracing::{debug, info, warn};

use crate::circuit::{Attempt, Circuit};
use crate::crashes::Crashes;
use crate::error::WorkerError;
use crate::event::fitting;
use crate::handler::{Fault, Handler, Outcome};
use crate::leases::Leases;
use crate::message::{Message, split_failed};
use crate::options::Options;
use crate::queue::Queue;
use crate::shutdown::{Phase, Shutdown};
use crate::status::Status;
use crate::throttle::Throttle;

/// The longest long poll of SQS.
const WAIT_SECONDS_MAX: u64 = 20;

/// The least time between empty receives: an endpoint may end a long poll early.
const EMPTY_PAUSE: Duration = Duration::from_millis(100);

/// At shutdown, a receive may run until it is this old, because its messages would stay invisible if it were
/// cancelled. An older one is waiting on an empty queue.
const RECEIVE_GRACE: Duration = Duration::from_secs(1);

/// The most message ids in a log line.
const LOGGED_IDS_MAX: usize = 10;

/// The least time between warnings about an overload.
const OVERLOAD_LOG_INTERVAL: Duration = Duration::from_secs(10);

/// What the slots of a worker share.
pub(crate) struct Shared<'a> {
    pub(crate) options: &'a Options,
    pub(crate) queue: &'a Queue,
    pub(crate) shutdown: &'a Shutdown,
    pub(crate) leases: Leases<'a>,
    pub(crate) circuit: &'a RefCell<Circuit>,
    status: &'a Status,
    circuit_closed: Notify,
    crashes: RefCell<Crashes>,
    throttle: Throttle,
    /// Whether the log says that the handler is down.
    is_logged_down: Cell<bool>,
    overload_logged_at: Cell<Option<Instant>>,
    /// One slot at a time waits for messages: an idle worker has one long poll, and a window fills one batch.
    poll_turn: Semaphore,
    /// One slot at a time invokes a handler that is down.
    probe_turn: Semaphore,
}

struct Slot<'a, H> {
    shared: &'a Shared<'a>,
    handler: H,
    /// Whether its last receive returned messages. It then receives again without waiting for its turn.
    has_backlog: bool,
}

impl<'a> Shared<'a> {
    pub(crate) fn new(options: &'a Options, queue: &'a Queue, status: &'a Status) -> Self {
        Self {
            options,
            queue,
            shutdown: &status.shutdown,
            leases: Leases::new(queue),
            circuit: &status.circuit,
            status,
            circuit_closed: Notify::new(),
            crashes: RefCell::default(),
            throttle: Throttle::default(),
            is_logged_down: Cell::new(false),
            overload_logged_at: Cell::new(None),
            poll_turn: Semaphore::new(1),
            probe_turn: Semaphore::new(1),
        }
    }

    /// Makes messages visible immediately.
    pub(crate) async fn release(&self, messages: &[Message]) {
        self.leases.give_back(messages, |_| 0).await;
    }

    /// Returns failed messages to the queue, for a later retry.
    async fn retry_later(&self, messages: &[Message]) {
        self.status.failed.add(messages.len());
        match self.options.error_visibility_timeout {
            Some(seconds) => self.leases.give_back(messages, |_| seconds).await,
            // The handler may have set a delay of its own.
            None => self.leases.forget(messages),
        }
    }

    /// One receive, which a shutdown ends early.
    async fn receive(&self, count: usize, wait_seconds: u64) -> Result<Vec<Message>, WorkerError> {
        let began = Instant::now();
        let mut receive = pin!(self.leases.receive(count, wait_seconds));
        if self.shutdown.has_reached(Phase::Draining) {
            return Ok(Vec::new());
        }
        let messages = match self.shutdown.until(Phase::Draining, &mut receive).await {
            Some(result) => result?,
            None => timeout_at((began + RECEIVE_GRACE).into(), receive)
                .await
                .unwrap_or(Ok(Vec::new()))?,
        };
        if messages.is_empty() && wait_seconds > 0 {
            sleep_until((began + EMPTY_PAUSE).into()).await;
        }
        Ok(messages)
    }

    /// Waits for a message, then receives more until the batch is full or its window ends.
    async fn gather(&self) -> Result<Vec<Message>, WorkerError> {
        // A poll that began before a crash can outlast the retry delay, and so receive the suspects.
        let may_get_suspects =
            self.options.concurrency() > 1 && self.retry_seconds() <= WAIT_SECONDS_MAX;
        let size = if may_get_suspects && self.dead_letters_chains() {
            1
        } else {
            self.batch_size()
        };
        let mut batch = self.receive(size, WAIT_SECONDS_MAX).await?;
        let closes_at = Instant::now() + self.options.batch_window();
        while (1..size).contains(&batch.len()) && fitting(&batch) == batch.len() {
            let remaining = closes_at.saturating_duration_since(Instant::now());
            if remaining.is_zero() || self.shutdown.has_reached(Phase::Draining) {
                break;
            }
            let wait_seconds = remaining.as_secs().min(WAIT_SECONDS_MAX);
            let more = self.receive(size - batch.len(), wait_seconds).await?;
            if more.is_empty() && wait_seconds == 0 {
                sleep(remaining.min(EMPTY_PAUSE)).await;
            }
            batch.extend(more);
        }
        Ok(batch)
    }

    fn batch_size(&self) -> usize {
        let crashes = self.crashes.borrow();
        if crashes.has_crashed_since_result()
            || (self.dead_letters_chains() && crashes.expects_suspects(Instant::now()))
        {
            1
        } else {
            self.options.batch_size()
        }
    }

    /// Whether the messages behind a poison message in a receive follow it to the dead-letter queue.
    fn dead_letters_chains(&self) -> bool {
        self.queue.is_fifo() && self.queue.settings().max_receive_count.is_some()
    }

    /// The longest time that the worker leaves a failed message invisible.
    fn retry_seconds(&self) -> u64 {
        let lease_seconds = self.queue.settings().lease_seconds();
        self.options
            .error_visibility_timeout
            .unwrap_or(lease_seconds)
    }

    /// How many of the first messages share an invocation: those that fit into an event, but a suspect goes alone.
    fn deliverable(&self, messages: &[Message]) -> usize {
        let crashes = self.crashes.borrow();
        let unsuspected = messages
            .iter()
            .take_while(|message| !crashes.is_suspect(message));
        fitting(messages).min(unsuspected.count().max(1))
    }

    /// Logs the end of an outage, and wakes the slots that wait for it. The caller closes the circuit.
    fn announce_recovery(&self) {
        if self.is_logged_down.take() {
            info!("the handler is available again");
        }
        if self.circuit.borrow().is_open() {
            self.circuit_closed.notify_waiters();
        }
    }

    fn record_result(&self, attempt: Attempt, batch: &[Message]) {
        self.announce_recovery();
        self.circuit.borrow_mut().record_result(attempt, batch);
        self.crashes.borrow_mut().record_result(batch);
        self.throttle.record_result();
    }

    /// Returns how long the slot pauses.
    fn record_crash(&self, batch: &[Message]) -> Duration {
        self.announce_recovery();
        self.circuit.borrow_mut().record_crash();
        self.status.crashes.add(1);
        let visible_at = Instant::now() + Duration::from_secs(self.retry_seconds());
        let max_receive_count = self.queue.settings().max_receive_count;
        self.crashes
            .borrow_mut()
            .record_crash(batch, max_receive_count, visible_at)
    }

    /// Deletes what the handler processed and returns what failed. It did not get the messages from index `delivered`.
    async fn apply_result(
        &self,
        messages: Vec<Message>,
        delivered: usize,
        failed_ids: &HashSet<String>,
    ) -> Result<(), WorkerError> {
        let undelivered: HashSet<String> = messages[delivered..]
            .iter()
            .map(|it| it.receipt_handle.clone())
            .collect();
        let (passed, failed) = split_failed(messages, |it| failed_ids.contains(&it.id));
        let (waiting, processed): (Vec<_>, Vec<_>) = passed
            .into_iter()
            .partition(|it| undelivered.contains(&it.receipt_handle));
        debug!(
            processed = processed.len(),
            failed = failed.len(),
            "invocation finished"
        );
        self.status.processed.add(processed.len());
        let (deleted, ()) = tokio::join!(self.leases.delete(&processed), self.retry_later(&failed));
        self.circuit.borrow_mut().hold(waiting);
        deleted
    }

    /// Holds the messages that the handler did not take, or returns them as failed.
    async fn apply_fault(
        &self,
        attempt: Attempt,
        fault: Fault,
        cause: &str,
        messages: Vec<Message>,
    ) {
        let now = Instant::now();
        let failed = self
            .circuit
            .borrow_mut()
            .record_fault(attempt, fault, messages, now);
        let is_open = self.circuit.borrow().is_open();
        if fault == Fault::Overloaded {
            let running = self.circuit.borrow().running();
            self.throttle.record_overload(running);
            let logged_at = self.overload_logged_at.get();
            if logged_at.is_none_or(|at| now - at >= OVERLOAD_LOG_INTERVAL) {
                self.overload_logged_at.set(Some(now));
                self.is_logged_down.set(is_open);
                warn!(
                    cause,
                    running, "the handler is overloaded or down; holding messages and slowing down"
                );
            }
            if !failed.is_empty() {
                warn!(cause, ids = ids(&failed), "invocation failed");
            }
        } else if is_open && !self.is_logged_down.replace(true) {
            warn!("the handler is down; holding messages and backing off");
        }
        self.retry_later(&failed).await;
    }
}

/// Runs a slot until the worker shuts down. An error shuts it down.
pub(crate) async fn run<'a>(
    shared: &'a Shared<'a>,
    handler: impl Handler,
) -> Result<(), WorkerError> {
    let mut slot = Slot {
        shared,
        handler,
        has_backlog: shared.dead_letters_chains(),
    };
    let mut result = Ok(());
    while result.is_ok() && !shared.shutdown.has_reached(Phase::Draining) {
        result = slot.step().await;
    }
    shared.shutdown.advance_to(Phase::Draining);
    // Held messages need not wait for the other slots.
    let held = shared.circuit.borrow_mut().take_all();
    tokio::join!(shared.release(&held), slot.handler.stop());
    result
}

impl<H: Handler> Slot<'_, H> {
    /// Processes at most one batch.
    async fn step(&mut self) -> Result<(), WorkerError> {
        let shared = self.shared;
        let Some(ready) = shared
            .shutdown
            .until(Phase::Draining, self.handler.ready())
            .await
        else {
            return Ok(());
        };
        ready?;
        if shared.circuit.borrow().is_open() {
            return self.probe().await;
        }
        let permit = shared
            .shutdown
            .until(Phase::Draining, shared.throttle.acquire())
            .await;
        if permit.is_none() || shared.circuit.borrow().is_open() || !self.handler.is_ready() {
            return Ok(());
        }
        let held = shared.circuit.borrow_mut().take_next();
        if let Some(messages) = held {
            return self.process(messages).await;
        }
        if self.has_backlog && shared.options.batch_window().is_zero() {
            let messages = shared.receive(shared.batch_size(), 0).await?;
            self.has_backlog = !messages.is_empty();
            return self.process(messages).await;
        }
        // With a permit, a long poll would keep held messages waiting.
        drop(permit);
        self.poll().await
    }

    /// Waits for its turn and for a batch, and processes that.
    async fn poll(&mut self) -> Result<(), WorkerError> {
        let shared = self.shared;
        let turn = shared.poll_turn.acquire().await;
        let is_interrupted =
            shared.circuit.borrow().is_open() || shared.circuit.borrow().has_held();
        if is_interrupted || !shared.throttle.has_room() || !self.handler.is_ready() {
            return Ok(());
        }
        let messages = shared.gather().await?;
        drop(turn);
        self.has_backlog = !messages.is_empty();
        let Some(_permit) = shared.throttle.try_acquire() else {
            shared.circuit.borrow_mut().hold(messages);
            return Ok(());
        };
        self.process(messages).await
    }

    /// Tries a handler that is down with one message or chain, when that is due.
    async fn probe(&mut self) -> Result<(), WorkerError> {
        let shared = self.shared;
        let due = async {
            let turn = shared.probe_turn.acquire().await;
            let probe_at = shared.circuit.borrow().probe_at();
            sleep_until(probe_at?.into()).await;
            turn.ok()
        };
        let turn = tokio::select! {
            biased;
            () = shared.shutdown.reached(Phase::Draining) => None,
            () = shared.circuit_closed.notified() => None,
            turn = due => turn,
        };
        if turn.is_none() || !self.handler.is_ready() {
            return Ok(());
        }
        let mut messages = Vec::new();
        if shared.circuit.borrow().may_receive() {
            let wait_seconds = if shared.circuit.borrow().has_held() {
                0
            } else {
                WAIT_SECONDS_MAX
            };
            messages = shared.receive(1, wait_seconds).await?;
        }
        if messages.is_empty() {
            messages = shared.circuit.borrow_mut().take_next().unwrap_or_default();
        }
        self.process(messages).await
    }

    async fn process(&mut self, messages: Vec<Message>) -> Result<(), WorkerError> {
        let shared = self.shared;
        // An HTTP service gets no receipt handles.
        if shared.options.url.is_none() {
            shared
                .leases
                .defer(&messages, shared.options.timeout())
                .await;
        }
        let (mut messages, lost) = split_failed(messages, |it| shared.leases.is_lost(it));
        if !lost.is_empty() {
            warn!(
                messages = lost.len(),
                "the visibility timeout expired before the invocation"
            );
            shared.release(&lost).await;
        }
        if messages.is_empty() {
            return Ok(());
        }
        if !shared.queue.is_fifo() {
            // Suspects go last, so that the others still share an invocation.
            messages.sort_by_key(|message| shared.crashes.borrow().is_suspect(message));
        }
        let batch = &messages[..shared.deliverable(&messages)];
        // A release costs a receive, so a shutdown still delivers to a handler that is up.
        if shared.shutdown.has_reached(Phase::Draining) && shared.circuit.borrow().is_open() {
            shared.release(&messages).await;
            return Ok(());
        }
        let attempt = shared.circuit.borrow_mut().begin();
        let Some(outcome) = shared
            .shutdown
            .until(Phase::Forced, self.handler.invoke(batch))
            .await
        else {
            self.handler.stop().await;
            shared.release(&messages).await;
            return Err(WorkerError::Forced);
        };
        shared.leases.resume(&messages);
        if batch.iter().any(|it| shared.leases.is_lost(it)) {
            warn!(
                ids = ids(batch),
                "the visibility timeout expired during the invocation"
            );
        }
        let mut pause = None;
        let failed_ids = match outcome {
            Outcome::Processed(failed_ids) => {
                if !failed_ids.is_empty() {
                    let ids = ids(batch.iter().filter(|it| failed_ids.contains(&it.id)));
                    warn!(
                        ids,
                        count = failed_ids.len(),
                        "the handler reported failed messages"
                    );
                }
                shared.record_result(attempt, batch);
                failed_ids
            }
            Outcome::Failed(cause) => {
                warn!(cause, ids = ids(batch), "invocation failed");
                shared.record_result(attempt, batch);
                batch.iter().map(|it| it.id.clone()).collect()
            }
            Outcome::Crashed(cause) => {
                warn!(cause, ids = ids(batch), "invocation failed");
                pause = Some(shared.record_crash(batch));
                batch.iter().map(|message| message.id.clone()).collect()
            }
            Outcome::Fault(fault, cause) => {
                if fault != Fault::Overloaded {
                    warn!(cause, ids = ids(batch), "invocation failed");
                }
                shared.apply_fault(attempt, fault, &cause, messages).await;
                return Ok(());
            }
        };
        let delivered = batch.len();
        shared
            .apply_result(messages, delivered, &failed_ids)
            .await?;
        if let Some(pause) = pause {
            shared.shutdown.until(Phase::Draining, sleep(pause)).await;
        }
        Ok(())
    }
}

/// The first ids of some messages, for the log.
fn ids<'a>(messages: impl IntoIterator<Item = &'a Message>) -> String {
    let ids = messages.into_iter().take(LOGGED_IDS_MAX).map(|it| &*it.id);
    ids.collect::<Vec<_>>().join(",")
}
