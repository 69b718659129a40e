//! The Kubernetes objects of a Helm release, for the commands that the chart runs in its pods.
//!
//! This crate knows nothing of cluster membership: `hikyaku kubernetes` combines it with the admin API.

mod api;
mod export;
mod generate;
mod release;
mod secret_plan;
mod secrets;

pub use api::{Api, ApiError};
pub use export::{NotExported, check_export};
pub use release::{Claim, Release};
pub use secrets::{SecretError, SecretSpec, SecretSync};
