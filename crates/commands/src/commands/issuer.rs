//! `hikyaku issuer`: the trusted issuers of web identity tokens.

use super::block_on;
use super::input::read_object;
use crate::connection::admin::Connection;
use crate::connection::{ConnectionArgs, pages};
use crate::output::table::Table;
use crate::output::{confirm, escape, note};
use crate::times::to_second;
use anyhow::{Context, ensure};
use clap::{Args, Subcommand};
use hikyaku_admin_api::v1::{self, KeySource};
use hikyaku_text::read_pem;
use serde_json::json;
use std::path::PathBuf;

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Register an OIDC issuer, whose tokens IAM roles can then trust.
    ///
    /// By default, its keys are found by discovery and its audience is `hikyaku`. Repeating the command changes nothing.
    Create(Create),
    /// List issuers.
    List,
    /// Show an issuer with its key ids and the result of the latest fetch.
    Show {
        /// The issuer name.
        name: String,
    },
    /// Change an issuer. Settings that are not given keep their values. A new URL ends its sessions.
    Update(Update),
    /// Delete an issuer and end its sessions.
    ///
    /// Its IAM roles stay, and trust the next issuer with this name.
    Delete {
        /// The issuer name.
        name: String,

        /// Do not prompt for confirmation.
        #[arg(long)]
        yes: bool,
    },
}

#[derive(Debug, Args)]
pub struct Create {
    #[command(flatten)]
    settings: Settings,

    /// Let only the tenant with this id or name see and use the issuer, and delete it with that tenant.
    #[arg(long)]
    tenant: Option<String>,

    /// Replace the issuer if it exists with other settings.
    #[arg(long)]
    replace: bool,
}

#[derive(Debug, Args)]
pub struct Update {
    #[command(flatten)]
    settings: Settings,

    /// Remove the issuer's CA certificates, and trust the system's.
    #[arg(long, conflicts_with = "issuer_ca_file")]
    no_issuer_ca: bool,
}

#[derive(Debug, Args)]
struct Settings {
    /// The issuer name.
    name: String,

    /// The exact `iss` claim of its tokens. `create --kubernetes` can discover it.
    #[arg(long)]
    url: Option<String>,

    /// Accept tokens with this `aud` claim. Repeat the flag to list every audience.
    #[arg(long)]
    audience: Option<Vec<String>>,

    /// Find its keys through `URL/.well-known/openid-configuration`.
    #[arg(long, group = "source")]
    discovery: bool,

    /// Fetch its keys from this URL.
    #[arg(long, value_name = "URL", group = "source")]
    jwks_url: Option<String>,

    /// Store the keys in this JWKS file, and fetch none; `-` reads standard input.
    #[arg(long, value_name = "FILE", group = "source")]
    jwks_file: Option<PathBuf>,

    /// Fetch its keys from the API server of the Kubernetes cluster in which the nodes run.
    #[arg(long, group = "source")]
    kubernetes: bool,

    /// Trust the CA certificates in this PEM file when fetching its keys.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["jwks_file", "kubernetes"])]
    issuer_ca_file: Option<PathBuf>,
}

impl Command {
    pub fn run(self, args: &ConnectionArgs) -> anyhow::Result<()> {
        match self {
            Self::Create(issuer) => block_on(create(args, issuer.request()?)),
            Self::List => block_on(list(args)),
            Self::Show { name } => block_on(show(args, v1::GetIssuer { name })),
            Self::Update(changes) => block_on(show(args, changes.request()?)),
            Self::Delete { name, yes } => block_on(delete(args, name, yes)),
        }
    }
}

impl Create {
    fn request(self) -> anyhow::Result<v1::PutIssuer> {
        let (name, given) = self.settings.read()?;
        Ok(v1::PutIssuer {
            name,
            issuer: v1::IssuerDefinition {
                url: given.url,
                audiences: given.audiences,
                tenant: self.tenant,
                key_source: given.key_source,
                jwks_url: given.jwks_url,
                jwks: given.jwks,
                ca: given.ca.flatten(),
                ..v1::IssuerDefinition::default()
            },
            replace: self.replace,
        })
    }
}

impl Update {
    fn request(self) -> anyhow::Result<v1::UpdateIssuer> {
        let (name, mut changes) = self.settings.read()?;
        changes.ca = changes.ca.or(self.no_issuer_ca.then_some(None));
        ensure!(changes != v1::IssuerChanges::default(), "no changes given");
        Ok(v1::UpdateIssuer { name, changes })
    }
}

