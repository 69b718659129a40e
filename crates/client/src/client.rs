//! Signed calls over one HTTP/1.1 connection, which is kept alive and opened again when it broke.
//!
//! A call is one attempt: only a request that certainly never left is given to a new connection.

use std::fmt;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use hikyaku_net::{Endpoint, EndpointError, HttpConnection};
use http::{HeaderValue, Request, header, response};
use http_body_util::Full;
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::api::{Action, Api};
use crate::credentials::Credentials;
use crate::error::CallError;
use crate::signer::{HashedBody, Signer};

/// A signing client that makes one call after the other.
pub struct SqsClient {
    renewals: watch::Receiver<Settings>,
    sqs: Link,
    /// `None` if SNS has the same endpoint.
    sns: Option<Link>,
    signer: Signer,
    timeout: Duration,
    last_date: Option<HeaderValue>,
}

/// An endpoint, and the connection to it.
struct Link {
    endpoint: Arc<Endpoint>,
    /// A call takes the connection, so the response to a cancelled call never reaches the next one.
    idle: Option<HttpConnection>,
}

/// Makes clients that share an endpoint and credentials.
#[derive(Clone)]
pub struct SqsConnector(watch::Sender<Settings>);

#[derive(Clone)]
struct Settings {
    endpoint: Arc<Endpoint>,
    sns_endpoint: Option<Arc<Endpoint>>,
    sqs_url: Arc<str>,
    sns_url: Arc<str>,
    credentials: Arc<Credentials>,
    timeout: Duration,
}

impl SqsConnector {
    /// Takes the arguments of [`SqsClient::new`].
    ///
    /// # Errors
    /// As [`SqsClient::new`].
    pub fn new(
        url: &str,
        ca: Option<&Path>,
        credentials: Credentials,
        timeout: Duration,
    ) -> Result<Self, EndpointError> {
        Ok(Self(watch::Sender::new(Settings {
            endpoint: Arc::new(Endpoint::parse(url, ca)?),
            sns_endpoint: None,
            sqs_url: url.into(),
            sns_url: url.into(),
            credentials: Arc::new(credentials),
            timeout,
        })))
    }

    /// Sends SNS actions to this URL. Fails as [`SqsClient::new`].
    pub fn with_sns(self, url: &str, ca: Option<&Path>) -> Result<Self, EndpointError> {
        if url != self.sns_url() {
            let endpoint = Arc::new(Endpoint::parse(url, ca)?);
            self.0.send_modify(|settings| {
                (settings.sns_endpoint, settings.sns_url) = (Some(endpoint), url.into());
            });
        }
        Ok(self)
    }

    /// The URL of the SQS endpoint.
    #[must_use]
    pub fn sqs_url(&self) -> String {
        self.0.borrow().sqs_url.to_string()
    }

    /// The URL of the SNS endpoint.
    #[must_use]
    pub fn sns_url(&self) -> String {
        self.0.borrow().sns_url.to_string()
    }

    /// A client with a connection of its own.
    #[must_use]
    pub fn client(&self) -> SqsClient {
        SqsClient::following(self.0.subscribe())
    }

    /// Takes over the credentials and CA certificates of `renewed`. Existing clients use them from their next call on.
    pub fn renew(&self, renewed: Self) {
        let settings = renewed.0.borrow().clone();
        self.0.send_replace(settings);
    }
}

impl fmt::Debug for SqsClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SqsClient").field(&self.authority()).finish()
    }
}

impl SqsClient {
    /// A client for the endpoint at this URL, which connects with its first call. `ca` is a file of certificates to
    /// trust instead of the system's, and `timeout` is for each call.
    ///
    /// # Errors
    /// When the URL is none of an endpoint, or there are no certificates to trust.
    pub fn new(
        url: &str,
        ca: Option<&Path>,
        credentials: Credentials,
        timeout: Duration,
    ) -> Result<Self, EndpointError> {
        Ok(SqsConnector::new(url, ca, credentials, timeout)?.client())
    }

    fn following(mut renewals: watch::Receiver<Settings>) -> Self {
        let settings = renewals.borrow_and_update().clone();
        Self {
            renewals,
            sqs: Link::new(settings.endpoint),
            sns: settings.sns_endpoint.map(Link::new),
            signer: Signer::new(settings.credentials),
            timeout: settings.timeout,
            last_date: None,
        }
    }

