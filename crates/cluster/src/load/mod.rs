//! Placement that follows load.
//!
//! Each partition's leader measures the work of its queues (`work.rs`, `work_meter.rs`), and each node its use of the
//! CPUs (`cpu_meter.rs`). The metadata leader collects the reports (`cluster_load.rs`), and changes the spreads of queues:
//!
//! - An overloaded node moves queues to quieter nodes, or widens its heaviest queue (`relief.rs`).
//! - A queue that has not needed its width for ten minutes is halved (`narrowing.rs`).
//! - Each tenant can cause only so many changes (`budget.rs`).
//!
//! None of this is stored. A new metadata leader starts with what the nodes report.

mod budget;
mod change;
mod cluster_load;
mod cpu_meter;
mod limited;
mod narrowing;
mod planner;
mod relief;
#[cfg(test)]
mod tests;
mod work;
mod work_meter;

pub use change::{ChangeKind, SpreadChange};
pub use cluster_load::ClusterLoad;
pub use cpu_meter::CpuMeter;
pub use limited::{LimitedQueue, limited_queues};
pub use planner::Planner;
pub use work::work_of;
pub use work_meter::{RecentWork, WorkMeter};
