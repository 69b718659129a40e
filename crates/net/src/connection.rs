//! One HTTP/1.1 connection. The request that uses it also drives it, so it needs no task, and dropping it closes it.

use std::fmt;
use std::future::poll_fn;
use std::pin::{Pin, pin};

use bytes::Bytes;
use http::{Request, Response, response};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};

/// A connection to an endpoint.
pub struct HttpConnection {
    sender: http1::SendRequest<Full<Bytes>>,
    driver: Driver,
}

/// TCP, or TLS over it.
pub trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}

type Protocol = http1::Connection<TokioIo<Box<dyn Stream>>, Full<Bytes>>;

/// The side that reads and writes; `None` once the connection has ended.
struct Driver(Option<Pin<Box<Protocol>>>);

/// Why a request has no response.
#[derive(Debug, thiserror::Error)]
#[error("{cause}")]
pub struct SendError {
    /// The failure of the connection.
    pub cause: hyper::Error,
    /// The request, if the server certainly never saw it.
    pub unsent: Option<Box<Request<Full<Bytes>>>>,
}

impl HttpConnection {
    /// Speaks HTTP over a stream, with default options.
    pub async fn open(stream: Box<dyn Stream>) -> hyper::Result<Self> {
        Self::open_with(stream, &http1::Builder::new()).await
    }

    /// Speaks HTTP over a stream.
    pub async fn open_with(
        stream: Box<dyn Stream>,
        options: &http1::Builder,
    ) -> hyper::Result<Self> {
        let (sender, protocol) = options.handshake(TokioIo::new(stream)).await?;
        let driver = Driver(Some(Box::pin(protocol)));
        Ok(Self { sender, driver })
    }

    /// Waits until the connection can take a request, or has ended.
    pub async fn ready(&mut self) -> hyper::Result<()> {
        self.driver.run(self.sender.ready()).await
    }

    /// Sends a request and waits for the head of the response. Read the body inside [`Self::drive`].
    pub async fn send(
        &mut self,
        request: Request<Full<Bytes>>,
    ) -> Result<Response<Incoming>, SendError> {
        if let Err(cause) = self.ready().await {
            let unsent = Some(Box::new(request));
            return Err(SendError { cause, unsent });
        }
        let response = self.driver.run(self.sender.try_send_request(request)).await;
        response.map_err(|mut error| SendError {
            unsent: error.take_message().map(Box::new),
            cause: error.into_error(),
        })
    }

    /// Sends a request and reads the whole response.
    pub async fn exchange(
        &mut self,
        request: Request<Full<Bytes>>,
    ) -> Result<(response::Parts, Bytes), SendError> {
        let (head, body) = self.send(request).await?.into_parts();
        match self.drive(body.collect()).await {
            Ok(body) => Ok((head, body.to_bytes())),
            Err(cause) => Err(SendError {
                cause,
                unsent: None,
            }),
        }
    }

    /// Does the connection's I/O until `work` completes.
    pub async fn drive<F: Future>(&mut self, work: F) -> F::Output {
        self.driver.run(work).await
    }

    /// Hands the I/O over to a task of the caller's, which notices the end of an idle connection too.
    pub fn take_driver(&mut self) -> Option<impl Future<Output = hyper::Result<()>> + use<>> {
        self.driver.0.take()
    }

    /// Whether the connection is known to have ended.
    pub fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }
}

impl fmt::Debug for HttpConnection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.sender.fmt(f)
    }
}

impl Driver {
    /// The I/O goes first, so that no request is given to a closed connection. Its end fails whatever waits for it.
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
