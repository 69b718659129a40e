//! Producers and consumers that go on through crashes, and the final drain.
//!
//! FIFO producers try again with the same deduplication id; producers for a standard queue go on with the next message,
//! since a repeated send would be a new message.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use anyhow::ensure;
use hikyaku_chaos::client::{CallError, Counts, Outgoing};
use hikyaku_chaos::history_checker::outstanding;
use hikyaku_chaos::recorder::Target;
use hikyaku_chaos::workload::{Consumption, DIAL_INTERVAL, Dial, MAX_BATCH, ReconnectingClient};
use tokio::time::{Instant, sleep};

/// How far all clients of a queue are, and whether they shall end.
#[derive(Debug, Default)]
pub struct Progress {
    acknowledged: AtomicU64,
    stop: AtomicBool,
}

impl Progress {
    /// How many sends were acknowledged by now.
    pub fn acknowledged(&self) -> u64 {
        self.acknowledged.load(Ordering::Relaxed)
    }

    /// Asks all clients to end after what they do now.
    pub fn stop(&self) {
        self.stop.store(true, Ordering::Relaxed);
    }

    fn is_stopped(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }
}

/// One client of one queue.
#[derive(Debug)]
pub struct Client<D> {
    inner: ReconnectingClient<D>,
    progress: Arc<Progress>,
}

/// What a producer sends.
#[derive(Debug, Clone)]
pub struct Production {
    /// Begins every body, so that producers differ.
    pub name: String,
    /// In batches of ten.
    pub messages: usize,
    /// Every body is at least this long.
    pub body_bytes: usize,
    /// FIFO's message groups; none for a standard queue.
    pub message_groups: usize,
    /// Between two batches.
    pub pause: Duration,
}

impl<D: Dial> Client<D> {
    /// A client that is not connected yet.
    pub fn new(dial: D, target: Target, progress: Arc<Progress>) -> Self {
        let inner = ReconnectingClient::new(dial, target);
        Self { inner, progress }
    }

    /// Receives, deletes, releases and forgets until it is stopped.
    pub async fn consume(self, consumption: Consumption) {
        self.inner.consume(consumption, &self.progress.stop).await;
    }

    /// Sends all of a production, unless it is stopped before.
    pub async fn produce(self, production: Production) {
        self.produce_and_repeat(production, None).await;
    }

    /// Like [`Self::produce`]. After each batch it also repeats one message from so many batches before, as a client does
    /// that has missed the response.
    pub async fn produce_and_repeat(
        mut self,
        production: Production,
        batches_before: Option<usize>,
    ) {
        let numbers: Vec<usize> = (0..production.messages).collect();
        for batch in numbers.chunks(MAX_BATCH) {
            if let Some(number) =
                batches_before.and_then(|before| batch[0].checked_sub(before * MAX_BATCH + 1))
            {
                self.send(&[production.message(number)]).await;
            }
            sleep(production.pause).await;
            if self.progress.is_stopped() {
                return;
            }
            let mut left: Vec<Outgoing> = batch.iter().map(|n| production.message(*n)).collect();
            while !left.is_empty() {
                let failed = self.send(&left).await;
                let try_again = production.message_groups > 0;
                left = if try_again { failed } else { Vec::new() };
            }
        }
    }

    /// Sends a batch and gives back what was not acknowledged.
    async fn send(&mut self, messages: &[Outgoing]) -> Vec<Outgoing> {
        let (target, connection) = self.inner.connection().await;
        let answer = target.send(connection, messages).await;
        if let Err(CallError::Refused { status: 400, .. }) = &answer {
            panic!("a producer sends nothing that can be refused: {answer:?}");
        }
        let Some(entries) = self.inner.note(answer) else {
            return messages.to_vec();
        };
        let pairs = messages.iter().zip(&entries);
        let failed: Vec<Outgoing> = pairs
            .filter(|(_, entry)| entry.is_err())
            .map(|(message, _)| message.clone())
            .collect();
        let acknowledged = (messages.len() - failed.len()) as u64;
        self.progress
            .acknowledged
            .fetch_add(acknowledged, Ordering::Relaxed);
        failed
    }

    /// Receives and deletes until the queue says that it holds nothing, visible or not, and marks that
    /// in the history. No other client may be at work. Published messages are awaited until `deadline`, and are lost
    /// after it.
    ///
    /// # Errors
    /// When that does not happen within `deadline`.
    pub async fn drain(&mut self, deadline: Duration) -> anyhow::Result<()> {
        let until = Instant::now() + deadline;
        let from_us = self.inner.target.recorder.now_us();
        loop {
            let messages = self.inner.receive().await;
            if !messages.is_empty() {
                self.inner.delete(&messages).await;
                continue;
            }
            let (target, connection) = self.inner.connection().await;
            let answer = target.counts(connection).await;
            let counts = self.inner.note(answer);
            let is_empty = counts.is_some_and(|counts| counts.total() == 0);
            let is_late = Instant::now() >= until;
            if is_empty && (is_late || self.outstanding() == 0) {
                self.inner.target.drained(from_us);
                return Ok(());
            }
            ensure!(!is_late, "not empty after {deadline:?}: {counts:?}");
        }
    }

    /// How many published messages have yet to be received from the queue.
    fn outstanding(&self) -> usize {
        let Target {
            recorder, queue, ..
        } = &self.inner.target;
        outstanding(&recorder.history(), recorder.tenant(), queue).len()
    }

    /// The queue's counts, once the server answers.
    pub async fn counts(&mut self) -> Counts {
        loop {
            let (target, connection) = self.inner.connection().await;
            let answer = target.counts(connection).await;
            match self.inner.note(answer) {
                Some(counts) => return counts,
                None => sleep(DIAL_INTERVAL).await,
            }
        }
    }
}

impl Production {
    /// The nth message.
    fn message(&self, number: usize) -> Outgoing {
        let mut body = format!("{}-{number} ", self.name);
        let missing = self.body_bytes.saturating_sub(body.len());
        body.extend(std::iter::repeat_n('.', missing));
        let fifo = self.message_groups > 0;
        Outgoing {
            body,
            message_group: fifo.then(|| format!("group-{}", number % self.message_groups)),
            deduplication_id: fifo.then(|| format!("{}-{number}", self.name)),
            delay_seconds: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn production(message_groups: usize) -> Production {
        Production {
            name: "p".into(),
            messages: 100,
            body_bytes: 64,
            message_groups,
            pause: Duration::ZERO,
        }
    }

    #[test]
    fn bodies_differ_and_have_their_length() {
        let bodies: std::collections::BTreeSet<String> =
            (0..100).map(|n| production(0).message(n).body).collect();
        assert_eq!(bodies.len(), 100);
        assert!(bodies.iter().all(|body| body.len() == 64));
    }

    #[test]
    fn only_fifo_messages_have_a_group() {
        assert_eq!(production(0).message(1).message_group, None);
        assert!(production(7).message(1).deduplication_id.is_some());
    }
}
