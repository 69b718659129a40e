//! One HTTP/1.1 connection. The request that uses it also drives it, so it needs no task, and dropping it closes it.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};

/// A connection to an endpoint.
pub(super) struct Connection {
    sender: http1::SendRequest<Full<Bytes>>,
    driver: Driver,
}

/// TCP, or TLS over it.
pub(super) trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}

type Protocol = http1::Connection<TokioIo<Box<dyn Stream>>, Full<Bytes>>;

/// The side that reads and writes; `None` once the connection has ended.
struct Driver(Option<Pin<Box<Protocol>>>);

/// The limit for the head of a response, and for its body, in bytes.
const MAX_RESPONSE_BYTES: usize = 64 << 10;

/// The body of a response is read only to reuse the connection, which is not worth a longer wait.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(250);

impl Connection {
    pub(super) async fn open(stream: Box<dyn Stream>) -> hyper::Result<Self> {
        let mut builder = http1::Builder::new();
        builder.max_buf_size(MAX_RESPONSE_BYTES);
        let (sender, protocol) = builder.handshake(TokioIo::new(stream)).await?;
        let driver = Driver(Some(Box::pin(protocol)));
        Ok(Self { sender, driver })
    }

    /// Sends a request and waits for the head of the response.
    pub(super) async fn send(
        &mut self,
        request: Request<Full<Bytes>>,
    ) -> hyper::Result<Response<Incoming>> {
        self.driver.run(self.sender.ready()).await?;
        self.driver.run(self.sender.send_request(request)).await
    }

    /// Discards the body of a response, and returns whether the connection can take another request.
    pub(super) async fn drain(&mut self, mut body: Incoming) -> bool {
        let sender = &mut self.sender;
        let discard = async move {
            let mut bytes = 0;
            while let Some(frame) = body.frame().await {
                bytes += frame.ok()?.data_ref().map_or(0, Bytes::len);
                if bytes > MAX_RESPONSE_BYTES {
                    return None;
                }
            }
            sender.ready().await.ok()
        };
        let drained = tokio::time::timeout(DRAIN_TIMEOUT, self.driver.run(discard)).await;
        drained == Ok(Some(()))
    }
}

impl Driver {
    /// Does the connection's I/O until `work` completes. The end of the connection fails whatever waits for it.
    async fn run<F: Future>(&mut self, work: F) -> F::Output {
        let mut work = pin!(work);
        poll_fn(|context| {
            if let Some(protocol) = &mut self.0
                && protocol.as_mut().poll(context).is_ready()
            {
                self.0 = None;
            }
            work.as_mut().poll(context)
        })
        .await
    }
}
