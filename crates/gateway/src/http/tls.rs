//! The TLS handshake of a client's connection.
//!
//! The [`ServerConfig`] has the certificate, which may change. HTTP/2 is not served: a client that accepts nothing
//! else is refused here.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use rustls::ServerConfig;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

/// Why a handshake failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HandshakeError {
    #[error("timed out after {} ms", .0.as_millis())]
    TooSlow(Duration),
    #[error(transparent)]
    Failed(#[from] io::Error),
}

/// Runs the handshake with a client, for at most `timeout`.
///
/// The stream is boxed, because it takes over 1 KiB in each future that it is passed through.
pub(crate) async fn accept<Io>(
    config: &Arc<ServerConfig>,
    io: Io,
    timeout: Duration,
) -> Result<Box<TlsStream<Io>>, HandshakeError>
where
    Io: AsyncRead + AsyncWrite + Unpin,
{
    let handshake = TlsAcceptor::from(Arc::clone(config)).accept(io);
    match tokio::time::timeout(timeout, handshake).await {
        Ok(stream) => Ok(Box::new(stream?)),
        Err(_) => Err(HandshakeError::TooSlow(timeout)),
    }
}
