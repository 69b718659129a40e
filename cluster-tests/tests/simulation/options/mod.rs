//! Clients of queues with options, and of replays. They check what they see themselves, and are in no history.

pub mod bounded;
pub mod client;
mod ledger;
pub mod limited;
mod limited_life_cycle;
pub mod limited_partitions;
pub mod replays;
pub mod timed;
pub mod workload;
