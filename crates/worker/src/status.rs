//! The worker's metrics and its readiness.

use std::cell::{Cell, OnceCell, RefCell};

use hikyaku_prometheus::write_metrics;

use crate::circuit::Circuit;
use crate::queue::Queue;
use crate::shutdown::{Phase, Shutdown};

/// What can be observed of a worker. It exists before the endpoint has responded, so that probes get a response.
#[derive(Default)]
pub(crate) struct Status {
    /// Set when the queue has been found.
    pub(crate) queue: OnceCell<Queue>,
    pub(crate) shutdown: Shutdown,
    pub(crate) circuit: RefCell<Circuit>,
    /// Whether the last attempt to start the handler, or to connect to it, succeeded.
    pub(crate) is_reachable: Cell<bool>,
    pub(crate) processed: Counter,
    pub(crate) failed: Counter,
    pub(crate) crashes: Counter,
}

#[derive(Debug, Default)]
pub(crate) struct Counter(Cell<usize>);

impl Counter {
    pub(crate) fn add(&self, count: usize) {
        self.0.set(self.0.get() + count);
    }
}

impl Status {
    fn is_endpoint_up(&self) -> bool {
        self.queue
            .get()
            .is_some_and(|queue| queue.sqs.is_available())
    }

    fn is_handler_up(&self) -> bool {
        self.is_reachable.get() && !self.circuit.borrow().is_open()
    }

    /// The error is the reason why the worker is not ready.
    pub(crate) fn readiness(&self) -> Result<(), &'static str> {
        if self.shutdown.has_reached(Phase::Draining) {
            Err("shutting down")
        } else if !self.is_endpoint_up() {
            Err("the SQS endpoint is unavailable")
        } else if !self.is_handler_up() {
            Err("the handler is starting or down")
        } else {
            Ok(())
        }
    }

    /// Prometheus's text format.
    pub(crate) fn metrics(&self) -> String {
        let (mut text, circuit) = (String::new(), self.circuit.borrow());
        write_metrics! { &mut text;
            gauge hikyaku_worker_endpoint_up "Whether the SQS endpoint responds." => u8::from(self.is_endpoint_up());
            gauge hikyaku_worker_handler_up "Whether the handler has started and can be reached." => u8::from(self.is_handler_up());
            gauge hikyaku_worker_invocations_running "Invocations in progress." => circuit.running();
            gauge hikyaku_worker_messages_held "Received messages that wait for the handler." => circuit.held_messages();
            counter hikyaku_worker_processed_total "Messages that the handler has processed." => self.processed.0.get();
            counter hikyaku_worker_failed_total "Messages that have returned to the queue as failed." => self.failed.0.get();
            counter hikyaku_worker_crashes_total "Invocations in which the handler exited, disconnected or timed out."
                => self.crashes.0.get();
        }
        text
    }
}
