//! The server process: its configuration, start and orderly stop.
//!
//! [`Loaded::load`] reads the configuration from defaults, a file, the environment and flags; [`serve`] runs a node with it
//! until a signal stops the process; [`run::run_on`] assembles the node, for it and for the simulation.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod cgroups;
mod checks;
pub mod config;
mod credentials;
mod dev_server;
mod error;
mod fault_layer;
mod fault_signals;
mod listeners;
mod memory_limit;
mod open_files;
mod platform;
mod process_metrics;
mod process_resources;
mod processor;
pub mod run;
mod saved_series;
mod secret_memory;
mod serve;
mod shutdown;
mod startup;
mod storage_metrics;
mod telemetry;
mod traces;
mod volume;

pub use checks::{check_files, check_volume};
pub use config::{Config, Loaded};
pub use credentials::access_keys::AccessError;
pub use credentials::operator_token::TokenError;
pub use credentials::sealing_keys::SealingError;
pub use credentials::tls::{PairFiles, PeerFiles, TlsError};
pub use credentials::transit::TransitError;
pub use dev_server::DevHooks;
pub use error::RunError;
pub use fault_layer::read_faults_from_stdin;
pub use hikyaku_gateway::RESET_PATH;
pub use hikyaku_metadata::TenantId;
pub use listeners::admin_socket::ServeOperators;
pub use platform::{OperatingSystem, Platform, ServeClients};
pub use serve::{OnHangup, ServeError, is_hangup_ignored, serve, serve_with};
pub use startup::{LocalTenant, Setup, StartupHook};
pub use telemetry::start as start_logging;
pub use volume::move_to_new_cluster;
