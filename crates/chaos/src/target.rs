//! The cluster that a run tests, and how faults reach it.

use std::net::SocketAddr;
use std::path::PathBuf;

use hikyaku_client::SqsConnector;

use crate::faults::commands::Commands;
use crate::faults::helm::Release;

/// The cluster under test.
pub enum Target {
    /// Nodes and a router that the run starts in a temporary directory.
    Local {
        /// The `hikyaku` binary.
        program: PathBuf,
        /// The number of nodes.
        nodes: usize,
        /// A fixed address for the router. The cluster then accepts any credentials.
        listen: Option<SocketAddr>,
    },
    /// A running SQS endpoint.
    Endpoint {
        /// Its URL.
        url: String,
        /// The credentials of one or two tenants.
        tenants: Vec<SqsConnector>,
        /// How faults reach it.
        injection: Injection,
    },
}

/// How faults are injected into a running cluster.
pub enum Injection {
    /// By someone else, or not at all.
    None,
    /// With `kubectl`.
    Helm(Release),
    /// With the user's shell commands.
    Commands(Commands),
}
