//! The SQS endpoint of a node: it turns HTTP requests into calls of the cluster.
//!
//! A request goes through [`Gateway`]: its route is read from method, path and headers; its signature gives the tenant
//! ([`Access`]); then its body is parsed (`hikyaku-sqs`), its action is authorised and run by that action's file under
//! `actions`.
//!
//! A send is acknowledged only after the cluster has acknowledged it. A client that exceeds a limit is refused without
//! an effect on others. An orderly stop answers the requests under way.
//!
//! The format of requests and answers is in `hikyaku-sqs`, queues and messages are in `hikyaku-cluster`. This crate has
//! no state but counters and caches.

mod actions;
mod auth;
mod call;
mod config;
mod errors;
mod gateway;
mod http;
mod ids;
mod metrics;
mod operator;
mod startup_gate;
mod trace;

pub use self::http::listener::{Listener, TcpPort, bind_tcp, listen_tcp};
pub use auth::authenticate::Access;
pub use config::{GatewayConfig, GatewayLimits, ShownQueue};
pub use gateway::Gateway;
pub use metrics::{MetricsSource, write_family};
pub use startup_gate::StartupGate;
