//! What the crash tests, the simulation and the measuring tools share.
//!
//! Nothing of this is part of the product.

pub mod applied_entries;
pub mod assertions;
pub mod fifo_messages;
pub mod forgotten_time;
pub mod late_log_time;
pub mod operator;
pub mod owner_calls;
pub mod process;
pub mod replay;
pub mod requests;
pub mod web_identity;
pub mod workload;
