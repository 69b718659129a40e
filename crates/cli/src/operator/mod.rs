//! The operator's commands, and what they share.
//!
//! Each command sends a request to the operators' port of one node, which may be any node of the cluster. It prints a table,
//! or CSV, names or JSON for scripts. The exit code is 1 for an error, and 3 if the answer reports a problem or unfinished work. All
//! commands may be repeated, but for `send`, `publish` and `receive`, which then take another message.

mod address;
pub mod apply;
pub mod audit;
pub mod backup;
mod blocked;
mod channel;
pub mod chaos;
pub mod chosen;
pub mod cluster;
mod connection;
mod connector;
pub mod context;
mod credential_process;
mod defaults;
pub mod doctor;
pub mod encryption;
mod endpoint;
pub mod escape;
mod failover;
mod file_entry;
mod finalize;
pub mod key;
mod keyboard;
pub mod kubernetes;
mod limits;
mod listing;
pub mod message;
mod message_view;
mod names;
pub mod node;
pub mod outbox;
mod output;
mod overview;
mod pages;
pub mod partition;
mod pause;
pub mod plan;
mod port;
mod profile;
mod progress;
mod provisioning;
pub mod publish;
pub mod queue;
pub mod queue_file;
pub mod receive;
mod records;
mod recover;
mod replay;
mod retry;
#[cfg(test)]
mod sample;
mod search;
mod sink;
mod sqs;
pub mod stop;
mod subscriber;
mod table;
pub mod tenant;
mod times;
pub mod token;
pub mod top;
pub mod topic;
mod topic_file;
mod topic_rules;
mod topic_view;
pub mod usage;
pub mod version;
pub mod worker;

use clap::Args;
use clap::builder::{OsStringValueParser, TypedValueParser};
use context::Context;
use defaults::{
    ADMIN_ADDRESS, ADMIN_CA_FILE, ADMIN_TOKEN_FILE, CONTEXT, DEFAULT_ADDRESS, DEFAULT_TENANT,
};
use output::{OutputArgs, note};
use std::fmt;
use std::future::Future;
use std::path::PathBuf;
use std::sync::OnceLock;

/// Environment variables of these commands; they are not part of a node's configuration.
pub const VARIABLES: [&str; 3] = [ADMIN_ADDRESS, ADMIN_CA_FILE, CONTEXT];

const CONNECTION: &str = "Connection";

/// The flags that all of these commands have.
#[derive(Debug, Args)]
pub struct ConnectionArgs {
    /// The admin port of any node, as HOST:PORT or a URL. List several, separated by commas, for failover; `node stop`
    /// and `cluster bootstrap` use only the first. Defaults to the context's address, or 127.0.0.1:9326.
    #[arg(
        long,
        global = true,
        help_heading = CONNECTION,
        value_name = "HOST:PORT,...",
        value_delimiter = ',',
        env = ADMIN_ADDRESS
    )]
    admin: Vec<String>,

    /// The file that contains the admin token.
    #[arg(
        long,
        global = true,
        help_heading = CONNECTION,
        value_name = "FILE",
        env = ADMIN_TOKEN_FILE,
        value_parser = OsStringValueParser::new().map(PathBuf::from)
    )]
    token_file: Option<PathBuf>,

    /// Connect with TLS and trust the CA certificates in this PEM file.
    #[arg(
        long,
        global = true,
        help_heading = CONNECTION,
        value_name = "FILE",
        env = ADMIN_CA_FILE,
        value_parser = OsStringValueParser::new().map(PathBuf::from)
    )]
    ca_file: Option<PathBuf>,

    /// The saved connection to use instead of the current one; see `hikyaku context`.
    #[arg(long, global = true, help_heading = CONNECTION, value_name = "NAME", env = CONTEXT)]
    context: Option<String>,

    #[command(flatten)]
    output: OutputArgs,

    /// Resolved once, so that a reconnect neither repeats warnings nor follows a later `context use`.
    #[arg(skip)]
    resolved: OnceLock<Context>,
}

impl ConnectionArgs {
    /// What flags and variables say, and the context where they say nothing. An empty variable says nothing.
    fn chosen(&self) -> anyhow::Result<Context> {
        self.resolve(self.given())
    }

    fn resolve(&self, given: Context) -> anyhow::Result<Context> {
        if let Some(chosen) = self.resolved.get() {
            return Ok(chosen.clone());
        }
        let name = self.context.as_deref().filter(|name| !name.is_empty());
        let chosen = context::resolve(given, name)?;
        Ok(self.resolved.get_or_init(|| chosen).clone())
    }

    /// What flags and variables say.
    fn given(&self) -> Context {
        let admin = self.admin.iter().filter(|address| !address.is_empty());
        let path = |path: &Option<PathBuf>| path.clone().filter(|it| !it.as_os_str().is_empty());
        Context {
            admin: admin.cloned().collect(),
            token_file: path(&self.token_file),
            ca_file: path(&self.ca_file),
            ..Context::default()
        }
    }
}

/// The flags of commands that act for a tenant.
#[derive(Debug, Args)]
pub struct TenantArgs {
    #[command(flatten)]
    connection: ConnectionArgs,

    /// The id or name of the tenant that owns the queues. Defaults to the context's tenant, the token's, or 000000000000.
    #[arg(long, global = true, help_heading = CONNECTION)]
    tenant: Option<String>,

    /// Connect to this SQS endpoint, http[s]://HOST[:PORT], instead of the admin port. Credentials come from
    /// `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`, or from the profile named by `AWS_PROFILE`.
    #[arg(long, global = true, help_heading = CONNECTION, value_name = "URL")]
    endpoint_url: Option<String>,
}

impl TenantArgs {
    /// The connection including these flags. It has an `endpoint_url` only if the command is to use it.
    fn chosen(&self) -> anyhow::Result<Context> {
        self.connection.resolve(Context {
            tenant: self.tenant.clone(),
            endpoint_url: self.endpoint_url.clone(),
            ..self.connection.given()
        })
    }
}

/// The command was answered, but reports a problem or unfinished work.
#[derive(Debug)]
pub struct Unhealthy(String);

impl fmt::Display for Unhealthy {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

impl std::error::Error for Unhealthy {}

/// Runs a command on a runtime of its own.
fn block_on(command: impl Future<Output = anyhow::Result<()>>) -> anyhow::Result<()> {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().build()?;
    let result = runtime.block_on(command);
    // Does not wait for the name lookup of an address that was abandoned.
    runtime.shutdown_background();
    result
}
