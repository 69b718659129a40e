//! The daemon's configuration, and the ports of a node that runs in the test's process, with
//! clients over TCP.

#![expect(
    clippy::unwrap_used,
    reason = "these are tests; clippy sees only the functions marked so"
)]

mod access;
mod configuration;
mod harness;
mod hung_disk;
mod listeners;
mod operators;
mod resources;
mod secrets;
mod tls;
