//! Runs the most expensive legal inputs of every action, many at once, and measures what they cost.
//!
//! Each service matches on its table of actions, so a new action does not compile until it has a worst case. The
//! background work that a case starts is measured with it. Queues and topics have the most expensive policy and tags.

#![expect(clippy::unwrap_used, reason = "a refused unwrap is how a test fails")]

mod batches;
mod call_work;
mod connections;
mod events;
#[expect(dead_code, reason = "the other tests use the rest")]
#[path = "../gateway/harness.rs"]
mod harness;
mod identity;
mod meter;
mod polls;
mod requests;
mod routed;
mod scheduler;
#[expect(dead_code, reason = "the other tests use the rest")]
#[path = "../gateway/signers.rs"]
mod signers;
mod sns;
mod sqs;
mod stored;
mod sts;
mod world;
