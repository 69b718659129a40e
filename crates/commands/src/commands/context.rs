//! `hikyaku context`: connections with names, so that a command needs no flags for them.

use crate::connection::TenantArgs;
use crate::connection::context::{Context, Contexts};
use crate::output::table::Table;
use crate::output::{confirm, note};
use anyhow::ensure;
use clap::Subcommand;
use serde_json::{Value, json};
use std::borrow::Cow;
use std::path::{Path, PathBuf, absolute};

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Save the connection flags as a named context.
    Add {
        /// The context name. An existing context with this name is replaced.
        name: String,

        /// The AWS profile that provides the credentials for `--endpoint-url`.
        #[arg(long, value_name = "NAME", requires = "endpoint_url")]
        profile: Option<String>,

        /// The region used to sign requests to `--endpoint-url`.
        #[arg(long, requires = "endpoint_url")]
        region: Option<String>,
    },
    /// Set the current context. Commands use it unless flags or environment variables override it.
    Use {
        /// The context name. Omit it to unset the current context.
        name: Option<String>,
    },
    /// List the contexts.
    List,
    /// Remove a context.
    Remove {
        /// The context name.
        name: String,

        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
    },
}

impl Command {
    pub fn run(self, args: &TenantArgs) -> anyhow::Result<()> {
        match self {
            Self::Add {
                name,
                profile,
                region,
            } => add(args, &name, profile, region),
            Self::Use { name } => {
                Contexts::change(|contexts| contexts.set_current(name.as_deref())).map(drop)
            }
            Self::List => list(args),
            Self::Remove { name, yes } => {
                Contexts::read()?.get(&name)?;
                confirm(&format!("remove context {name}"), yes)?;
                Contexts::change(|contexts| contexts.remove(&name)).map(drop)
            }
        }
    }
}

fn add(
    args: &TenantArgs,
    name: &str,
    profile: Option<String>,
    region: Option<String>,
) -> anyhow::Result<()> {
    // Commands run in other folders, too.
    let whole = |path: &Option<PathBuf>| path.as_deref().map(absolute).transpose();
    let given = args.connection.given();
    let context = Context {
        token_file: whole(&given.token_file)?,
        ca_file: whole(&given.ca_file)?,
        tenant: args.tenant.clone(),
        endpoint_url: args.endpoint_url.clone(),
        profile,
        region,
        ..given
    };
    ensure!(
        !context.admin.is_empty() || context.endpoint_url.is_some(),
        "a context requires an address: pass --admin for an admin port, or --endpoint-url for an SQS endpoint"
    );
    ensure!(
        context.admin.is_empty() || context.endpoint_url.is_none(),
        "a context cannot have both an admin port and an SQS endpoint: pass either --admin or --endpoint-url"
    );
    let contexts = Contexts::change(|contexts| contexts.add(name, &context))?;
    if contexts.current_name() != Some(name) {
        note(&format!(
            "context saved; select it with `--context {name}`, or make it current with `hikyaku context use {name}`"
        ));
    }
    Ok(())
}

fn text(path: &Option<PathBuf>) -> Option<Cow<'_, str>> {
    path.as_deref().map(Path::to_string_lossy)
}

fn list(args: &TenantArgs) -> anyhow::Result<()> {
    let contexts = Contexts::read()?;
    for mistake in contexts.mistakes() {
        note(&format!("warning: {mistake}"));
    }
    let mut table = Table::new(&["CONTEXT", "CURRENT", "ADDRESS", "TENANT", "CREDENTIALS"])
        .csv_name("ADDRESS", "connects_to")
        .csv_name("CREDENTIALS", "keys");
    let mut json = Vec::new();
    for name in contexts.names() {
        let context = contexts.get(&name)?;
        let is_current = contexts.current_name() == Some(&*name);
        let address = context.endpoint_url.clone();
        let keys = match &context.profile {
            Some(profile) => format!("profile {profile}"),
            None => text(&context.token_file).unwrap_or_default().into_owned(),
        };
        json.push(json!({
            "context": name,
            "current": is_current,
            "admin": context.admin,
            "token_file": text(&context.token_file),
            "ca_file": text(&context.ca_file),
            "tenant": context.tenant,
            "endpoint_url": context.endpoint_url,
            "profile": context.profile,
            "region": context.region,
        }));
        table.row([
            name,
            if is_current { "yes" } else { "" }.to_owned(),
            address.unwrap_or_else(|| context.admin.join(", ")),
            context.tenant.unwrap_or_default(),
            keys,
        ]);
    }
    args.connection.output.print(&table, || Value::from(json))
}
