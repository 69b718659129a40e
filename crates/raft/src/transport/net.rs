//! The way to other nodes: the [`Net`] port.
//!
//! It has two implementations outside this crate's logic: tokio's TCP for a server, turmoil's for a
//! simulation. Everything above a byte stream (HTTP/2, gRPC, deadlines) is the same code.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, MaybeDone, maybe_done};
use futures_util::stream::BoxStream;
use tokio::io::{AsyncRead, AsyncWrite, BufReader, ReadBuf};
use tokio::time::Instant;
use tonic::transport::Endpoint;
use tonic::transport::server::Connected;

use super::certificate::PeerCertificate;
use super::progress::Progress;
use super::trust::Trust;

/// How long a connection attempt to a peer may take on a fast link.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Reading this many bytes counts as progress; keep-alive messages alone do not.
const PROGRESS_BYTES: usize = 16 << 10;

/// One read of a TLS connection: two full records.
const TLS_READ_BYTES: usize = 33 << 10;

/// Opens and accepts byte streams between nodes.
pub trait Net: Send + Sync + 'static {
    /// Connects to `address` (`host:port`).
    fn connect(&self, address: String) -> BoxFuture<'static, io::Result<BoxedStream>>;

    /// Accepts connections on `address` until the stream is dropped.
    fn listen(
        &self,
        address: String,
    ) -> BoxFuture<'static, io::Result<BoxStream<'static, io::Result<BoxedStream>>>>;

    /// The first half of [`Net::connect`], without the handshake. A relay passes these bytes on.
    fn connect_unsecured(&self, address: String) -> BoxFuture<'static, io::Result<BoxedStream>> {
        self.connect(address)
    }

    /// The second half: the client's handshake with the node at `address`, if this network has one.
    fn secure_outbound(
        &self,
        stream: BoxedStream,
        _address: String,
    ) -> BoxFuture<'static, io::Result<BoxedStream>> {
        Box::pin(async { Ok(stream) })
    }

    /// The server's handshake on a connection that did not come from [`Net::listen`], if this network has one.
    fn secure_inbound(&self, stream: BoxedStream) -> BoxFuture<'static, io::Result<BoxedStream>> {
        Box::pin(async { Ok(stream) })
    }

    /// Describes each peer to which a connection has just failed because of a certificate.
    fn certificate_mismatches(&self) -> Vec<String> {
        Vec::new()
    }
}

trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for T {}

/// A connection to or from a peer.
pub struct BoxedStream {
    bytes: Box<dyn ByteStream>,
    /// Read already, and read again before the rest.
    put_back: Bytes,
    /// Where progress is recorded, and the bytes read since it last was.
    progress: Option<(Progress, usize)>,
    certificate: Option<PeerCertificate>,
    trust: Option<Box<Trust>>,
    /// Reads fail once this has completed.
    route_replaced: Option<MaybeDone<BoxFuture<'static, ()>>>,
}

/// The error of a connection whose route was replaced.
pub(super) fn rerouted() -> io::Error {
    io::Error::new(io::ErrorKind::ConnectionAborted, "the route has changed")
}

impl BoxedStream {
    /// Wraps any byte stream whose far end has shown no certificate.
    pub fn new(stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static) -> Self {
        Self {
            bytes: Box::new(stream),
            put_back: Bytes::new(),
            progress: None,
            certificate: None,
            trust: None,
            route_replaced: None,
        }
    }

    /// Wraps a stream whose far end has proved to hold the key of a certificate.
    pub(super) fn proven(
        stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
        certificate: PeerCertificate,
        trust: Trust,
    ) -> Self {
        Self {
            certificate: Some(certificate),
            trust: Some(Box::new(trust)),
            ..Self::new(stream)
        }
    }

    /// Wraps a connection so that its reads fail once its route is `replaced`.
    pub(super) fn until_rerouted(stream: Self, replaced: BoxFuture<'static, ()>) -> Self {
        Self {
            route_replaced: Some(maybe_done(replaced)),
            ..Self::new(stream)
        }
    }

    /// Records in `progress` when data arrives.
    pub(crate) fn recording(mut self, progress: Option<Progress>) -> Self {
        self.progress = progress.map(|progress| (progress, 0));
        self
    }

    /// Buffers the reads of rustls, which would make a system call for every 4 KiB.
    pub(super) fn buffered(self) -> BufReader<Self> {
        BufReader::with_capacity(TLS_READ_BYTES, self)
    }

    /// Takes back the first bytes that were read from it.
    pub(crate) fn put_back(&mut self, bytes: &[u8]) {
        self.put_back = Bytes::copy_from_slice(bytes);
    }

    /// What the far end has proved.
    pub(crate) fn certificate(&self) -> Option<&PeerCertificate> {
        self.certificate.as_ref()
    }
}

impl AsyncRead for BoxedStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if let Some(replaced) = &mut self.route_replaced
            && Pin::new(replaced).poll(cx).is_ready()
        {
            return Poll::Ready(Err(rerouted()));
        }
        if let Some(trust) = &mut self.trust {
            trust.check(cx)?;
        }
        if !self.put_back.is_empty() {
            let length = buf.remaining().min(self.put_back.len());
            buf.put_slice(&self.put_back.split_to(length));
            return Poll::Ready(Ok(()));
        }
        let before = buf.filled().len();
        let read = Pin::new(&mut self.bytes).poll_read(cx, buf);
        if let (Poll::Ready(Err(error)), Some(trust)) = (&read, &self.trust) {
            trust.read_failed(error);
        }
        if let Some((progress, bytes)) = &mut self.progress {
            *bytes += buf.filled().len() - before;
            if *bytes >= PROGRESS_BYTES {
                *bytes = 0;
                progress.record(Instant::now());
            }
        }
        read
    }
}

impl AsyncWrite for BoxedStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.bytes).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.bytes).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.bytes).poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.bytes).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.bytes.is_write_vectored()
    }
}

/// What is known of the far end of a connection, for each request that comes over it.
#[derive(Clone)]
pub struct FarEnd {
    pub certificate: Option<PeerCertificate>,
}

impl Connected for BoxedStream {
    type ConnectInfo = FarEnd;

    fn connect_info(&self) -> FarEnd {
        let certificate = self.certificate.clone();
        FarEnd { certificate }
    }
}

/// How a connection to a peer is opened, wherever it is.
pub(super) fn endpoint() -> Endpoint {
    // The name is never resolved: the connector knows the address, and bounds the attempt.
    Endpoint::from_static("http://peer.hikyaku").tcp_nodelay(true)
}
