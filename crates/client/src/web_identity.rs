//! Exchanges the token in a file for a session, with `AssumeRoleWithWebIdentity`.
//!
//! Whoever receives a token can use it. Unless an STS endpoint is configured, AWS therefore gets only tokens with its
//! own audience, and no other server gets those.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use anyhow::{Context, ensure};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use chrono::DateTime;
use hikyaku_net::Endpoint;
use hikyaku_text::read_text_from;
use http::{Request, header};
use http_body_util::Full;
use serde_json::Value;
use tokio::time::timeout;
use zeroize::Zeroizing;

use crate::amazon::is_amazon;
use crate::credentials::Credentials;
use crate::error::{CallError, ExchangeError};
use crate::link::Link;
use crate::query::{self, Form};

const STS_VERSION: &str = "2011-06-15";

/// In China, it ends in `.cn`.
const AMAZON_AUDIENCE: &str = "sts.amazonaws.com";

/// Shorter than the worker's time for a response, so that its error names the exchange.
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(8);

/// A role, and how to assume it.
pub(crate) struct WebIdentity {
    pub(crate) role_arn: String,
    pub(crate) session_name: String,
    pub(crate) token_file: PathBuf,
    pub(crate) region: String,
    pub(crate) sts: Arc<Endpoint>,
    pub(crate) sts_url: String,
    /// Whether the user chose `sts_url`.
    pub(crate) is_configured: bool,
}

/// A token is not meant for the default STS endpoint.
#[derive(Debug, thiserror::Error)]
#[error(
    "the web identity token was not sent to {0}: by default, AWS gets only tokens for the audience {AMAZON_AUDIENCE}, \
     and no other server gets those; use another token, or configure the STS endpoint"
)]
pub(crate) struct ForeignToken(String);

/// Fails unless the token in this file is meant for Amazon's STS.
pub fn check_token_for_amazon(token_file: &Path) -> anyhow::Result<()> {
    ensure!(
        is_for_amazon(&read_token(token_file)?),
        ForeignToken("Amazon's STS".to_owned())
    );
    Ok(())
}

fn read_token(path: &Path) -> anyhow::Result<Zeroizing<String>> {
    let text = File::open(path).and_then(read_text_from);
    let text = text.with_context(|| format!("cannot read the web identity token {path:?}"))?;
    let token = text.trim();
    ensure!(
        !token.is_empty(),
        "the web identity token {path:?} is empty"
    );
    Ok(Zeroizing::new(token.to_owned()))
}

impl WebIdentity {
    /// Reads the token anew, because its issuer replaces the file.
    pub(crate) fn token(&self) -> anyhow::Result<Zeroizing<String>> {
        let token = read_token(&self.token_file)?;
        ensure!(
            self.is_configured || is_for_amazon(&token) == is_amazon(&self.sts_url),
            ForeignToken(self.sts_url.clone())
        );
        Ok(token)
    }

    /// Makes one attempt. Returns the session's key and its lifetime.
    pub(crate) async fn exchange(
        self: Arc<Self>,
    ) -> Result<(Credentials, Duration), ExchangeError> {
        let token = self.token().map_err(|error| ExchangeError {
            message: format!("{error:#}"),
            cause: None,
        })?;
        let result = timeout(EXCHANGE_TIMEOUT, self.call(&token)).await;
        let result = result.unwrap_or(Err(CallError::TooSlow(EXCHANGE_TIMEOUT)));
        result.map_err(|error| ExchangeError {
            message: format!(
                "cannot assume role {} at {}: {error}",
                self.role_arn, self.sts_url
            ),
            cause: Some(Arc::new(error)),
        })
    }

    async fn call(&self, token: &str) -> Result<(Credentials, Duration), CallError> {
        let form = Form::of_version("AssumeRoleWithWebIdentity", STS_VERSION)
            .with("RoleArn", &self.role_arn)
            .with("RoleSessionName", &self.session_name)
            .with("WebIdentityToken", token);
        let request = Request::post("/")
            .header(header::HOST, self.sts.authority())
            .header(header::CONTENT_TYPE, query::CONTENT_TYPE)
            .body(Full::new(Bytes::from(form)))
            .expect("the authority is that of a URL");
        let (head, body) = Link::new(self.sts.clone()).exchange(request).await?;
        let xml = String::from_utf8_lossy(&body);
        if !head.status.is_success() {
            // A validation error may quote the token.
            return Err(CallError::refused(
                &head,
                xml.replace(token, "(token)").as_bytes(),
            ));
        }
        let session = self.session(&xml);
        session.ok_or_else(|| CallError::NotUnderstood("no valid credentials".to_owned()))
    }

    fn session(&self, xml: &str) -> Option<(Credentials, Duration)> {
        let text = |name: &str| Some(query::text(xml, name)?.trim().to_owned());
        let expiry = DateTime::parse_from_rfc3339(&text("Expiration")?).ok()?;
        let expiry = Duration::from_secs(expiry.timestamp().try_into().ok()?);
        let lifetime = expiry.saturating_sub(SystemTime::UNIX_EPOCH.elapsed().ok()?);
        let key = Credentials::new(
            text("AccessKeyId")?,
            text("SecretAccessKey")?.into(),
            Some(text("SessionToken")?.into()),
            self.region.clone(),
        );
        Some((key.ok()?, lifetime))
    }
}

fn is_for_amazon(token: &str) -> bool {
    let payload = URL_SAFE_NO_PAD.decode(token.split('.').nth(1).unwrap_or_default());
    let claims: Value = serde_json::from_slice(&payload.unwrap_or_default()).unwrap_or_default();
    let audiences = match &claims["aud"] {
        Value::Array(audiences) => audiences.as_slice(),
        audience => std::slice::from_ref(audience),
    };
    let mut audiences = audiences.iter().filter_map(Value::as_str);
    audiences.any(|audience| audience.trim_end_matches(".cn") == AMAZON_AUDIENCE)
}
