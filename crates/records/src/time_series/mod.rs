//! The last day of queues, tenants and the cluster, for the console.
//!
//! Time is divided into slots. After each one, every process sends what it observed to the *collectors*: the nodes with a
//! replica of the metadata. Each keeps its own copy in memory. A reader asks them all, and takes each point from the one
//! that is best informed.
//!
//! Invariants:
//! - A series stores only changes. The absence of a point means "no change" only in slots for which the collector has
//!   every report; elsewhere it is a gap.
//! - Series are keyed by the ids of queues and tenants, which are never reused.
//! - Nothing here writes to a log or needs a quorum.

mod collector;
mod entries;
mod partitions;
mod processes;
pub mod reader;
pub mod sampler;
mod series;
pub mod service;
pub mod slots;
mod snapshot;
mod store;
#[cfg(test)]
mod tests;
pub mod traffic;
