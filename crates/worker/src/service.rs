//! An HTTP service as the handler: one POST per message, with the headers of Elastic Beanstalk's sqsd.
//!
//! Each request has its own connection, because an idle one would block a server that serves one at a time.

use std::cell::Cell;
use std::collections::HashSet;
use std::path::Path;
use std::time::{Duration, Instant};
use std::{env, io};

use bytes::Bytes;
use chrono::{DateTime, SecondsFormat};
use hikyaku_client::retry::jittered;
use hikyaku_net::{Endpoint, EndpointError, HttpConnection, Stream};
use hikyaku_trace_context::TRACEPARENT;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, StatusCode, Uri, header};
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1;
use tokio::io::AsyncReadExt;
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout, timeout_at};
use tracing::warn;

use crate::error::WorkerError;
use crate::event::Source;
use crate::handler::{BACKOFF, Fault, Handler, Outcome};
use crate::message::Message;
use crate::options::{InvalidOptions, Options};
use crate::trace::producer_of;

/// The time to connect, including TLS.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a connection must stay open to show that the service is up.
const PROBE_TIME: Duration = Duration::from_millis(100);

/// The most bytes of attribute headers in a request. Common servers reject more than 8 KiB of headers.
const ATTRIBUTE_BYTES_MAX: usize = 7_000;

/// What all slots share.
pub(crate) struct Service<'a> {
    endpoint: Endpoint,
    /// The path and the query.
    target: Uri,
    content_type: HeaderValue,
    timeout: Duration,
    /// Whether a probe has succeeded, and no connection has failed since.
    is_reachable: &'a Cell<bool>,
    /// One slot at a time tries to reach the service.
    connect_turn: Semaphore,
}

/// The handler of one slot.
pub(crate) struct Caller<'a> {
    service: &'a Service<'a>,
    source: &'a Source,
}

impl<'a> Service<'a> {
    pub(crate) fn new(
        url: &str,
        options: &Options,
        is_reachable: &'a Cell<bool>,
    ) -> Result<Self, InvalidOptions> {
        let (endpoint, target) = parse(url)?;
        Ok(Self {
            endpoint,
            target,
            content_type: options.content_type.clone(),
            timeout: options.timeout(),
            is_reachable,
            connect_turn: Semaphore::new(1),
        })
    }

    async fn connect(&self) -> Result<Box<dyn Stream>, String> {
        let stream = timeout(CONNECT_TIMEOUT, self.endpoint.connect()).await;
        let stream = stream.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
        stream.map_err(|error| {
            self.is_reachable.set(false);
            let mut cause = format!("cannot connect to {}: {error}", self.endpoint.authority());
            if cause.contains("UnknownIssuer") {
                cause.push_str("; set SSL_CERT_FILE to the certificate of its CA");
            }
            cause
        })
    }

    /// A TCP proxy accepts connections even while its service is down, and then closes them.
    async fn probe(&self) -> Result<(), String> {
        let mut stream = self.connect().await?;
        if let Ok(Err(_)) = timeout(PROBE_TIME, stream.read_u8()).await {
            let authority = self.endpoint.authority();
            return Err(format!("{authority} closes connections before a request"));
        }
        self.is_reachable.set(true);
        Ok(())
    }

    fn request(&self, queue: &str, message: &Message) -> Request<Full<Bytes>> {
        let mut request = Request::new(Full::from(message.body.clone()));
        *request.method_mut() = Method::POST;
        *request.uri_mut() = self.target.clone();
        let headers = request.headers_mut();
        let host = HeaderValue::from_str(self.endpoint.authority());
        headers.insert(header::HOST, host.expect("a URI's host is ASCII"));
        headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
        headers.insert(header::USER_AGENT, HeaderValue::from_static("aws-sqsd/1.1"));
        headers.insert(header::CONTENT_TYPE, self.content_type.clone());
        let omitted = add_message_headers(headers, queue, message);
        if !omitted.is_empty() {
            warn!(
                message_id = message.id,
                attributes = omitted.join(","),
                "omitted attributes that do not fit into headers"
            );
        }
        request
    }
}

impl<'a> Caller<'a> {
    pub(crate) fn new(service: &'a Service<'a>, source: &'a Source) -> Self {
        Self { service, source }
    }
}

