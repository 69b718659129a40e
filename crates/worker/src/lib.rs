//! `hikyaku worker`: delivers the messages of a queue to a Lambda handler or an HTTP service. It is a plain SQS client.
//!
//! A worker has one `slot` per concurrent invocation. A slot waits until its `handler` is ready, receives a batch,
//! invokes the handler, and deletes or returns the messages. All slots run in one task and share the `queue`, the
//! `leases` that keep received messages invisible, the `circuit` breaker, the record of `crashes` and the `throttle`.
//!
//! The [`shovel`] is a second consumer with the same `queue` and `leases`.
//!
//! Invariants:
//!
//! - A message is deleted only after a handler reported its success.
//! - On a FIFO queue, a message is not deleted or delivered again ahead of a failed message of its group.
//! - Messages are received only for a handler that is free and ready.
//! - No handler process outlives the worker (`watchdog`).

mod circuit;
mod crashes;
mod environment;
mod error;
mod event;
mod handler;
mod lambda;
mod leases;
mod message;
mod options;
mod orphans;
mod process;
mod queue;
pub mod response;
mod run;
mod runtime_api;
mod service;
pub mod shovel;
mod shutdown;
mod slot;
mod sqs;
mod status;
mod throttle;
mod trace;
pub mod watchdog;

pub use error::WorkerError;
pub use options::{InvalidOptions, Options};
pub use run::run;
#[doc(hidden)]
pub use service::split_url;
