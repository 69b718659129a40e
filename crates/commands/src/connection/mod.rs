//! Connections to admin ports and SQS endpoints, and the flags with which commands choose them.

pub mod address;
pub mod admin;
pub mod channel;
pub mod connector;
pub mod context;
mod defaults;
pub mod endpoint;
mod failover;
pub mod pages;
pub mod port;
mod queue_owners;
pub mod retry;
pub mod sqs;

use crate::output::OutputArgs;
use clap::Args;
use clap::builder::{OsStringValueParser, TypedValueParser};
use context::Context;
use defaults::{ADMIN_ADDRESS, ADMIN_CA_FILE, ADMIN_TOKEN_FILE, CONTEXT};
pub use defaults::{DEFAULT_ADDRESS, DEFAULT_TENANT};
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
    pub output: OutputArgs,

    /// Resolved once, so that a reconnect neither repeats warnings nor follows a later `context use`.
    #[arg(skip)]
    resolved: OnceLock<Context>,
}

impl ConnectionArgs {
    /// What flags and variables say, and the context where they say nothing. An empty variable says nothing.
    pub fn chosen(&self) -> anyhow::Result<Context> {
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
    pub fn given(&self) -> Context {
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
    pub connection: ConnectionArgs,

    /// The id or name of the tenant that owns the queues. Defaults to the context's tenant, the token's, or 000000000000.
    #[arg(long, global = true, help_heading = CONNECTION)]
    pub tenant: Option<String>,

    /// Connect to this SQS endpoint, http[s]://HOST[:PORT], instead of the admin port. Credentials come from
    /// `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`, from web identity, or from the profile named by `AWS_PROFILE`.
    #[arg(long, global = true, help_heading = CONNECTION, value_name = "URL")]
    pub endpoint_url: Option<String>,
}

impl TenantArgs {
    /// The connection including these flags. It has an `endpoint_url` only if the command is to use it.
    pub fn chosen(&self) -> anyhow::Result<Context> {
        self.connection.resolve(Context {
            tenant: self.tenant.clone(),
            endpoint_url: self.endpoint_url.clone(),
            ..self.connection.given()
        })
    }
}
