//! A client for SQS and SNS at any endpoint: this service, AWS or an emulator.
//!
//! Credentials never appear in errors or in debug output.

mod api;
mod client;
mod connection;
mod endpoint;
pub mod query;
mod signer;

pub use api::{Action, Api};
pub use client::{SqsClient, SqsConnector};
pub use connection::CallError;
pub use endpoint::{Endpoint, EndpointError, Stream};
pub use signer::{CredentialError, Credentials, HashedBody};
