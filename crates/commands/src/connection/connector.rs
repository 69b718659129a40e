//! The connection of long-running commands that are plain SQS clients. Temporary credentials are renewed meanwhile.

use super::context::{self, Context as Chosen};
use super::defaults::{ADMIN_CA_FILE, CONTEXT};
use super::endpoint::{credentials, trust};
use crate::output::note;
use anyhow::{Context, ensure};
use clap::Args;
use clap::builder::{OsStringValueParser, TypedValueParser};
use hikyaku_client::{SqsConnector, Trust, endpoints, profile};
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
    /// The SQS endpoint, http[s]://HOST[:PORT]. Defaults to the context's, then to `AWS_ENDPOINT_URL_SQS`,
    /// `AWS_ENDPOINT_URL` and the profile's as in the AWS SDKs, then to http://127.0.0.1:9324. Credentials come
    /// from `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`, from web identity, or from the profile named by `AWS_PROFILE`.
    #[arg(long, global = true, value_name = "URL")]
    endpoint_url: Option<String>,

    /// Trust the CA certificates in this PEM file for the endpoint, instead of the system's and those of `AWS_CA_BUNDLE`.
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

/// The endpoints of a connector, and the source of its credentials.
#[derive(Clone, Debug)]
pub struct Target {
    sqs_url: String,
    sns_url: String,
    chosen: Chosen,
    /// A profile whose keys, region and CA bundle override those of the environment.
    own_profile: Option<String>,
}

impl ConnectorArgs {
    /// Runs a command with a connector, and renews its credentials meanwhile.
    pub async fn with_connector<T>(
        &self,
        command: impl AsyncFnOnce(SqsConnector) -> T,
    ) -> anyhow::Result<T> {
        self.target()?.with_connector(command).await
    }

    /// The endpoint of the flag, or else of the context, or else the one that an SDK would use.
    pub fn target(&self) -> anyhow::Result<Target> {
        let given = Chosen {
            endpoint_url: self.endpoint_url.clone(),
            ca_file: self.ca_file.clone().filter(|it| !it.as_os_str().is_empty()),
            ..Chosen::default()
        };
        let named = self.context.as_deref().filter(|name| !name.is_empty());
        let chosen = context::resolve(given, named)?;
        let configured = |service| endpoints::configured(service, chosen.profile.as_deref());
        if let Some(url) = &chosen.endpoint_url {
            if self.endpoint_url.is_none()
                && named.is_none()
                && matches!(configured("sqs"), Ok(Some(other)) if other != *url)
            {
                note(&format!(
                    "warning: the current context overrides the endpoint of the AWS configuration; using {url}"
                ));
            }
            return Ok(Target::new(url, chosen.clone()));
        }
        let (sqs_url, sns_url) = (configured("sqs")?, configured("sns")?);
        ensure!(
            chosen.admin.is_empty() || (named.is_none() && sqs_url.is_some()),
            "the context is for an admin port, but this command needs an SQS endpoint: use --endpoint-url"
        );
        let mut target = Target::new(sqs_url.as_deref().unwrap_or(DEFAULT_ENDPOINT), chosen);
        target.sns_url = sns_url.unwrap_or(target.sns_url);
        Ok(target)
    }
}

impl Target {
    /// The URL for SQS.
    pub fn sqs_url(&self) -> &str {
        &self.sqs_url
    }

    /// The CAs to trust.
    pub fn trust(&self) -> Trust {
        match &self.own_profile {
            Some(name) => Trust::of_profile(self.chosen.ca_file.as_deref(), name),
            None => trust(&self.chosen),
        }
    }

    /// An SQS endpoint, with the SNS endpoint that belongs to it.
    fn new(url: &str, chosen: Chosen) -> Self {
        Self {
            sqs_url: url.to_owned(),
            sns_url: endpoints::beside("sns", url),
            chosen,
            own_profile: None,
        }
    }

