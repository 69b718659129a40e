//! The ways to inject faults, and the schedule that drives them.

pub mod commands;
pub mod helm;
mod injector;
pub mod local;
mod local_node;
pub mod observe;
pub mod process;
pub mod schedule;
pub mod spare;
pub mod status;
pub mod volume;

pub use injector::{Injector, wait_until_ready};
