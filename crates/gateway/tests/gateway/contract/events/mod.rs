//! The contract with clients of EventBridge, row by row, on the runner of the SNS tables; `steps` has the additions.
//!
//! Every rejected request is also checked to leave all buses, rules and queues unchanged.

pub mod state;
pub mod steps;
mod tables;
pub mod wire;
