//! A client for SQS and SNS at any endpoint: this service, AWS or an emulator.
//!
//! Credentials never appear in errors or in debug output.

mod amazon;
mod api;
mod batch;
mod client;
mod configured_trust;
mod credential_process;
mod credentials;
pub mod endpoints;
mod environment;
mod error;
mod link;
pub mod monitoring;
mod policy;
pub mod profile;
mod profile_file;
pub mod query;
pub mod retry;
mod session;
mod setting_form;
mod signer;
mod trust;
mod web_identity;

pub use api::{Action, Api};
pub use batch::{
    BATCH_SIZE_ATTRIBUTE, BATCH_SIZE_MAX, BatchEntry, BatchResult, SQS_BATCH_SIZE,
    TOO_MANY_ENTRIES, batch_size,
};
pub use client::{SqsClient, SqsConnector};
pub use credentials::{CredentialError, Credentials};
pub use error::{CallError, ExchangeError};
pub use policy::queue_policy;
pub use session::{CredentialSource, Sessions};
pub use signer::HashedBody;
pub use trust::{Trust, read_ca_bundle};
pub use web_identity::check_token_for_amazon;
