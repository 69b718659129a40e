//! The gRPC service for operators, and its port.
//!
//! [`serve`] listens on a port of its own, apart from clients and other nodes, and checks the operator's [`Token`] before it
//! reads a request. Any node can be asked about the whole cluster: changes go to the leader of the metadata, and answers
//! show its current state.
//!
//! Every request about the cluster may be repeated: it has no further effect, or continues what was interrupted. What takes long, such as
//! moving all replicas off a node, goes on in the cluster while no client waits for it.
//!
//! The port also serves metrics of all queues and tenants over plain HTTP. They can have a token of their own, which allows
//! nothing else.
//!
//! Backends get an HTTP API under `/v1` there, and browsers a console. All three run the same operations, and accept the
//! same named tokens with their roles.
//!
//! The commands that operators type are in the crate `commands`. This crate has no state.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod audit;
mod authentication;
mod authorisation;
mod caller;
mod client_level;
mod connection_slots;
mod console;
mod detached_actions;
mod http_api;
mod http_error;
mod json_body;
mod limit_metrics;
mod metrics_endpoint;
mod metrics_pages;
mod named_token;
mod operation;
mod operations;
mod outcome_metrics;
mod port;
mod responses;
mod secrets;
mod service;
pub mod status;
mod stop;
mod tenant_actions;
mod tenant_names;
mod token;
mod usage_metrics;

pub use authentication::Authenticator;
pub use client_level::with_client_level;
pub use hikyaku_admin_api::advice::Assessment;
pub use hikyaku_admin_api::buses::BusSummary;
pub use hikyaku_admin_api::topics::TopicSummary;
pub use hikyaku_admin_api::{QueueRequest, QueueResponse};
pub use operation::Operation;
pub use operations::v1::key_policy::check_key_policy;
pub use port::{AdminPort, serve};
pub use secrets::is_stored_key_id;
pub use service::{AdminService, StartupState};
pub use stop::{STOP_LIMIT_MAX, StopOrder, StopReport};
pub use tenant_actions::TenantActions;
pub use token::{InvalidToken, TOKEN_MIN_BYTES, Token};