    /// Whether this client knows the action.
    #[must_use]
    pub fn knows(action: &str) -> bool {
        Action::named(action).is_some()
    }

    /// Runs an action with its JSON input, once. Gives its output, `null` if it has none.
    ///
    /// # Errors
    /// When the service refuses it, or does not answer.
    ///
    /// # Panics
    /// When the client does not know the action.
    pub async fn call(&mut self, action: &str, input: &Value) -> Result<Value, CallError> {
        let answer = self
            .post(action, HashedBody::new(input.to_string()))
            .await?;
        if answer.is_empty() {
            return Ok(Value::Null);
        }
        let not_understood = |error: serde_json::Error| CallError::NotUnderstood(error.to_string());
        serde_json::from_slice(&answer).map_err(not_understood)
    }

    /// The same with a prepared input. Returns the output unparsed.
    ///
    /// # Errors
    /// As [`SqsClient::call`].
    ///
    /// # Panics
    /// As [`SqsClient::call`].
    pub async fn post(&mut self, action: &str, input: HashedBody) -> Result<Bytes, CallError> {
        let action = Action::named(action).expect("the caller asked whether it is known");
        self.send_hashed(action.into(), input).await
    }

    /// Runs an SNS action, once. The input is a [`Form`](crate::query::Form), and the output is XML.
    ///
    /// # Errors
    /// As [`SqsClient::call`].
    pub async fn post_sns(&mut self, form: impl Into<Bytes>) -> Result<Bytes, CallError> {
        self.send(Api::Sns, form.into()).await
    }

    /// Runs an action of either API, once, and returns its output unparsed.
    pub async fn send(&mut self, api: impl Into<Api>, input: Bytes) -> Result<Bytes, CallError> {
        self.send_hashed(api.into(), HashedBody::new(input)).await
    }

    /// The host and port of the endpoint, as in the `Host` header.
    #[must_use]
    pub fn authority(&self) -> &str {
        self.sqs.endpoint.authority()
    }

    /// The `Date` header of the last answer, by the service's clock.
    #[must_use]
    pub fn last_date(&self) -> Option<&str> {
        self.last_date.as_ref()?.to_str().ok()
    }

    /// As [`SqsClient::send`], with a prepared input.
    pub async fn send_hashed(&mut self, api: Api, body: HashedBody) -> Result<Bytes, CallError> {
        if self.renewals.has_changed().unwrap_or(false) {
            *self = Self::following(self.renewals.clone());
        }
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        let second = now.expect("the clock is past 1970").as_secs();
        let link = match (api, &mut self.sns) {
            (Api::Sns, Some(sns)) => sns,
            (Api::Sns, None) | (Api::Sqs(_), _) => &mut self.sqs,
        };
        let host = link.endpoint.authority();
        let request = self.signer.sign(host, api, body, second);
        let response = timeout(self.timeout, link.exchange(request)).await;
        let (head, body) = response.map_err(|_| CallError::TooSlow(self.timeout))??;
        self.last_date = head.headers.get(header::DATE).cloned();
        match head.status.is_success() {
            true => Ok(body),
            false => Err(CallError::refused(&head, &body)),
        }
    }
}

impl Link {
    fn new(endpoint: Arc<Endpoint>) -> Self {
        Self {
            endpoint,
            idle: None,
        }
    }

    async fn exchange(
        &mut self,
        mut request: Request<Full<Bytes>>,
    ) -> Result<(response::Parts, Bytes), CallError> {
        // The server may have closed the idle connection. A new one is then the second and last attempt.
        loop {
            let (mut connection, is_new) = match self.idle.take() {
                Some(connection) => (connection, false),
                None => {
                    let stream = self.endpoint.connect().await.map_err(CallError::Connect)?;
                    (HttpConnection::open(stream).await?, true)
                }
            };
            match connection.exchange(request).await {
                Ok(response) => {
                    self.idle = Some(connection);
                    return Ok(response);
                }
                Err(error) => request = *error.unsent.ok_or(error.cause)?,
            }
            if is_new {
                return Err(CallError::Connect(ErrorKind::ConnectionReset.into()));
            }
        }
    }
}

#[cfg(test)]
mod tests;
