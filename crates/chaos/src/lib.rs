//! Records what SQS clients see while faults are injected, and checks it against the guarantees.

pub mod client;
pub mod history;
pub mod history_checker;
pub mod links;
pub mod ports;
pub mod recorder;
pub mod workload;