impl Settings {
    fn read(self) -> anyhow::Result<(String, v1::IssuerChanges)> {
        let jwks = self.jwks_file.map(|path| read_object("key set", &path));
        let ca = self.issuer_ca_file.map(|path| {
            let pem = read_pem(&path).with_context(|| format!("cannot read {}", path.display()));
            pem.map(|pem| String::from_utf8_lossy(&pem).into_owned())
        });
        let discovery = self.discovery.then_some(KeySource::Discovery);
        let changes = v1::IssuerChanges {
            url: self.url,
            audiences: self.audience,
            key_source: discovery.or(self.kubernetes.then_some(KeySource::Kubernetes)),
            jwks_url: self.jwks_url,
            jwks: jwks.transpose()?,
            ca: ca.transpose()?.map(Some),
        };
        Ok((self.name, changes))
    }
}

/// Sends a request, and shows the issuer that it returns.
async fn show(
    args: &ConnectionArgs,
    request: impl v1::ApiOperation<Response = v1::Issuer>,
) -> anyhow::Result<()> {
    let issuer = Connection::open(args).await?.request(&request).await?;
    let mut page = Table::page().about(&issuer.name);
    page.row(["issuer", &issuer.name]);
    page.row(["url", &issuer.url]);
    page.row(["audiences", &issuer.audiences.join(" ")]);
    page.row(["tenant", issuer.tenant.as_deref().unwrap_or("all")]);
    page.row(["key source", key_source(&issuer)]);
    if issuer.ca.is_some() {
        page.row(["ca", "custom"]);
    }
    page.row(["key ids", &issuer.key_ids.join(" ")]);
    if let Some(at) = &issuer.fetched_at {
        page.row(["fetched", &to_second(at)]);
    }
    page.row(["created", &to_second(&issuer.created_at)]);
    page.row(["managed by", &issuer.managed_by]);
    args.output.print(&page, || json!(issuer))?;
    if let Some(error) = issuer.fetch_error.as_deref().map(escape::line) {
        note(&format!("warning: the latest key fetch failed: {error}"));
    } else if issuer.key_ids.is_empty() {
        note("warning: the issuer's keys have not been fetched yet");
    }
    Ok(())
}

async fn list(args: &ConnectionArgs) -> anyhow::Result<()> {
    let mut connection = Connection::open(args).await?;
    let issuers = pages::all(&mut connection, v1::ListIssuers::default()).await?;
    let mut table = Table::new(&["ISSUER", "URL", "AUDIENCES", "TENANT", "KEY SOURCE", "KEYS"]);
    for issuer in &issuers {
        table.row([
            issuer.name.as_str(),
            &issuer.url,
            &issuer.audiences.join(" "),
            issuer.tenant.as_deref().unwrap_or("all"),
            key_source(issuer),
            &issuer.key_ids.len().to_string(),
        ]);
    }
    args.output.print(&table, || json!(issuers))
}

async fn create(args: &ConnectionArgs, request: v1::PutIssuer) -> anyhow::Result<()> {
    let name = request.name.clone();
    show(args, request).await?;
    let roles = v1::ListIamRoles {
        issuer: Some(format!("{name} (untrusted)")),
        ..v1::ListIamRoles::default()
    };
    let listed = async { pages::all(&mut Connection::open(args).await?, roles).await };
    // The issuer exists now, so the command has succeeded either way.
    match listed.await.map(|roles| roles.len()) {
        Ok(0) => {}
        Ok(count) => note(&format!(
            "warning: the IAM roles of a former issuer of this name ({count}) do not trust it; to adopt one, run \
             `hikyaku iam-role update TENANT ROLE --issuer {name}`"
        )),
        Err(error) => note(&format!(
            "warning: cannot check for IAM roles that do not trust it: {error:#}"
        )),
    }
    Ok(())
}

async fn delete(args: &ConnectionArgs, name: String, yes: bool) -> anyhow::Result<()> {
    let mut connection = Connection::open(args).await?;
    let roles = v1::ListIamRoles {
        issuer: Some(name.clone()),
        ..v1::ListIamRoles::default()
    };
    let count = pages::all(&mut connection, roles).await?.len();
    if count > 0 {
        note(&format!(
            "warning: this locks out the issuer's IAM roles ({count}); see `hikyaku iam-role list --issuer {name}`"
        ));
    }
    confirm(&format!("delete issuer {name:?} and end its sessions"), yes)?;
    // The prompt may outlast a connection.
    let mut connection = Connection::open(args).await?;
    connection.request(&v1::DeleteIssuer { name }).await
}

fn key_source(issuer: &v1::Issuer) -> &str {
    let url = issuer.jwks_url.as_deref();
    url.unwrap_or(issuer.key_source.name())
}
