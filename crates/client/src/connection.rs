//! Calls over one HTTP/1.1 connection that is kept alive and opened again when it broke.
//!
//! A call is one attempt: only a request that certainly never left is given to a new connection. The
//! connection has no task of its own; it is driven by the call that waits for it.

use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use http::{HeaderValue, Request, header, response};
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use serde::Deserialize;
use tokio::time::timeout;

use crate::api::Api;
use crate::endpoint::{Endpoint, Stream};
use crate::query;
use crate::signer::{Credentials, HashedBody, Signer};

/// Why a call has no answer.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// The service refused the request.
    #[error("{status} {code}: {message}")]
    Refused {
        /// The HTTP status.
        status: u16,
        /// The error's name as SDKs show it: the query code where there is one.
        code: String,
        /// What is wrong.
        message: String,
    },
    /// No connection, or no TLS over it.
    #[error("cannot connect: {0}")]
    Connect(io::Error),
    /// The connection ended before the answer did.
    #[error("connection lost: {0}")]
    Broken(#[from] hyper::Error),
    /// The time is over.
    #[error("no response within {0:?}")]
    TooSlow(Duration),
    /// The answer is not one of SQS or SNS.
    #[error("invalid response: {0}")]
    NotUnderstood(String),
}

impl CallError {
    /// The refusal in an answer.
    #[must_use]
    pub fn refused(head: &response::Parts, body: &[u8]) -> Self {
        let body = serde_json::from_slice(body).unwrap_or_else(|_| ErrorBody::from_xml(body));
        let header = head.headers.get("x-amzn-query-error");
        let query_code = header.and_then(|v| v.to_str().ok()?.split(';').next());
        let code = query_code.unwrap_or_else(|| body.__type.rsplit('#').next().unwrap_or_default());
        let code = if code.is_empty() {
            format!("(status {})", head.status.as_u16())
        } else {
            // Reports print the code.
            code.escape_debug().to_string()
        };
        Self::Refused {
            status: head.status.as_u16(),
            code,
            message: body.message,
        }
    }

    /// Whether the operation certainly had no effect: the service says that the client is wrong, or
    /// was never asked.
    #[must_use]
    pub fn had_no_effect(&self) -> bool {
        match self {
            Self::Refused { status, .. } => (400..500).contains(status),
            Self::Connect(_) => true,
            Self::Broken(_) | Self::TooSlow(_) | Self::NotUnderstood(_) => false,
        }
    }

    /// The error's name in the report.
    #[must_use]
    pub fn code(&self) -> &str {
        match self {
            Self::Refused { code, .. } => code,
            Self::Connect(_) => "(cannot connect)",
            Self::Broken(_) => "(connection broke)",
            Self::TooSlow(_) => "(no answer in time)",
            Self::NotUnderstood(_) => "(answer not understood)",
        }
    }
}

/// Makes one call after the other.
pub(crate) struct Client {
    endpoint: Arc<Endpoint>,
    host: HeaderValue,
    session_token: Option<HeaderValue>,
    signer: Signer,
    timeout: Duration,
    open: Option<Open>,
    last_date: Option<HeaderValue>,
}

type Driver = http1::Connection<TokioIo<Box<dyn Stream>>, Full<Bytes>>;

struct Open {
    requests: http1::SendRequest<Full<Bytes>>,
    /// `None` when it has ended.
    connection: Option<Driver>,
}

/// How an exchange failed.
enum Failure {
    /// The request is back: the service never saw it.
    NotSent(Box<Request<Full<Bytes>>>),
    Broken(hyper::Error),
}

impl Client {
    /// Connects with the first call. `timeout` is for each call.
    pub(crate) fn new(
        endpoint: Arc<Endpoint>,
        credentials: Arc<Credentials>,
        timeout: Duration,
    ) -> Self {
        let host = HeaderValue::from_str(endpoint.authority()).expect("a URI's host is ASCII");
        let session_token = credentials.session_token.as_ref().map(|token| {
            let mut token = HeaderValue::from_str(token).expect("the plan checked the token");
            token.set_sensitive(true);
            token
        });
        let signer = Signer::new(credentials, endpoint.authority().to_owned());
        Self {
            endpoint,
            host,
            session_token,
            signer,
            timeout,
            open: None,
            last_date: None,
        }
    }

    /// The `Date` header of the last answer.
    pub(crate) fn last_date(&self) -> Option<&str> {
        self.last_date.as_ref()?.to_str().ok()
    }

    /// Makes one call and gives back the answer's body.
    pub(crate) async fn call(
        &mut self,
        api: impl Into<Api>,
        body: Bytes,
    ) -> Result<Bytes, CallError> {
        self.call_hashed(api.into(), HashedBody::new(body)).await
    }

