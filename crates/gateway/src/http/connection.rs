//! One connection of a client: HTTP/1.1 over any stream, within limits.
//!
//! Requests go to a handler. One that is not HTTP never reaches it; nor does one with more or longer headers
//! than allowed, which hyper answers with 431.
//!
//! A request is cancelled when its client disconnects, unless its handler has called [`Phase::require_finish`]. Such a
//! request finishes in the connection's task, so it still counts towards the limits on connections.

use std::future::Future;
use std::pin::pin;

use bytes::{Bytes, BytesMut};
use hikyaku_tasks::{Mutex, when_woken};
use http::header::{CONNECTION, HeaderValue};
use http::request::Parts;
use http_body_util::{BodyExt, Full};
use hyper::body::{Body, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::config::GatewayLimits;
use crate::http::detach::{POLL_BODY_BYTES_MAX, RequestPace, detach_head};
use crate::http::timeouts::{Phase, TimeoutStream};

/// An answer whose body is in memory.
pub(crate) type Response = http::Response<Full<Bytes>>;

/// The size of hyper's buffer for one connection, in bytes: a batch of usual size fits in one read.
const BUFFER_BYTES: usize = 64 << 10;

/// The body of a request, not read yet.
pub(crate) struct RequestBody {
    incoming: Incoming,
    limit_bytes: usize,
    phase: Phase,
    /// Whether it was read to its end.
    complete: bool,
    /// Whether a small body is copied out of the read buffer: see [`crate::http::detach`].
    detaches: bool,
}

/// Why a body was not read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum BodyError {
    #[error("the body is longer than {limit_bytes} bytes")]
    TooLong { limit_bytes: usize },
    #[error("unauthenticated requests exceed their memory limit")]
    OutOfPreAuthMemory,
    #[error("the connection closed before the body was complete")]
    Broken,
}

impl RequestBody {
    /// How large the body may turn out to be, in bytes: as announced, or else the limit.
    pub(crate) fn most_bytes(&self) -> usize {
        let announced = self.incoming.size_hint().exact();
        announced
            .and_then(|bytes| usize::try_from(bytes).ok())
            .map_or(self.limit_bytes, |bytes| bytes.min(self.limit_bytes))
    }

    /// Lowers the limit on its length.
    pub(crate) fn limited_to(mut self, bytes: usize) -> Self {
        self.limit_bytes = self.limit_bytes.min(bytes);
        self
    }

    /// The phase of the connection.
    pub(crate) fn phase(&self) -> Phase {
        self.phase.clone()
    }

    /// Why the body ended early.
    fn broken(&self) -> BodyError {
        if self.phase.is_out_of_memory() {
            BodyError::OutOfPreAuthMemory
        } else {
            BodyError::Broken
        }
    }

    /// Reads the body; without copying if it came in one piece and is not to be detached.
    pub(crate) async fn read(mut self) -> Result<Bytes, BodyError> {
        let limit_bytes = self.limit_bytes;
        let too_long = BodyError::TooLong { limit_bytes };
        let announced = usize::try_from(self.incoming.size_hint().lower());
        let announced = announced.map_err(|_| too_long)?;
        if announced > limit_bytes {
            return Err(too_long);
        }
        let mut whole = Bytes::new();
        let mut gathered = BytesMut::new();
        while let Some(frame) = self.incoming.frame().await {
            let Ok(data) = frame.map_err(|_| self.broken())?.into_data() else {
                continue; // Trailers mean nothing here.
            };
            if whole.len() + gathered.len() + data.len() > limit_bytes {
                return Err(too_long);
            }
            if whole.is_empty() && gathered.is_empty() {
                whole = data;
                continue;
            }
            if gathered.is_empty() {
                gathered.reserve(announced.max(whole.len() + data.len()));
                gathered.extend_from_slice(&std::mem::take(&mut whole));
            }
            gathered.extend_from_slice(&data);
        }
        self.complete = true;
        self.phase.request_read();
        Ok(if !gathered.is_empty() {
            gathered.freeze()
        } else if self.detaches && whole.len() <= POLL_BODY_BYTES_MAX {
            Bytes::copy_from_slice(&whole)
        } else {
            whole
        })
    }
}

/// A client that is answered early may still be sending: see [`Phase::leave_body_unread`].
impl Drop for RequestBody {
    fn drop(&mut self) {
        // A body that fits the buffer has most likely arrived, so the connection can go on.
        let length = self.incoming.size_hint().exact();
        let small = length.is_some_and(|bytes| bytes <= BUFFER_BYTES as u64);
        if !self.complete && !small {
            self.phase.leave_body_unread();
        }
    }
}

