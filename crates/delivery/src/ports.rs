//! What the simulation replaces: connections to endpoints, and the key that signs envelopes.

use std::fmt::Debug;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use hikyaku_net::{Stream, tcp};

/// The sources of connections and signatures. The default is TCP and generated RSA keys.
#[derive(Clone, Debug)]
pub struct Ports {
    /// Connects to the endpoints of HTTP subscriptions.
    pub dialer: Arc<dyn Dialer>,
    /// Returns a key to use instead of a generated one, which takes another thread and up to seconds.
    pub signing_key: Option<fn() -> Box<dyn EnvelopeKey>>,
}

/// Opens connections to addresses that have been checked.
pub trait Dialer: Debug + Send + Sync {
    /// Connects to the first address that accepts.
    fn connect(&self, addresses: Vec<SocketAddr>) -> BoxFuture<'_, io::Result<Box<dyn Stream>>>;
}

/// A key that signs envelopes.
pub trait EnvelopeKey: Send + Sync {
    /// The X.509 certificate, with LF line ends.
    fn certificate_pem(&self) -> &str;

    /// The PKCS#1 v1.5 signature of `text` with SHA-256 or SHA-1, in base64. Takes milliseconds.
    fn sign(&self, use_sha256: bool, text: &[u8]) -> String;
}

#[derive(Debug)]
pub(crate) struct TcpDialer;

impl Default for Ports {
    fn default() -> Self {
        Self {
            dialer: Arc::new(TcpDialer),
            signing_key: None,
        }
    }
}

impl Dialer for TcpDialer {
    fn connect(&self, addresses: Vec<SocketAddr>) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        Box::pin(async move {
            let stream: Box<dyn Stream> = Box::new(tcp::connect_in_turn(addresses).await?);
            Ok(stream)
        })
    }
}
