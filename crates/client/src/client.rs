//! Single calls of the SQS and SNS APIs with access keys, to any endpoint: for commands that act on queues.

use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde_json::Value;

use crate::api::{Action, Api};
use crate::connection::{CallError, Client};
use crate::endpoint::{Endpoint, EndpointError};
use crate::signer::{Credentials, HashedBody};

/// A signing client with one connection, which it opens again when it broke.
pub struct SqsClient {
    client: Client,
    authority: String,
}

/// Makes clients that share an endpoint and credentials.
#[derive(Clone)]
pub struct SqsConnector {
    endpoint: Arc<Endpoint>,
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
        Ok(Self {
            endpoint: Arc::new(Endpoint::parse(url, ca)?),
            credentials: Arc::new(credentials),
            timeout,
        })
    }

    /// A client with a connection of its own.
    #[must_use]
    pub fn client(&self) -> SqsClient {
        let (endpoint, credentials) = (Arc::clone(&self.endpoint), Arc::clone(&self.credentials));
        SqsClient {
            authority: endpoint.authority().to_owned(),
            client: Client::new(endpoint, credentials, self.timeout),
        }
    }
}

impl fmt::Debug for SqsClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SqsClient").field(&self.authority).finish()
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
        self.client.call_hashed(action.into(), input).await
    }

    /// Runs an SNS action, once. The input is a [`Form`](crate::query::Form), and the output is XML.
    ///
    /// # Errors
    /// As [`SqsClient::call`].
    pub async fn post_sns(&mut self, form: impl Into<Bytes>) -> Result<Bytes, CallError> {
        self.client.call(Api::Sns, form.into()).await
    }

    /// Runs an action of either API, once, and returns its output unparsed.
    pub async fn send(&mut self, api: impl Into<Api>, input: Bytes) -> Result<Bytes, CallError> {
        self.client.call(api, input).await
    }

    /// The host and port of the endpoint, as in the `Host` header.
    #[must_use]
    pub fn authority(&self) -> &str {
        &self.authority
    }

    /// The `Date` header of the last answer, by the service's clock.
    #[must_use]
    pub fn last_date(&self) -> Option<&str> {
        self.client.last_date()
    }
}