impl Handler for Caller<'_> {
    async fn ready(&mut self) -> Result<(), WorkerError> {
        let _turn = self.service.connect_turn.acquire().await;
        let mut backoff = BACKOFF;
        while !self.is_ready() {
            if let Err(cause) = self.service.probe().await {
                warn!(cause, "waiting for the handler");
                sleep(jittered(backoff.next_pause())).await;
            }
        }
        Ok(())
    }

    fn is_ready(&mut self) -> bool {
        self.service.is_reachable.get()
    }

    async fn invoke(&mut self, messages: &[Message]) -> Outcome {
        let [message] = messages else {
            unreachable!("the batch size of a service is 1");
        };
        let stream = match self.service.connect().await {
            Ok(stream) => stream,
            Err(cause) => return Outcome::Fault(Fault::Undelivered, cause),
        };
        let request = self.service.request(&self.source.name, message);
        let limit = self.service.timeout;
        let mut status = None;
        let result = timeout_at(
            (Instant::now() + limit).into(),
            post(stream, request, &mut status),
        )
        .await;
        match (status, result) {
            (Some(status), _) => outcome(status),
            (None, Ok(Err(error))) => {
                self.service.is_reachable.set(false);
                Outcome::Crashed(format!("no response: {error}"))
            }
            (None, Ok(Ok(())) | Err(_)) => Outcome::Crashed(format!("timed out after {limit:?}")),
        }
    }

    async fn stop(&mut self) {}
}

/// Splits a URL into that of its server, and its path with the query. Public only for `cluster-tests/fuzz`.
pub fn split_url(url: &str) -> Option<(String, Uri)> {
    let uri: Uri = url.parse().ok()?;
    let server = format!("{}://{}", uri.scheme()?, uri.authority()?);
    let query = uri
        .query()
        .map(|query| format!("?{query}"))
        .unwrap_or_default();
    Some((server, format!("{}{query}", uri.path()).parse().ok()?))
}

fn parse(url: &str) -> Result<(Endpoint, Uri), InvalidOptions> {
    let (server, target) = split_url(url).ok_or(InvalidOptions::Url)?;
    // The loader of the system's CAs skips a file that it cannot use.
    let file = env::var_os("SSL_CERT_FILE");
    let with_file = file.map(|it| Endpoint::parse(&server, Some(Path::new(&it))));
    if let Some(Err(error @ EndpointError::Ca(..))) = with_file {
        warn!(cause = error.to_string(), "invalid SSL_CERT_FILE");
    }
    let endpoint = Endpoint::parse(&server, None).map_err(|error| match error {
        EndpointError::Url(_) => InvalidOptions::Url,
        EndpointError::Ca(..) | EndpointError::NoRoots(_) => InvalidOptions::NoRoots,
    })?;
    Ok((endpoint, target))
}

/// Sends a request and discards the response's body. `status` is set even if that body never ends.
async fn post(
    stream: Box<dyn Stream>,
    request: Request<Full<Bytes>>,
    status: &mut Option<StatusCode>,
) -> hyper::Result<()> {
    let mut options = http1::Builder::new();
    let mut connection =
        HttpConnection::open_with(stream, options.title_case_headers(true)).await?;
    let response = connection.send(request).await;
    let mut response = response.map_err(|error| error.cause)?;
    *status = Some(response.status());
    while let Some(Ok(_)) = connection.drive(response.frame()).await {}
    // A service may respond before it has read the whole request.
    connection.ready().await
}

fn outcome(status: StatusCode) -> Outcome {
    let cause = format!("HTTP status {}", status.as_u16());
    match status.as_u16() {
        200 => Outcome::Processed(HashSet::new()),
        429 | 503 => Outcome::Fault(Fault::Overloaded, cause),
        502 => Outcome::Fault(Fault::Unavailable, cause),
        504 => Outcome::Crashed(cause),
        201..300 => Outcome::Failed(format!("{cause}; only 200 deletes a message")),
        _ => Outcome::Failed(cause),
    }
}

/// Adds `traceparent` and the `X-Aws-Sqsd-` headers. Returns the names of the string and number attributes that it omitted.
fn add_message_headers<'a>(
    headers: &mut HeaderMap,
    queue: &str,
    message: &'a Message,
) -> Vec<&'a str> {
    let first_received = message.attribute("ApproximateFirstReceiveTimestamp");
    let first_received =
        first_received.and_then(|ms| DateTime::from_timestamp_millis(ms.parse().ok()?));
    let first_received = first_received.map(|at| at.to_rfc3339_opts(SecondsFormat::Secs, true));
    let traceparent = producer_of(message).map(|producer| producer.to_string());
    for (name, value) in [
        (TRACEPARENT, traceparent.as_deref()),
        ("x-aws-sqsd-msgid", Some(&*message.id)),
        ("x-aws-sqsd-queue", Some(queue)),
        ("x-aws-sqsd-first-received-at", first_received.as_deref()),
        (
            "x-aws-sqsd-receive-count",
            message.attribute("ApproximateReceiveCount"),
        ),
        ("x-aws-sqsd-sender-id", message.attribute("SenderId")),
    ] {
        if let Some(value) = value.and_then(header_value) {
            headers.insert(name, value);
        }
    }
    let (mut room, mut omitted) = (ATTRIBUTE_BYTES_MAX, Vec::new());
    for (name, attribute) in &message.message_attributes {
        let Some(text) = &attribute.string_value else {
            continue;
        };
        let header = format!("x-aws-sqsd-attr-{name}");
        let rest = room.checked_sub(header.len() + text.len());
        match (HeaderName::try_from(header), header_value(text), rest) {
            (Ok(header), Some(value), Some(rest)) => {
                headers.append(header, value);
                room = rest;
            }
            _ => omitted.push(name.as_str()),
        }
    }
    omitted
}

