//! Signed calls over one connection.
//!
//! A call is one attempt: a request is repeated only if it certainly never left, or if its session had ended.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use hikyaku_net::{Endpoint, EndpointError};
use http::{HeaderValue, header};
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::api::{Action, Api};
use crate::credentials::Credentials;
use crate::error::CallError;
use crate::link::Link;
use crate::session::CredentialSource;
use crate::signer::{HashedBody, Signer};
use crate::trust::Trust;

/// A signing client that makes one call after the other.
pub struct SqsClient {
    renewals: watch::Receiver<Settings>,
    sqs: Link,
    /// `None` if SNS has the same endpoint.
    sns: Option<Link>,
    credentials: CredentialSource,
    /// The signer of the last request.
    signer: Option<Signer>,
    timeout: Duration,
    last_date: Option<HeaderValue>,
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
    credentials: CredentialSource,
    timeout: Duration,
}

impl SqsConnector {
    /// Takes the arguments of [`SqsClient::new`].
    ///
    /// # Errors
    /// As [`SqsClient::new`].
    pub fn new(
        url: &str,
        trust: impl Into<Trust>,
        credentials: impl Into<CredentialSource>,
        timeout: Duration,
    ) -> Result<Self, EndpointError> {
        Ok(Self(watch::Sender::new(Settings {
            endpoint: Arc::new(trust.into().endpoint(url)?),
            sns_endpoint: None,
            sqs_url: url.into(),
            sns_url: url.into(),
            credentials: credentials.into(),
            timeout,
        })))
    }

    /// Sends SNS actions to this URL. Fails as [`SqsClient::new`].
    pub fn with_sns(self, url: &str, trust: impl Into<Trust>) -> Result<Self, EndpointError> {
        if url != self.sns_url() {
            let endpoint = Arc::new(trust.into().endpoint(url)?);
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
    /// A client for the endpoint at this URL, which connects with its first call. `timeout` is for each call.
    ///
    /// # Errors
    /// When the URL is none of an endpoint, or there are no certificates to trust.
    pub fn new(
        url: &str,
        trust: impl Into<Trust>,
        credentials: impl Into<CredentialSource>,
        timeout: Duration,
    ) -> Result<Self, EndpointError> {
        Ok(SqsConnector::new(url, trust, credentials, timeout)?.client())
    }

    fn following(mut renewals: watch::Receiver<Settings>) -> Self {
        let settings = renewals.borrow_and_update().clone();
        Self {
            renewals,
            sqs: Link::new(settings.endpoint),
            sns: settings.sns_endpoint.map(Link::new),
            credentials: settings.credentials,
            signer: None,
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

    /// Runs an action of any API, once, and returns its output unparsed.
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
        let limit = self.timeout;
        let call = async {
            let key = self.credentials.key().await?;
            match self.attempt(&key, api, body.clone()).await {
                Err(error) if self.credentials.discard_if_ended(&key, &error) => {}
                result => return result,
            }
            let key = self.credentials.key().await?;
            self.attempt(&key, api, body).await
        };
        timeout(limit, call)
            .await
            .unwrap_or(Err(CallError::TooSlow(limit)))
    }

    async fn attempt(
        &mut self,
        key: &Arc<Credentials>,
        api: Api,
        body: HashedBody,
    ) -> Result<Bytes, CallError> {
        self.signer
            .take_if(|signer| !Arc::ptr_eq(&signer.credentials, key));
        let signer = self.signer.get_or_insert_with(|| Signer::new(key.clone()));
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        let second = now.expect("the clock is past 1970").as_secs();
        let link = match (api, &mut self.sns) {
            (Api::Sns, Some(sns)) => sns,
            _ => &mut self.sqs,
        };
        let host = link.endpoint.authority();
        let request = signer.sign(host, api, body, second);
        let (head, body) = link.exchange(request).await?;
        self.last_date = head.headers.get(header::DATE).cloned();
        match head.status.is_success() {
            true => Ok(body),
            false => Err(CallError::refused(&head, &body)),
        }
    }
}

#[cfg(test)]
mod tests;
