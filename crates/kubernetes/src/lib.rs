//! The Kubernetes objects of a Helm release, for the commands that the chart runs in its pods.
//!
//! Only [`controller`] knows of cluster membership, through an admin client that `hikyaku kubernetes` provides.

mod api;
mod certificates;
pub mod controller;
mod export;
mod generate;
mod lost_secrets;
mod release;
mod secret_plan;
mod secrets;

pub use api::{Api, ApiError};
pub use certificates::PeerRotation;
pub use export::{NotExported, check_export};
pub use release::{Claim, Release};
pub use secrets::{SecretError, SecretSpec, SecretSync};
