//! `hikyaku worker`: delivers the messages of a queue to a handler.

use super::block_on;
use crate::connection::connector::ConnectorArgs;
use clap::Args;
use hikyaku_server::config::LogOutput;
use hikyaku_server::start_logging;
use hikyaku_worker::Options;
use std::env;
use std::process::Command;

/// The hidden command that kills the handlers of a worker that was killed.
pub const WATCHDOG: &str = "worker-watchdog";

/// The generated usage would omit `--` and put the command before the queue.
pub const USAGE: &str = "hikyaku worker [OPTIONS] <QUEUE> -- <COMMAND>...
       hikyaku worker [OPTIONS] <QUEUE> --url <URL>";

#[derive(Debug, Args)]
pub struct Worker {
    #[command(flatten)]
    options: Options,

    #[command(flatten)]
    connection: ConnectorArgs,

    /// Point the handler's EventBridge and Scheduler clients at this endpoint too, unless they have their own.
    #[arg(long, conflicts_with = "url")]
    with_events: bool,
}

impl Worker {
    pub fn run(self) -> anyhow::Result<()> {
        start_logging(&LogOutput::default())?;
        let mut watchdog = Command::new(env::current_exe()?);
        watchdog.arg(WATCHDOG);
        let target = self.connection.target()?;
        let mut variables = target.sdk_variables();
        let missing = target.missing_event_variables();
        if self.with_events {
            variables.extend(missing);
        } else if !missing.is_empty() && self.options.runs_command() {
            let names: Vec<_> = missing.iter().map(|(name, _)| *name).collect();
            tracing::warn!(
                unset = names.join(" "),
                "the handler's EventBridge or Scheduler calls would go to AWS; --with-events points them here"
            );
        }
        let worker = async |connector| {
            hikyaku_worker::run(&self.options, connector, watchdog, variables).await
        };
        block_on(async { Ok(target.with_connector(worker).await??) })
    }
}
