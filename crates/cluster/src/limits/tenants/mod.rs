//! Cluster-wide limits on each tenant's rates and connections.
//!
//! The metadata leader keeps one token bucket per tenant and rate, in memory ([`ledger`]). Each node admits requests
//! from a local bucket ([`limiter`]) and [`reports`] what it admitted and what was offered. The leader charges its
//! bucket, and responds with the node's share of the rate and of the remaining tokens.
//!
//! Invariants:
//! - No request waits for the leader. Without one, a node keeps its last share.
//! - What nodes admit in excess between two reports becomes debt, which delays later requests.
//! - A tenant without recent requests or open connections causes no work.

pub mod ledger;
pub mod limiter;
mod local_bucket;
pub mod rates;
pub mod reports;
mod shared_bucket;
#[cfg(test)]
mod tests;
