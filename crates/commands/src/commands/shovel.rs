//! `hikyaku shovel`: moves messages between queues at any two SQS endpoints.

use super::{Unhealthy, block_on};
use crate::connection::connector::Target;
use crate::connection::endpoint::authority;
use anyhow::{Context, ensure};
use clap::Args;
use hikyaku_client::endpoints;
use hikyaku_server::config::LogOutput;
use hikyaku_server::start_logging;
use hikyaku_worker::shovel::{self, ShovelOptions, Summary};
use std::io::{Write, stdout};
use std::path::PathBuf;

#[derive(Debug, Args)]
pub struct Shovel {
    /// The source: a queue's URL, or its name at the endpoint of --from-profile or else of `AWS_ENDPOINT_URL_SQS`.
    #[arg(long, value_name = "QUEUE")]
    from: String,

    /// The destination, in the same forms. It must exist.
    #[arg(long, value_name = "QUEUE")]
    to: String,

    /// The AWS profile for the source. It overrides the keys, the region and the CA bundle of the environment.
    #[arg(long, value_name = "NAME")]
    from_profile: Option<String>,

    /// The AWS profile for the destination.
    #[arg(long, value_name = "NAME")]
    to_profile: Option<String>,

    /// Trust the CA certificates in this PEM file for the source.
    #[arg(long, value_name = "FILE")]
    from_ca_file: Option<PathBuf>,

    /// Trust the CA certificates in this PEM file for the destination.
    #[arg(long, value_name = "FILE")]
    to_ca_file: Option<PathBuf>,

    #[command(flatten)]
    options: ShovelOptions,
}

impl Shovel {
    pub fn run(self) -> anyhow::Result<()> {
        let source = target(&self.from, self.from_profile, self.from_ca_file).context("source")?;
        let destination =
            target(&self.to, self.to_profile, self.to_ca_file).context("destination")?;
        start_logging(&LogOutput::default())?;
        block_on(async {
            let (from, source_renewal) = source.open().context("source")?;
            let (to, destination_renewal) = destination.open().context("destination")?;
            tokio::select! {
                summary = shovel::run(&self.options, (from, self.from.as_str()), (to, self.to.as_str())) => report(&summary?),
                never = source_renewal => match never {},
                never = destination_renewal => match never {},
            }
        })
    }
}

/// There is no default endpoint: a forgotten variable must not move messages into a development server.
fn target(
    queue: &str,
    profile: Option<String>,
    ca_file: Option<PathBuf>,
) -> anyhow::Result<Target> {
    let url = match (queue.split_once("://"), &profile) {
        (Some((scheme, _)), _) => format!("{scheme}://{}", authority(queue)),
        (None, Some(name)) => endpoints::of_profile("sqs", name)?.with_context(|| {
            format!("profile {name} has no endpoint_url: use the URL of queue {queue:?}")
        })?,
        (None, None) => endpoints::configured("sqs", None)?.with_context(|| {
            format!("no endpoint for queue {queue:?}: use its URL, or set AWS_ENDPOINT_URL_SQS")
        })?,
    };
    Ok(Target::with_profile(&url, profile, ca_file))
}

fn report(summary: &Summary) -> anyhow::Result<()> {
    writeln!(
        stdout(),
        "{} moved, {} rejected",
        summary.moved,
        summary.rejected
    )?;
    ensure!(
        summary.rejected == 0,
        Unhealthy(
            "rejected messages remain in the source, with the rest of their FIFO groups".to_owned()
        )
    );
    ensure!(
        !summary.is_unfinished,
        Unhealthy("stopped before the source was known to be empty".to_owned())
    );
    Ok(())
}