    /// One of several endpoints of a command, which the environment cannot all describe.
    pub fn with_profile(url: &str, own_profile: Option<String>, ca_file: Option<PathBuf>) -> Self {
        let chosen = Chosen {
            ca_file,
            ..Chosen::default()
        };
        Self {
            own_profile,
            ..Self::new(url, chosen)
        }
    }

    /// The variables that make the AWS SDK of a child process use this target. Its own SNS endpoint is kept.
    pub fn sdk_variables(&self) -> Vec<(&'static str, String)> {
        let named = self.chosen.profile.as_deref();
        let mut variables = hikyaku_client::profile::sdk_variables(named);
        variables.push(("AWS_ENDPOINT_URL_SQS", self.sqs_url.clone()));
        if matches!(endpoints::configured("sns", named), Ok(None)) {
            variables.push(("AWS_ENDPOINT_URL_SNS", self.sns_url.clone()));
        }
        if let Some(url) = profile::sts_url(self.server(&self.trust()), named) {
            variables.push(("AWS_ENDPOINT_URL_STS", url));
        }
        variables
    }

    /// The same for EventBridge and Scheduler, where those would use AWS although this target is another server.
    pub fn missing_event_variables(&self) -> Vec<(&'static str, String)> {
        let services = [
            ("eventbridge", "AWS_ENDPOINT_URL_EVENTBRIDGE"),
            ("scheduler", "AWS_ENDPOINT_URL_SCHEDULER"),
        ];
        let is_amazon = endpoints::beside("sns", &self.sqs_url) != self.sqs_url;
        let missing = services.into_iter().filter(|(service, _)| {
            !is_amazon
                && matches!(
                    endpoints::configured(service, self.chosen.profile.as_deref()),
                    Ok(None)
                )
        });
        missing
            .map(|(_, name)| (name, self.sqs_url.clone()))
            .collect()
    }

    fn server<'a>(&'a self, trust: &'a Trust) -> profile::Server<'a> {
        profile::Server {
            url: &self.sqs_url,
            trust,
        }
    }

    /// Runs a command with a connector, and renews its credentials meanwhile.
    pub async fn with_connector<T>(
        self,
        command: impl AsyncFnOnce(SqsConnector) -> T,
    ) -> anyhow::Result<T> {
        let (connector, renewal) = self.open()?;
        tokio::select! {
            output = command(connector) => Ok(output),
            never = renewal => match never {},
        }
    }

    /// A connector, and the future that renews its credentials.
    pub fn open(self) -> anyhow::Result<(SqsConnector, impl Future<Output = !>)> {
        let (connector, mut expires_at) = self.connect()?;
        let shared = connector.clone();
        let renewal = async move {
            loop {
                sleep(RENEWAL_INTERVAL).await;
                if expires_at.is_some_and(|at| at < SystemTime::now() + RENEWAL_MARGIN) {
                    match self.clone().renew(&connector).await {
                        Ok(next) => expires_at = next,
                        Err(error) => warn!(
                            error = format!("{error:#}"),
                            "failed to renew the credentials"
                        ),
                    }
                }
            }
        };
        Ok((shared, renewal))
    }

    /// A connector, and when its credentials expire.
    fn connect(&self) -> anyhow::Result<(SqsConnector, Option<SystemTime>)> {
        let trust = self.trust();
        let (credentials, expires_at) = match &self.own_profile {
            Some(name) => profile::credentials_of(self.server(&trust), name, None)?,
            None => credentials(&self.chosen, &self.sqs_url)?,
        };
        let connector =
            SqsConnector::new(&self.sqs_url, trust.clone(), credentials, RESPONSE_LIMIT)?;
        Ok((connector.with_sns(&self.sns_url, trust)?, expires_at))
    }

    /// Loads new credentials, and returns when they expire.
    async fn renew(self, connector: &SqsConnector) -> anyhow::Result<Option<SystemTime>> {
        let (renewed, expires_at) = spawn_blocking(move || self.connect()).await??;
        // On loopback, a failed `credential_process` yields a placeholder key, which must not replace a real one.
        let expires_at = expires_at.context("the new credentials have no expiry")?;
        connector.renew(renewed);
        Ok(Some(expires_at))
    }
}
