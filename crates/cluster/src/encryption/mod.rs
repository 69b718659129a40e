//! Encryption at rest: message bodies under a data key per tenant, and data keys under a wrapping key.
//!
//! The process that serves a request encrypts and decrypts. Partitions, the log, snapshots and repair see only bytes.

pub mod cipher;
pub mod data_keys;
pub mod error;
pub mod monitor;
pub mod reports;
pub mod supplied_keys;
pub mod tenant_keys;
pub mod wrapping;