    /// The same with a body that is already hashed.
    pub(crate) async fn call_hashed(
        &mut self,
        api: Api,
        body: HashedBody,
    ) -> Result<Bytes, CallError> {
        let request = self.request(api, body);
        match timeout(self.timeout, self.exchange(request)).await {
            Ok(Ok((head, body))) if head.status.is_success() => Ok(body),
            Ok(Ok((head, body))) => Err(CallError::refused(&head, &body)),
            Ok(Err(error)) => Err(error),
            Err(_) => {
                // Its answer may still come: not to the next call.
                self.open = None;
                Err(CallError::TooSlow(self.timeout))
            }
        }
    }

    fn request(&mut self, api: Api, body: HashedBody) -> Request<Full<Bytes>> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        let second = now.expect("the clock is past 1970").as_secs();
        let signed = self.signer.sign(api, &body, second);
        let mut request = Request::new(Full::from(body.bytes));
        *request.method_mut() = http::Method::POST;
        let headers = request.headers_mut();
        headers.insert(header::HOST, self.host.clone());
        let content_type = HeaderValue::from_static(api.content_type());
        headers.insert(header::CONTENT_TYPE, content_type);
        if let Some(target) = api.target() {
            headers.insert("x-amz-target", HeaderValue::from_static(target));
        }
        headers.insert("x-amz-date", signed.date);
        headers.insert(header::AUTHORIZATION, signed.authorization);
        if let Some(token) = &self.session_token {
            headers.insert("x-amz-security-token", token.clone());
        }
        request
    }

    async fn exchange(
        &mut self,
        request: Request<Full<Bytes>>,
    ) -> Result<(response::Parts, Bytes), CallError> {
        let mut request = request;
        if let Some(open) = &mut self.open {
            match open.exchange(request).await {
                Ok(answer) => return Ok(self.answered(answer)),
                // Closed by the other side while it was idle.
                Err(Failure::NotSent(back)) => request = *back,
                Err(Failure::Broken(error)) => return Err(self.broke(error)),
            }
        }
        // The closed connection must not be kept if connecting fails.
        self.open = None;
        let open = self.open.insert(Self::connect(&self.endpoint).await?);
        match open.exchange(request).await {
            Ok(answer) => Ok(self.answered(answer)),
            Err(Failure::NotSent(_)) => {
                self.open = None;
                let closed = io::Error::from(io::ErrorKind::ConnectionReset);
                Err(CallError::Connect(closed))
            }
            Err(Failure::Broken(error)) => Err(self.broke(error)),
        }
    }

    fn answered(&mut self, answer: (response::Parts, Bytes)) -> (response::Parts, Bytes) {
        if self
            .open
            .as_ref()
            .is_some_and(|open| open.connection.is_none())
        {
            self.open = None;
        }
        self.last_date = answer.0.headers.get(header::DATE).cloned();
        answer
    }

    fn broke(&mut self, error: hyper::Error) -> CallError {
        self.open = None;
        CallError::Broken(error)
    }

    async fn connect(endpoint: &Endpoint) -> Result<Open, CallError> {
        let stream = endpoint.connect().await.map_err(CallError::Connect)?;
        let handshake = http1::handshake(TokioIo::new(stream)).await;
        let (requests, connection) = handshake.map_err(CallError::Broken)?;
        Ok(Open {
            requests,
            connection: Some(connection),
        })
    }
}

impl Open {
    async fn exchange(
        &mut self,
        request: Request<Full<Bytes>>,
    ) -> Result<(response::Parts, Bytes), Failure> {
        let Self {
            requests,
            connection,
        } = self;
        let answer = async move {
            if requests.ready().await.is_err() {
                return Err(Failure::NotSent(Box::new(request)));
            }
            let sent = requests.try_send_request(request).await;
            let (head, body) = match sent {
                Ok(answer) => answer.into_parts(),
                Err(mut error) => {
                    return Err(match error.take_message() {
                        Some(request) => Failure::NotSent(Box::new(request)),
                        None => Failure::Broken(error.into_error()),
                    });
                }
            };
            let body = body.collect().await.map_err(Failure::Broken)?;
            Ok((head, body.to_bytes()))
        };
        tokio::pin!(answer);
        let driver = connection.as_mut();
        let driver = driver.expect("a connection that has ended is not used again");
        // The connection first: it notices that the other side closed before a request is given to it.
        tokio::select! {
            biased;
            _ = driver => {
                // All that it ever said is with the answer; what it did not send goes back.
                *connection = None;
                answer.await
            }
            answer = &mut answer => answer,
        }
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ErrorBody {
    __type: String,
    #[serde(alias = "Message")]
    message: String,
}

impl ErrorBody {
    /// Reads an error of the Query protocol; what is missing stays empty.
    fn from_xml(body: &[u8]) -> Self {
        let xml = String::from_utf8_lossy(body);
        let text = |name| query::text(&xml, name).unwrap_or_default().into_owned();
        Self {
            __type: text("Code"),
            message: text("Message"),
        }
    }
}

#[cfg(test)]
mod tests;
