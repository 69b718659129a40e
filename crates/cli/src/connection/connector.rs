//! The connection of long-running commands that are plain SQS clients. Temporary credentials are renewed meanwhile.

use super::context::{self, Context as Chosen};
use super::defaults::{ADMIN_CA_FILE, CONTEXT};
use super::endpoint::credentials;
use anyhow::{Context, ensure};
use clap::Args;
use clap::builder::{OsStringValueParser, TypedValueParser};
use hikyaku_client::SqsConnector;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::warn;

/// Where `hikyaku dev` listens.
const DEFAULT_ENDPOINT: &str = "http://127.0.0.1:9324";

/// How long a response may take: longer than the longest poll, which is 20 seconds.
const RESPONSE_LIMIT: Duration = Duration::from_secs(30);

/// Temporary credentials are renewed this long before they expire.
const RENEWAL_MARGIN: Duration = Duration::from_secs(120);

/// The pause between checks whether they are about to expire, and so between attempts to renew them.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(10);

/// The flags that select an SQS endpoint.
#[derive(Debug, Args)]
pub struct ConnectorArgs {
    /// The SQS endpoint, http[s]://HOST[:PORT]. Defaults to the context's, or http://127.0.0.1:9324. Credentials come
    /// from `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`, or from the profile named by `AWS_PROFILE`.
    #[arg(long, global = true, value_name = "URL")]
    endpoint_url: Option<String>,

    /// Trust the CA certificates in this PEM file for the endpoint.
    #[arg(
        long,
        global = true,
        value_name = "FILE",
        env = ADMIN_CA_FILE,
        value_parser = OsStringValueParser::new().map(PathBuf::from)
    )]
    ca_file: Option<PathBuf>,

    /// The saved connection to use instead of the current one; see `hikyaku context`.
    #[arg(long, global = true, value_name = "NAME", env = CONTEXT)]
    context: Option<String>,
}

impl ConnectorArgs {
    /// Runs a command with a connector, and renews its credentials meanwhile.
    pub async fn with_connector<T>(
        &self,
        command: impl AsyncFnOnce(SqsConnector) -> T,
    ) -> anyhow::Result<T> {
        let chosen = self.chosen()?;
        let (connector, mut expires_at) = connect(&chosen)?;
        let renewal = async {
            loop {
                sleep(RENEWAL_INTERVAL).await;
                if expires_at.is_some_and(|at| at < SystemTime::now() + RENEWAL_MARGIN) {
                    match renew(chosen.clone(), &connector).await {
                        Ok(next) => expires_at = next,
                        Err(error) => warn!(
                            error = format!("{error:#}"),
                            "failed to renew the credentials"
                        ),
                    }
                }
            }
        };
        tokio::select! {
            output = command(connector.clone()) => Ok(output),
            never = renewal => never,
        }
    }

    fn chosen(&self) -> anyhow::Result<Chosen> {
        let given = Chosen {
            endpoint_url: self.endpoint_url.clone(),
            ca_file: self.ca_file.clone().filter(|it| !it.as_os_str().is_empty()),
            ..Chosen::default()
        };
        let chosen = context::resolve(given, self.context.as_deref().filter(|it| !it.is_empty()))?;
        ensure!(
            chosen.endpoint_url.is_some() || chosen.admin.is_empty(),
            "the context is for an admin port, but this command needs an SQS endpoint: use --endpoint-url"
        );
        Ok(chosen)
    }
}

/// A connector, and when its credentials expire.
fn connect(chosen: &Chosen) -> anyhow::Result<(SqsConnector, Option<SystemTime>)> {
    let url = chosen.endpoint_url.as_deref().unwrap_or(DEFAULT_ENDPOINT);
    let (credentials, expires_at) = credentials(chosen, url)?;
    let connector = SqsConnector::new(url, chosen.ca_file.as_deref(), credentials, RESPONSE_LIMIT)?;
    Ok((connector, expires_at))
}

/// Loads new credentials, and returns when they expire.
async fn renew(chosen: Chosen, connector: &SqsConnector) -> anyhow::Result<Option<SystemTime>> {
    let (renewed, expires_at) = spawn_blocking(move || connect(&chosen)).await??;
    // On loopback, a failed `credential_process` yields a placeholder key, which must not replace a real one.
    let expires_at = expires_at.context("the new credentials have no expiry")?;
    connector.renew(renewed);
    Ok(Some(expires_at))
}
