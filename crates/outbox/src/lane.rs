//! Relays the rows of one destination until it has none, fails, or has to make room for another.
//!
//! Sends overlap with one database transaction at a time, which writes the outcomes so far and reads the next page.
//! A *pass* reads the groups in the order of their names, so a large group gets the same share as a small one.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use tracing::warn;

use crate::buffer::{Buffer, Group};
use crate::database::{DatabaseError, Page, Read};
use crate::deduplication;
use crate::row::Outcome;
use crate::session::Session;

/// The rows of one read. It also bounds the outcomes that accumulate before they are written.
const PAGE_ROWS: usize = 1_000;

/// The rows of one read while the destination is failing: one batch, to find out whether it has recovered.
const PROBE_ROWS: usize = 10;

/// Reading pauses at this many buffered rows for each concurrent request, which keeps the batches full.
const BUFFER_ROWS_PER_REQUEST: usize = 400;

/// Reading also pauses at this many buffered bytes.
const BUFFER_BYTES: usize = 8 << 20;

/// And at this many locked rows, which each read has to skip.
const LOCKED_ROWS_MAX: usize = 10_000;

/// How long a lane reads while other destinations wait for one.
const TIME_SLICE: Duration = Duration::from_secs(1);

/// How long a stopping lane waits for responses. Rows without one stay in the table.
const STOP_GRACE: Duration = Duration::from_secs(5);

/// What one lane of a destination passes on to the next.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// The last group that the current pass has read.
    cursor: Option<String>,
    /// The number of lanes that ended with an error since the last successful send.
    pub(crate) failures: u32,
    /// Whether the latest lane found rows.
    pub(crate) found_rows: bool,
}

type Sent = (Vec<Group>, Vec<Outcome>);
type Written = Result<Option<Page>, DatabaseError>;

struct Lane<'a> {
    session: &'a Session,
    destination: &'a str,
    progress: &'a mut Progress,
    /// Whether other destinations are waiting for a lane.
    is_crowded: &'a AtomicBool,
    buffer: Buffer,
    sends: FuturesUnordered<BoxFuture<'a, Sent>>,
    /// At most one.
    transactions: FuturesUnordered<BoxFuture<'a, Written>>,
    started_at: Instant,
    /// When the next transaction starts at the latest.
    poll_at: Instant,
    /// Whether another read is expected to find rows.
    has_more: bool,
    pass_found_rows: bool,
    has_read: bool,
    /// Why the destination rejected a whole batch.
    failure: Option<String>,
    /// Set when no further send may start.
    stop_at: Option<Instant>,
}

/// Runs a lane, which finishes its sends and ends when `stop` becomes true.
pub(crate) async fn run(
    session: &Session,
    destination: &str,
    progress: &mut Progress,
    is_crowded: &AtomicBool,
    stop: watch::Receiver<bool>,
) -> Result<(), DatabaseError> {
    let now = Instant::now();
    progress.found_rows = false;
    let mut lane = Lane {
        session,
        destination,
        progress,
        is_crowded,
        buffer: Buffer::default(),
        sends: FuturesUnordered::new(),
        transactions: FuturesUnordered::new(),
        started_at: now,
        poll_at: now,
        has_more: true,
        pass_found_rows: false,
        has_read: false,
        failure: None,
        stop_at: None,
    };
    let result = lane.relay(stop).await;
    lane.progress.failures = match &lane.failure {
        Some(reason) => {
            let failures = lane.progress.failures.saturating_add(1);
            // Ever more rarely, so that a lasting failure does not flood the log.
            if failures.is_power_of_two() {
                warn!(destination, failures, reason, "cannot send; retrying");
            }
            failures
        }
        None => 0,
    };
    result
}

