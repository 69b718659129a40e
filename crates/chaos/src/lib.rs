//! `hikyaku chaos`: injects faults under load, records what the SQS clients see, and checks it against the guarantees.
//!
//! [`run`] executes a [`Plan`] and returns a [`Report`]. The client, the recorder and the history checker also serve the
//! simulation and the process tests. Nothing here depends on the server: a cluster is known only through its SQS API and
//! its command line.

pub mod client;
mod faults;
pub mod history;
pub mod history_checker;
pub mod links;
mod load;
mod meter;
mod plan;
pub mod ports;
mod promises;
pub mod recorder;
pub mod report;
mod run;
mod session;
pub mod spread_changes;
mod target;
mod upgrade;
pub mod workload;

pub use faults::commands::Commands;
pub use faults::helm::Release;
pub use faults::volume::probe_power_cut;
pub use load::REQUEST_TIMEOUT;
pub use plan::{Fault, Plan, Rules};
pub use report::Report;
pub use run::run;
pub use session::Event;
pub use target::{Injection, Target};
pub use upgrade::{StepKind, Upgrade};
