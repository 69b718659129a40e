//! The phases of a shutdown, and the signals that begin them.

use std::future::Future;
use std::io;

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;

/// Phases only advance.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Phase {
    #[default]
    Running,
    /// Nothing is received; running invocations finish, and so do batches that were being received.
    Draining,
    /// Running invocations are interrupted.
    Forced,
}

/// The current phase.
#[derive(Debug, Default)]
pub(crate) struct Shutdown(watch::Sender<Phase>);

/// SIGTERM and SIGINT.
pub(crate) struct Signals([Signal; 2]);

impl Shutdown {
    pub(crate) fn advance_to(&self, phase: Phase) {
        self.0.send_modify(|current| *current = phase.max(*current));
    }

    pub(crate) fn has_reached(&self, phase: Phase) -> bool {
        *self.0.borrow() >= phase
    }

    pub(crate) async fn reached(&self, phase: Phase) {
        let mut phases = self.0.subscribe();
        let reached = phases.wait_for(|current| *current >= phase).await;
        reached.expect("the sender is borrowed");
    }

    /// Runs a future, and cancels it when the phase is reached.
    pub(crate) async fn until<T>(
        &self,
        phase: Phase,
        future: impl Future<Output = T>,
    ) -> Option<T> {
        tokio::select! {
            biased;
            () = self.reached(phase) => None,
            output = future => Some(output),
        }
    }
}

impl Signals {
    pub(crate) fn listen() -> io::Result<Self> {
        Ok(Self([
            signal(SignalKind::terminate())?,
            signal(SignalKind::interrupt())?,
        ]))
    }

    pub(crate) async fn next(&mut self) {
        let [terminate, interrupt] = &mut self.0;
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    }
}
