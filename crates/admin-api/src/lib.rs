//! The admin API as the server and the CLI share it.
//!
//! Every admin operation has a [`Declaration`]: its name, the [`Permission`] that it requires, and whether it may be
//! retried. Operations on a tenant's queues are declared in [`operations`] with their JSON types. Those of the
//! HTTP API are in [`v1`]. Operations on nodes have protobuf types and are declared in `hikyaku-admin`.
//!
//! The crate is pure: no clock, randomness or I/O.

mod actions;
mod declaration;
mod message;
pub mod operations;
mod queue_stats;
pub mod replays;
mod selection;
mod text_search;
pub mod topics;
pub mod v1;

pub use declaration::{Declaration, Permission, RequestKind, Role};
pub use message::{Consumer, Message, MessageAttribute, WaitsFor};
pub use queue_stats::QueueStats;
pub use selection::{ScanProgress, Selection, SkippedMessage};
