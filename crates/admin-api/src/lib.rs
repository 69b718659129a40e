//! The admin API as the server and the CLI share it.
//!
//! Every admin operation is a row of [`admin_operations`] or [`tenant_actions`], which gives it a [`Declaration`]: its name,
//! the [`Permission`] that it requires, and whether it may be retried. The JSON types of operations on a tenant's queues are in
//! [`operations`], and those of the HTTP API in [`v1`]. Operations on nodes have protobuf types.
//!
//! The crate is pure: no clock, randomness or I/O.

mod action_registry;
mod action_table;
pub mod advice;
pub mod attribute_table;
pub mod buses;
pub mod consumption;
mod declaration;
mod message;
pub mod operations;
mod queue_stats;
mod registry;
pub mod replays;
pub mod schedules;
mod selection;
mod shapes;
mod table;
mod text_search;
pub mod topics;
pub mod v1;

pub use action_registry::{ACTION_NAMES, QueueRequest, QueueResponse};
pub use declaration::{Declaration, Permission, RequestKind, Role};
pub use message::{Consumer, Message, MessageAttribute, WaitsFor};
pub use queue_stats::{Handover, QueueStats};
pub use registry::{API_OPERATIONS, OPERATION_NAMES};
pub use selection::{ScanProgress, Selection, SkippedMessage};
