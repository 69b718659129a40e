//! The AWS-compatible endpoint of a node: it turns HTTP requests into calls of the cluster.
//!
//! [`Gateway`] accepts connections and routes each request by its method, path and headers. Every API request then goes
//! through `pipeline`, which is the same for all `services`. `auth` and `limits` hold the checks that it applies.
//! Each service implements the trait in `service`; the pipeline reaches it through the registry in `services`.
//!
//! A send is acknowledged only after the cluster has acknowledged it. A client that exceeds a limit is rejected without
//! an effect on others. A graceful shutdown completes the requests in progress.
//!
//! Wire formats are in `hikyaku-aws`, `hikyaku-sqs` and `hikyaku-sns`; queues and messages are in `hikyaku-cluster`; fan-out and
//! background deliveries are in `hikyaku-delivery`. This crate has no state but counters and caches.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod action_label;
mod audit;
mod auth;
mod config;
mod context;
mod gateway;
mod http;
mod limits;
mod metering;
mod metrics;
mod operator;
mod pipeline;
mod policy_mistakes;
mod reset_request;
mod service;
mod services;
mod startup_gate;
mod trace;

pub use self::http::listener::{Listener, TcpPort, bind_tcp, listen_tcp};
pub use self::http::route::RESET_PATH;
pub use auth::authenticate::Access;
pub use config::{GatewayConfig, GatewayLimits, ShownQueue};
pub use gateway::Gateway;
pub use metrics::MetricsSource;
pub use reset_request::{ResetRequest, ResetRequests};
pub use services::sts::api::Action as StsAction;
pub use startup_gate::StartupGate;
