//! Conditions: faults that a running node or router detects in itself.
//!
//! The code that detects a fault raises its condition and clears it. The log, the metrics and the cluster status all
//! read this one registry.

mod kind;
mod registry;

pub use kind::ConditionKind;
pub(crate) use registry::REPORT_LIFETIME;
pub(crate) use registry::printable;
pub use registry::{Condition, Conditions};
