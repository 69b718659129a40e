//! A client that goes on through crashes, and consumes a queue.
//!
//! It decides by the bodies of the messages, not by chance, so that a simulation with one seed has
//! one course. A client whose connection broke dials again until the server is back; a call
//! without an answer is in the history as such.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::time::sleep;

use crate::client::{CallError, Connection, Incoming, Wanted};
use crate::recorder::Target;

/// Between two attempts to reach a server that is down.
pub const DIAL_INTERVAL: Duration = Duration::from_millis(20);

/// The most that SQS takes and gives in one call.
pub const MAX_BATCH: usize = 10;

/// How a client comes to a connection: over the machine's TCP or over the simulation's.
pub trait Dial: Clone + Send + Sync + 'static {
    /// Connects to the server, wherever it is now.
    ///
    /// # Errors
    /// When it cannot be reached; the client waits and dials again.
    fn dial(&self) -> impl Future<Output = anyhow::Result<Connection>> + Send;
}

/// One client of one queue.
#[derive(Debug)]
pub struct ReconnectingClient<D> {
    dial: D,
    /// The queue or topic.
    pub target: Target,
    connection: Option<Connection>,
}

/// What a consumer does with what it receives, in percent; the rest it forgets.
#[derive(Debug, Clone, Copy)]
pub struct Consumption {
    /// Deleted at once.
    pub deleted: u64,
    /// Made visible again at once.
    pub released: u64,
    /// Between two receives.
    pub pause: Duration,
}

impl<D: Dial> ReconnectingClient<D> {
    /// A client that is not connected yet.
    pub fn new(dial: D, target: Target) -> Self {
        Self {
            dial,
            target,
            connection: None,
        }
    }

    /// The connection, made anew if the last one broke.
    pub async fn connection(&mut self) -> (&Target, &mut Connection) {
        if self.connection.as_ref().is_none_or(|c| !c.is_usable()) {
            self.connection = None;
            loop {
                match self.dial.dial().await {
                    Ok(connection) => break self.connection = Some(connection),
                    Err(_) => sleep(DIAL_INTERVAL).await,
                }
            }
        }
        (
            &self.target,
            self.connection.as_mut().expect("it was just made"),
        )
    }

    /// A connection that did not answer as it should is not used again.
    pub fn note<T>(&mut self, answer: Result<T, CallError>) -> Option<T> {
        if answer.as_ref().is_err_and(|error| !error.had_no_effect()) {
            self.connection = None;
        }
        answer.ok()
    }

    /// Receives, deletes, releases and forgets until `stop` is set.
    pub async fn consume(mut self, consumption: Consumption, stop: &AtomicBool) {
        while !stop.load(Ordering::Relaxed) {
            let messages = self.receive().await;
            self.act(consumption, messages).await;
            if !consumption.pause.is_zero() {
                sleep(consumption.pause).await;
            }
        }
    }

    /// Receives one batch, which is empty if the call fails.
    pub async fn receive(&mut self) -> Vec<Incoming> {
        let wanted = Wanted {
            max: MAX_BATCH as u32,
            visibility_timeout: None,
            wait: Some(1),
        };
        let (target, connection) = self.connection().await;
        let answer = target.receive(connection, wanted).await;
        self.note(answer).unwrap_or_default()
    }

    /// Deletes some of the messages, then releases some of the others.
    async fn act(&mut self, consumption: Consumption, messages: Vec<Incoming>) {
        let Consumption {
            deleted, released, ..
        } = consumption;
        let (done, rest): (Vec<_>, Vec<_>) = messages
            .into_iter()
            .partition(|message| fate(message) < deleted);
        if !done.is_empty() {
            self.delete(&done).await;
        }
        for message in rest
            .iter()
            .filter(|message| fate(message) < deleted + released)
        {
            let (target, connection) = self.connection().await;
            let answer = target.change_visibility(connection, message, 0).await;
            self.note(answer);
        }
    }

    /// Deletes once: what fails is left to its visibility timeout.
    pub async fn delete(&mut self, messages: &[Incoming]) {
        let (target, connection) = self.connection().await;
        let answer = target.delete(connection, messages).await;
        self.note(answer);
    }
}

/// A number below 100 that depends on the body and on how often it was received (FNV-1a).
fn fate(message: &Incoming) -> u64 {
    let seed = 0xcbf2_9ce4_8422_2325 ^ u64::from(message.receive_count);
    let mix = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    (message.body.bytes().fold(seed, mix) >> 32) % 100
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fates_are_spread_and_change_with_the_receive_count() {
        let message = |number: usize, receive_count| Incoming {
            message_id: String::new(),
            receipt_handle: String::new(),
            body: format!("{:.<64}", format!("p-{number} ")),
            receive_count,
            sent_ms: None,
            message_group: None,
            sequence: None,
        };
        let low = (0..1_000).filter(|n| fate(&message(*n, 1)) < 50).count();
        assert!((400..600).contains(&low), "{low} of 1000 below 50");
        let moved = (0..1_000)
            .filter(|n| fate(&message(*n, 1)) != fate(&message(*n, 2)))
            .count();
        assert!(moved > 900, "{moved} of 1000 moved");
    }
}
