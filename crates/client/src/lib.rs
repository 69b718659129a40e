//! A client for SQS and SNS at any endpoint: this service, AWS or an emulator.
//!
//! Credentials never appear in errors or in debug output.

mod api;
mod batch;
mod client;
mod credential_process;
mod credentials;
pub mod endpoints;
mod error;
pub mod monitoring;
mod policy;
pub mod profile;
pub mod query;
pub mod retry;
mod signer;

pub use api::{Action, Api};
pub use batch::{
    BATCH_SIZE_ATTRIBUTE, BATCH_SIZE_MAX, BatchEntry, BatchResult, SQS_BATCH_SIZE,
    TOO_MANY_ENTRIES, batch_size,
};
pub use client::{SqsClient, SqsConnector};
pub use credentials::{CredentialError, Credentials};
pub use error::CallError;
pub use policy::queue_policy;
pub use signer::HashedBody;
