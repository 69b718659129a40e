//! Schedules, rules and debouncing, through the client port.
//!
//! Every payload has a label between two `|`. Each client derives from its requests and their responses which labels
//! must, may and must not arrive.

mod api;
mod debounce;
mod inbox;
mod ledger;
pub mod outage;
pub mod random;
mod rules;
mod schedules;
