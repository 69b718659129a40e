//! How consumers fare with the messages of each queue, and who they are: for operators.
//!
//! A node keeps what it observes as a leader in memory, outside the log, and a reader adds up all running nodes.

mod durations;
mod outcomes;
mod ranking;
mod recent;
mod report;
mod table;
mod traffic;
mod window;

pub use durations::Durations;
pub use outcomes::{LateReceive, Outcomes};
pub use ranking::keep_first_of_each_tenant;
pub use recent::{CONSUMERS_REPORTED, ConsumerActivity, QueueConsumption};
pub use report::ConsumptionReport;
pub use table::{ConsumptionTable, OutcomeTotals};
pub use traffic::Traffic;
