//! The Lambda Runtime API for one process, on a loopback port of its own.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, header};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::sleep;

/// The largest response or error, as on Lambda.
const PAYLOAD_BYTES_MAX: usize = (6 << 20) + 100;

/// Open connections of one process. Runtimes use one or two.
const CONNECTIONS_MAX: usize = 16;

/// The pause after a connection could not be accepted, as when file descriptors run out.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The most characters of an error type in the log.
const ERROR_TYPE_CHARS_MAX: usize = 200;

/// A header or trailer that marks an error.
const ERROR_TYPE: &str = "lambda-runtime-function-error-type";

/// A running server. Dropping it closes its port and connections.
pub(crate) struct RuntimeApi {
    pub(crate) address: SocketAddr,
    pub(crate) calls: mpsc::Receiver<Call>,
    /// The request id whose result is accepted.
    current: watch::Sender<Option<String>>,
    _server: JoinSet<!>,
}

/// A request of the runtime.
pub(crate) enum Call {
    /// It waits for an invocation.
    Next(Waiter),
    /// The response of the current invocation.
    Response(Bytes),
    /// The current invocation failed, for this cause.
    Error(String),
    /// The initialization failed, for this cause.
    InitError(String),
}

/// Completes a request for the next invocation.
pub(crate) type Waiter = oneshot::Sender<Response<Full<Bytes>>>;

/// An event with its context.
pub(crate) struct Invocation<'a> {
    pub(crate) request_id: String,
    pub(crate) trace_id: String,
    /// In ms since the epoch.
    pub(crate) deadline_ms: u128,
    pub(crate) function_arn: &'a str,
    pub(crate) event: Vec<u8>,
}

#[derive(Clone)]
struct Routes {
    calls: mpsc::Sender<Call>,
    current: watch::Sender<Option<String>>,
}

impl RuntimeApi {
    pub(crate) async fn start() -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let address = listener.local_addr()?;
        let (sender, calls) = mpsc::channel(CONNECTIONS_MAX);
        let current = watch::Sender::new(None);
        let mut server = JoinSet::new();
        server.spawn(accept(
            listener,
            Routes {
                calls: sender,
                current: current.clone(),
            },
        ));
        Ok(Self {
            address,
            calls,
            current,
            _server: server,
        })
    }

    /// Passes an invocation to the runtime. Returns `false` if that has disconnected.
    pub(crate) fn deliver(&self, waiter: Waiter, invocation: Invocation<'_>) -> bool {
        let response = Response::builder()
            .header(header::CONTENT_TYPE, "application/json")
            .header("lambda-runtime-aws-request-id", &invocation.request_id)
            .header("lambda-runtime-trace-id", invocation.trace_id)
            .header(
                "lambda-runtime-deadline-ms",
                invocation.deadline_ms.to_string(),
            )
            .header(
                "lambda-runtime-invoked-function-arn",
                invocation.function_arn,
            )
            .body(Full::from(invocation.event));
        self.current.send_replace(Some(invocation.request_id));
        waiter
            .send(response.expect("ids and ARNs are printable ASCII"))
            .is_ok()
    }
}

async fn accept(listener: TcpListener, routes: Routes) -> ! {
    let mut connections = JoinSet::new();
    loop {
        while connections.try_join_next().is_some() {}
        if connections.len() >= CONNECTIONS_MAX {
            connections.join_next().await;
        }
        let Ok((stream, _)) = listener.accept().await else {
            sleep(ACCEPT_PAUSE).await;
            continue;
        };
        // Without the option the connection is only slower.
        let _ = stream.set_nodelay(true);
        let routes = routes.clone();
        let service = service_fn(move |request| routes.clone().respond(request));
        // Some runtimes match header names in the case that Lambda sends.
        let mut builder = http1::Builder::new();
        connections.spawn(
            builder
                .title_case_headers(true)
                .serve_connection(TokioIo::new(stream), service),
        );
    }
}