/// The text as UTF-8, if a header preserves it: parsers reject control characters and trim blanks.
fn header_value(text: &str) -> Option<HeaderValue> {
    let is_trimmed = text.trim_ascii().len() == text.len();
    HeaderValue::from_bytes(text.as_bytes())
        .ok()
        .filter(|_| is_trimmed)
}

#[cfg(test)]
mod tests {
    use http::HeaderMap;
    use proptest::collection::btree_map;
    use proptest::prelude::proptest;

    use super::{ATTRIBUTE_BYTES_MAX, add_message_headers, parse};
    use crate::message::{Attribute, Message};
    use crate::options::InvalidOptions;

    fn with_attributes(attributes: impl IntoIterator<Item = (String, String)>) -> Message {
        let mut message = Message::sample("id", None);
        for (name, text) in attributes {
            let attribute = Attribute {
                data_type: "String".to_owned(),
                string_value: Some(text),
                binary_value: None,
            };
            message.message_attributes.insert(name, attribute);
        }
        message
    }

    #[test]
    fn a_url_is_split_into_its_server_and_its_target() {
        for (url, authority, target) in [
            ("http://a", "a", "/"),
            ("http://a?b=c", "a", "/?b=c"),
            ("http://[::1]:81/jobs/?b", "[::1]:81", "/jobs/?b"),
        ] {
            let (endpoint, uri) = parse(url).unwrap();
            assert_eq!(
                (endpoint.authority(), &*uri.to_string()),
                (authority, target)
            );
        }
        for url in [
            "",
            "a:80",
            "/jobs",
            "ftp://a",
            "http://user:secret@a/",
            "http://a:99999",
        ] {
            assert_eq!(parse(url).err(), Some(InvalidOptions::Url), "{url}");
        }
    }

    #[test]
    fn headers_describe_the_message() {
        let large = "x".repeat(ATTRIBUTE_BYTES_MAX);
        let attributes = [("large", &*large), ("line", "a\r\nb: c"), ("text", "飛 脚")];
        let mut message =
            with_attributes(attributes.map(|(name, text)| (name.to_owned(), text.to_owned())));
        message
            .attributes
            .insert("ApproximateFirstReceiveTimestamp".into(), "86400999".into());
        let mut headers = HeaderMap::new();
        assert_eq!(
            add_message_headers(&mut headers, "orders", &message),
            ["large", "line"]
        );
        assert_eq!(
            headers["x-aws-sqsd-first-received-at"],
            "1970-01-02T00:00:00Z"
        );
        assert_eq!(
            headers["x-aws-sqsd-attr-text"].as_bytes(),
            "飛 脚".as_bytes()
        );
    }

    #[test]
    fn only_a_message_with_a_trace_context_gets_a_traceparent() {
        let traceparent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
        for (name, expected) in [("traceparent", Some(traceparent)), ("other", None)] {
            let message = with_attributes([(name.to_owned(), traceparent.to_owned())]);
            let mut headers = HeaderMap::new();
            add_message_headers(&mut headers, "orders", &message);
            let header = headers.get("traceparent");
            assert_eq!(header.map(|value| value.to_str().unwrap()), expected);
        }
    }

    proptest! {
        #[test]
        fn an_attribute_is_either_unchanged_or_omitted(attributes in btree_map("[a-c.: ]{1,3}", "[a \t\r\n\u{7f}é]{1,4}", 0..10)) {
            let (message, mut headers) = (with_attributes(attributes.clone()), HeaderMap::new());
            let omitted = add_message_headers(&mut headers, "orders", &message);
            for (name, text) in &attributes {
                let value = headers.get(format!("x-aws-sqsd-attr-{name}").as_str());
                assert_eq!(value.is_none(), omitted.contains(&name.as_str()));
                if let Some(value) = value {
                    assert_eq!(value.as_bytes(), text.trim().as_bytes());
                    assert!(!text.contains(['\r', '\n']));
                }
            }
        }
    }
}
