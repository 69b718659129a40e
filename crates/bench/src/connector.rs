//! The endpoints and credentials of a run: from the flags, or else from where the AWS SDKs find them.

use std::fmt::Display;
use std::io::{Write, stderr};
use std::time::Duration;

use hikyaku_client::profile::{self, Fallback, Server};
use hikyaku_client::{
    CredentialError, CredentialSource, Credentials, SqsConnector, Trust, endpoints,
};

use crate::options::Options;
use crate::plan_error::PlanError;

/// Where `hikyaku dev` listens.
const DEFAULT_ENDPOINT: &str = "http://127.0.0.1:9324";

pub(crate) fn connector(options: &Options, region: &str) -> Result<SqsConnector, PlanError> {
    let configured = |service| match &options.endpoint {
        Some(_) => Ok(None),
        None => endpoints::configured(service, None).map_err(unusable),
    };
    let sqs_url = options.endpoint.clone().or(configured("sqs")?);
    let url = sqs_url.as_deref().unwrap_or(DEFAULT_ENDPOINT);
    let sns_url = configured("sns")?.unwrap_or_else(|| endpoints::beside("sns", url));
    let trust = Trust::configured(options.ca.as_deref(), None);
    let credentials = credentials(options, Server { url, trust: &trust }, region)?;
    let timeout = Duration::from_secs(options.timeout);
    let connector = SqsConnector::new(url, trust.clone(), credentials, timeout)?;
    Ok(connector.with_sns(&sns_url, trust)?)
}

fn credentials(
    options: &Options,
    server: Server<'_>,
    region: &str,
) -> Result<CredentialSource, PlanError> {
    let (id, secret) = match (&options.access_key_id, &options.secret_access_key) {
        (Some(id), Some(secret)) => (id.clone(), secret.0.clone()),
        (None, None) => return configured_credentials(server, region),
        (Some(_), None) | (None, Some(_)) => {
            return Err(PlanError::Together(
                "--access-key-id and --secret-access-key must be set together",
            ));
        }
    };
    let session_token = options.session_token.as_ref().map(|token| token.0.clone());
    let credentials = Credentials::new(id, secret, session_token, region.to_owned());
    credentials.map(Into::into).map_err(|error| {
        let flag = match error {
            CredentialError::AccessKeyId => "access-key-id",
            CredentialError::Region => "region",
            CredentialError::SessionToken => "session-token",
        };
        PlanError::Credential(flag, error)
    })
}

/// An unusable web identity is an error, whereas an unusable default profile yields the placeholder key.
fn configured_credentials(server: Server<'_>, region: &str) -> Result<CredentialSource, PlanError> {
    if let Some(identity) = profile::web_identity(server, region).map_err(unusable)? {
        return Ok(identity);
    }
    let fallback = Fallback::Placeholder(|warning| {
        writeln!(stderr(), "{warning}").ok();
    });
    let loaded = profile::credentials(server, None, Some(region.to_owned()), fallback);
    Ok(loaded.map_err(unusable)?.0)
}

fn unusable(error: impl Display) -> PlanError {
    PlanError::AwsSettings(format!("{error:#}"))
}