impl Routes {
    /// An error closes the connection.
    async fn respond(self, request: Request<Incoming>) -> io::Result<Response<Full<Bytes>>> {
        let (head, body) = request.into_parts();
        let path = head.uri.path().strip_prefix("/2018-06-01/runtime/");
        let segments: Vec<&str> = path.unwrap_or_default().split('/').collect();
        match (&head.method, &segments[..]) {
            (&Method::GET, ["invocation", "next"]) => {
                // It never times out: runtimes exit on any response but an invocation.
                let (waiter, invocation) = oneshot::channel();
                self.send(Call::Next(waiter)).await?;
                invocation.await.map_err(io::Error::other)
            }
            (&Method::POST, ["invocation", id, kind @ ("response" | "error")]) => {
                let (call, response) = match read(body).await? {
                    Some((payload, _)) if *kind == "error" => {
                        (Call::Error(cause(&head.headers, &payload)), accepted())
                    }
                    Some((_, trailers)) if trailers.contains_key(ERROR_TYPE) => {
                        (Call::Error(cause(&trailers, &[])), accepted())
                    }
                    Some((payload, _)) => (Call::Response(payload), accepted()),
                    None => (
                        Call::Error("the response exceeds 6 MiB".to_owned()),
                        rejected(StatusCode::PAYLOAD_TOO_LARGE, "RequestEntityTooLarge"),
                    ),
                };
                if !self
                    .current
                    .send_if_modified(|current| current.take_if(|it| it == id).is_some())
                {
                    return Ok(rejected(StatusCode::BAD_REQUEST, "InvalidRequestID"));
                }
                self.send(call).await?;
                Ok(response)
            }
            (&Method::POST, ["init", "error"]) => {
                let (payload, _) = read(body).await?.unwrap_or_default();
                self.send(Call::InitError(cause(&head.headers, &payload)))
                    .await?;
                Ok(accepted())
            }
            _ => Ok(rejected(StatusCode::NOT_FOUND, "NotFound")),
        }
    }

    async fn send(&self, call: Call) -> io::Result<()> {
        let sent = self.calls.send(call).await;
        sent.map_err(|_| io::ErrorKind::BrokenPipe.into())
    }
}

/// A request's payload and trailers; `None` if it is too large.
async fn read(body: Incoming) -> io::Result<Option<(Bytes, HeaderMap)>> {
    match Limited::new(body, PAYLOAD_BYTES_MAX).collect().await {
        Ok(body) => {
            let trailers = body.trailers().cloned().unwrap_or_default();
            Ok(Some((body.to_bytes(), trailers)))
        }
        Err(error) if error.is::<LengthLimitError>() => Ok(None),
        Err(error) => Err(io::Error::other(error)),
    }
}

/// Names the type of a reported error. Its message may quote a message body, and runtimes log it themselves.
fn cause(headers: &HeaderMap, payload: &[u8]) -> String {
    let payload: Value = serde_json::from_slice(payload).unwrap_or_default();
    let header = || headers.get(ERROR_TYPE)?.to_str().ok();
    let error_type = payload["errorType"]
        .as_str()
        .or_else(header)
        .unwrap_or("an error");
    let error_type: String = error_type.chars().take(ERROR_TYPE_CHARS_MAX).collect();
    format!("the handler reported {error_type}")
}

fn accepted() -> Response<Full<Bytes>> {
    json_response(StatusCode::ACCEPTED, &json!({ "status": "OK" }))
}

fn rejected(status: StatusCode, error_type: &str) -> Response<Full<Bytes>> {
    json_response(
        status,
        &json!({ "errorType": error_type, "errorMessage": status.canonical_reason() }),
    )
}

fn json_response(status: StatusCode, body: &Value) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::from(body.to_string()));
    *response.status_mut() = status;
    response.headers_mut().insert(
        header::CONTENT_TYPE,
        HeaderValue::from_static("application/json"),
    );
    response
}
