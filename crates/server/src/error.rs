//! Why a node could not start, or could not go on.

use crate::credentials::access_keys::AccessError;
use crate::credentials::operator_token::TokenError;
use crate::credentials::sealing_keys::SealingError;
use crate::credentials::tls::TlsError;
use crate::credentials::transit::TransitError;
use crate::volume::node_id::IdentityError;
use hikyaku_cluster::StartError;
use hikyaku_metadata::JoinNodeError;
use hikyaku_raft::OpenGroupError;
use hikyaku_storage::{CatalogueError, OpenError};
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

/// Why a node could not start, or could not go on.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// An access key cannot be used.
    #[error(transparent)]
    Access(#[from] AccessError),
    /// The sealing keys cannot be used.
    #[error(transparent)]
    Sealing(#[from] SealingError),
    /// The Transit client cannot be created.
    #[error(transparent)]
    Transit(#[from] TransitError),
    /// The operator's token cannot be used.
    #[error(transparent)]
    Token(#[from] TokenError),
    /// Traces cannot be sent as configured.
    #[error("cannot export traces to traces.endpoint: {0}")]
    Traces(String),
    /// A certificate cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The client port cannot be opened.
    #[error("cannot listen on {address}: {source}")]
    Listen {
        /// Where.
        address: SocketAddr,
        /// Why.
        source: io::Error,
    },
    /// The volume cannot be used; another process may hold it.
    #[error("cannot use the data directory {}: {source}", path.display())]
    Volume {
        /// Which.
        path: PathBuf,
        /// Why.
        source: io::Error,
    },
    /// The operators' port cannot be opened.
    #[error("cannot listen on the admin port {address}: {source}")]
    ListenForOperators {
        /// Where.
        address: SocketAddr,
        /// Why.
        source: io::Error,
    },
    /// The port for other nodes cannot be opened.
    #[error("cannot listen for peers on {address}: {source}")]
    ListenForPeers {
        /// Where.
        address: SocketAddr,
        /// Why.
        source: io::Error,
    },
    /// The membership file of the volume cannot be read or written.
    #[error("cannot read or write the volume's cluster membership file: {0}")]
    Membership(#[source] io::Error),
    /// The volume is a copy, or the original of a copy that the node ran with.
    #[error(
        "this volume was copied, and the same node was running on the other copy: to turn copied volumes into a \
         separate cluster, run `hikyaku volume new-cluster`; if this volume is the original, stop the other node and \
         delete the file `copy` in this data directory"
    )]
    Copy,
    /// The node id in the volume cannot be read or created.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The log cannot be opened.
    #[error(transparent)]
    Log(#[from] OpenError),
    /// A damaged log cannot be salvaged.
    #[error("cannot salvage the corrupted log: {source}")]
    Salvage {
        /// Why.
        source: io::Error,
    },
    /// The copy of the catalogue can neither be opened nor created.
    #[error("cannot open the local catalogue cache: {0}")]
    Catalogue(#[from] CatalogueError),
    /// The replicas cannot be prepared.
    #[error(transparent)]
    Raft(#[from] OpenGroupError),
    /// The cluster refuses this node.
    #[error("the cluster rejected this node: {0}")]
    Refused(JoinNodeError),
    /// The setup of a development server failed.
    #[error(transparent)]
    Setup(Box<dyn std::error::Error + Send + Sync>),
    /// A critical task has failed.
    #[error(transparent)]
    Task(#[from] hikyaku_tasks::TaskFailure),
    /// The node cannot start.
    #[error(transparent)]
    Start(#[from] StartError),
}