/// A request in progress. hyper drops it when the client disconnects.
struct RunningRequest<'a, F> {
    /// `None` only after the drop.
    answer: Option<F>,
    phase: &'a Phase,
    /// Takes over a dropped request that has to finish.
    interrupted: &'a Mutex<Option<F>>,
}

impl<F> Drop for RunningRequest<'_, F> {
    fn drop(&mut self) {
        if self.phase.must_finish() {
            *self.interrupted.lock() = self.answer.take();
        }
    }
}

/// How a connection ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConnectionEnd {
    /// The client closed it, or a timeout, an error or the stop of the server did.
    Closed,
    /// Requests that are not authenticated yet took too much memory.
    OutOfPreAuthMemory,
}

/// Serves a connection until the client or an error ends it, or `stop` becomes true: then the current request is
/// finished, for at most the drain timeout.
pub(crate) async fn serve<Io, H, F>(
    io: Io,
    handler: H,
    limits: &GatewayLimits,
    phase: &Phase,
    mut stop: watch::Receiver<bool>,
) -> ConnectionEnd
where
    Io: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    H: Fn(Parts, RequestBody) -> F,
    F: Future<Output = Response> + Send + Unpin,
{
    let ended = || {
        if phase.is_out_of_memory() {
            ConnectionEnd::OutOfPreAuthMemory
        } else {
            ConnectionEnd::Closed
        }
    };
    let mut io = TimeoutStream::new(io, phase.clone(), limits);
    let has_byte = tokio::select! {
        has_byte = io.wait_for_first_byte() => has_byte,
        // An error means that the sender is gone, which is taken as a request to stop.
        _ = stop.wait_for(|stop| *stop) => return ConnectionEnd::Closed,
    };
    if !has_byte {
        return ended();
    }
    let io = TokioIo::new(io);
    let pace = Mutex::new(RequestPace::default());
    let limit_bytes = limits.wire_bytes();
    let interrupted = &Mutex::new(None);
    let service = service_fn(|request: http::Request<Incoming>| {
        phase.head_read();
        let (mut parts, incoming) = request.into_parts();
        let detaches = pace.lock().count_request(Instant::now());
        if detaches {
            detach_head(&mut parts);
        }
        let body = RequestBody {
            incoming,
            limit_bytes,
            phase: phase.clone(),
            complete: false,
            detaches,
        };
        let mut request = RunningRequest {
            answer: Some(handler(parts, body)),
            phase,
            interrupted,
        };
        async move {
            let mut response = request.answer.as_mut().expect("it is not dropped").await;
            if phase.has_unread_body() {
                let close = HeaderValue::from_static("close");
                response.headers_mut().insert(CONNECTION, close);
            }
            phase.answered();
            drop(request);
            Ok::<_, !>(response)
        }
    });
    let mut builder = http1::Builder::new();
    builder
        // The stream is timed by `TimeoutStream`, which tells an idle connection from a slow request.
        .header_read_timeout(None)
        .max_headers(limits.header_fields)
        .max_header_size(limits.header_bytes)
        .max_buf_size(BUFFER_BYTES.max(limits.header_bytes));
    let mut drain_deadline = None;
    let mut is_finished = true;
    // The end of this block drops the connection, and with it the request in progress.
    {
        let mut connection = pin!(builder.serve_connection(io, service));
        let mut outcome = tokio::select! {
            outcome = connection.as_mut() => Some(outcome),
            // An error means that the sender is gone, which is taken as a request to stop.
            _ = when_woken(stop.wait_for(|stop| *stop)) => None,
        };
        if outcome.is_none() {
            connection.as_mut().graceful_shutdown();
            let deadline = *drain_deadline.insert(Instant::now() + limits.drain_timeout);
            outcome = timeout_at(deadline, connection).await.ok();
        }
        match outcome {
            Some(Ok(())) => {}
            Some(Err(error)) => tracing::debug!(%error, "connection ended"),
            None => is_finished = false,
        }
    }
    let request = interrupted.lock().take();
    if let Some(request) = request {
        let drained = async {
            stop.wait_for(|stop| *stop).await.ok();
            sleep_until(drain_deadline.unwrap_or_else(|| Instant::now() + limits.drain_timeout))
                .await;
        };
        is_finished = tokio::select! {
            biased;
            _ = request => true,
            () = drained => false,
        };
    }
    if !is_finished {
        tracing::warn!("request still in progress at the end of graceful shutdown");
    }
    ended()
}
