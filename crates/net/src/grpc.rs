//! The connector of gRPC channels. Tonic's own tries one address at a time.

use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use http::Uri;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::tcp;

/// Opens a TCP connection within this time. The channel adds TLS.
#[derive(Clone, Copy, Debug)]
pub struct GrpcConnector(pub Duration);

impl tower::Service<Uri> for GrpcConnector {
    type Response = TokioIo<TcpStream>;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<Self::Response>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let is_tls = uri.scheme_str() == Some("https");
        let port = uri.port_u16().unwrap_or(if is_tls { 443 } else { 80 });
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
        let (host, limit) = ((host.to_owned(), port), self.0);
        Box::pin(async move {
            // As in tonic, a slow name server does not use up the time to connect.
            let addresses = tokio::net::lookup_host(host).await?.collect();
            let stream = timeout(limit, tcp::connect_any(addresses)).await;
            stream.map_err(|_| ErrorKind::TimedOut)?.map(TokioIo::new)
        })
    }
}