impl Lane<'_> {
    async fn relay(&mut self, mut stop: watch::Receiver<bool>) -> Result<(), DatabaseError> {
        let mut result = Ok(());
        loop {
            if *stop.borrow_and_update() || !self.session.lease.is_valid() || result.is_err() {
                self.stop_at.get_or_insert(Instant::now() + STOP_GRACE);
            }
            self.start_sends();
            if self.is_transaction_due() {
                self.start_transaction();
            }
            if self.sends.is_empty() && self.transactions.is_empty() {
                return result;
            }
            let is_waiting = self.stop_at.is_some() && !self.sends.is_empty();
            tokio::select! {
                Some((batch, outcomes)) = self.sends.next() => self.complete(batch, outcomes),
                Some(written) = self.transactions.next() => match written {
                    Ok(page) => self.add(page),
                    Err(error) => result = result.and(Err(error)),
                },
                () = sleep_until(self.poll_at), if self.transactions.is_empty() && self.has_database_work() => {}
                Ok(()) = stop.changed(), if self.stop_at.is_none() => {}
                () = sleep_until(self.stop_at.unwrap_or(self.poll_at)), if is_waiting => self.sends.clear(),
            }
        }
    }

    fn may_send(&self) -> bool {
        self.stop_at.is_none() && self.failure.is_none()
    }

    fn may_read(&self) -> bool {
        let rows_max = match self.progress.failures {
            0 => self.session.shared.settings.concurrency * BUFFER_ROWS_PER_REQUEST,
            _ => 1,
        };
        let must_yield = self.has_read
            && self.is_crowded.load(Ordering::Relaxed)
            && self.started_at.elapsed() > TIME_SLICE;
        let has_room = self.buffer.rows() < rows_max && self.buffer.bytes() < BUFFER_BYTES;
        let locked_rows = self.session.shared.unwritten.count(self.destination);
        self.may_send() && has_room && !must_yield && locked_rows < LOCKED_ROWS_MAX
    }

    fn has_database_work(&self) -> bool {
        self.buffer.attempts() > 0 || self.may_read()
    }

    fn is_transaction_due(&self) -> bool {
        if !self.transactions.is_empty() || !self.has_database_work() {
            return false;
        }
        if self.has_more && self.may_read() {
            return true;
        }
        if self.sends.is_empty() {
            return self.buffer.attempts() > 0;
        }
        self.buffer.is_starved()
            || self.buffer.attempts() >= PAGE_ROWS
            || self.poll_at <= Instant::now()
    }

    fn start_sends(&mut self) {
        let shared = &self.session.shared;
        while self.may_send()
            && self.sends.len() < shared.settings.concurrency
            && let Some(batch) = self
                .buffer
                .take_batch(shared.sender.batch_size(self.destination))
        {
            let destination = self.destination;
            self.sends.push(Box::pin(async move {
                let rows: Vec<_> = batch.iter().map(Group::head).collect();
                let outcomes = shared.sender.send(destination, &rows).await;
                (batch, outcomes)
            }));
        }
    }

    fn complete(&mut self, batch: Vec<Group>, outcomes: Vec<Outcome>) {
        let retry = outcomes.iter().find_map(|outcome| match outcome {
            Outcome::Retry(reason) => Some(reason),
            Outcome::Sent | Outcome::Failed(_) => None,
        });
        if outcomes.contains(&Outcome::Sent) {
            self.progress.failures = 0;
        } else if let Some(reason) = retry {
            self.failure = Some(reason.clone());
        }
        for (group, outcome) in batch.into_iter().zip(outcomes) {
            self.session.shared.metrics.count(&outcome);
            self.buffer.complete(group, outcome);
        }
    }

    fn start_transaction(&mut self) {
        let (session, destination) = (self.session, self.destination);
        let unwritten = &session.shared.unwritten;
        let attempts = self.buffer.take_attempts();
        let read = self.may_read().then(|| Read {
            destination,
            after: self.progress.cursor.clone(),
            busy: unwritten.hold_back(destination, self.buffer.busy()),
            rows_max: match self.progress.failures {
                0 => PAGE_ROWS,
                _ => PROBE_ROWS,
            },
        });
        let transaction = unwritten.write_or_keep(&session.store, destination, attempts, read);
        self.transactions.push(Box::pin(transaction));
    }

    fn add(&mut self, page: Option<Page>) {
        self.poll_at = Instant::now() + self.session.shared.settings.poll_interval;
        let Some(mut page) = page else {
            return;
        };
        self.has_read = true;
        self.progress.found_rows |= !page.rows.is_empty();
        self.pass_found_rows |= !page.rows.is_empty();
        // After a pass of several pages, the groups of its first pages may have rows again.
        let repeats_pass = self.progress.cursor.is_some() && self.pass_found_rows;
        self.has_more = page.cursor.is_some() || page.has_more_ungrouped || repeats_pass;
        self.pass_found_rows &= page.cursor.is_some();
        self.progress.cursor = page.cursor;
        for row in &mut page.rows {
            row.deduplication_id = deduplication::id(&self.session.store.identity, row);
        }
        self.buffer.add(page.rows);
    }
}
