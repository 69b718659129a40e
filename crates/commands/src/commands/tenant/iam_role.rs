//! `hikyaku iam-role`: the roles that workloads assume with a web identity token.

use super::policy::{self, PolicyArgs};
use crate::commands::{Unhealthy, block_on, input};
use crate::connection::admin::Connection;
use crate::connection::{ConnectionArgs, pages};
use crate::output::table::Table;
use crate::output::{confirm, note};
use crate::times::to_second;
use anyhow::ensure;
use clap::{ArgGroup, Args, Subcommand};
use hikyaku_admin_api::v1;
use serde_json::json;
use std::path::PathBuf;

const POLICY_FLAGS: [&str; 5] = ["policy", "send", "consume", "publish", "full_access"];

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Create an IAM role, and print its ARN and the environment variables for a pod.
    ///
    /// Requires --issuer, --subject, and --policy, --send, --consume, --publish or --full-access. Repeating the command changes nothing.
    Create(Create),
    /// List IAM roles.
    List {
        /// List only the roles of the tenant with this id or name.
        #[arg(long)]
        tenant: Option<String>,

        /// List only the roles that trust this issuer.
        #[arg(long)]
        issuer: Option<String>,
    },
    /// Show an IAM role with its policy.
    Show(One),
    /// Change an IAM role, also for its current sessions.
    ///
    /// Settings that are not given keep their values. Any of --policy, --send, --consume, --publish and --full-access replaces the
    /// whole policy.
    Update(Settings),
    /// Explain whether a token can assume an IAM role, without starting a session. Exits with 3 if it cannot.
    Check(Check),
    /// End the current sessions of an IAM role. A valid token can start a new one.
    ///
    /// AWS SDKs keep a session until it nears its expiry, so restart the pods that should continue.
    Revoke(Confirmed),
    /// Delete an IAM role and end its sessions.
    Delete(Confirmed),
}

#[derive(Debug, Args)]
pub struct One {
    /// The tenant's id or name.
    tenant: String,

    /// The role name.
    name: String,
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("permissions").args(POLICY_FLAGS).required(true).multiple(true))]
#[command(mut_arg("issuer", |flag| flag.required(true)), mut_arg("subject", |flag| flag.required(true)))]
pub struct Create {
    #[command(flatten)]
    settings: Settings,

    /// Replace the role if it exists with other settings.
    #[arg(long)]
    replace: bool,
}

#[derive(Debug, Args)]
pub struct Settings {
    #[command(flatten)]
    one: One,

    /// The name of the issuer to trust.
    #[arg(long)]
    issuer: Option<String>,

    /// Accept tokens with this `sub` claim, in which `*` is a wildcard. Repeat the flag to list every subject.
    #[arg(long)]
    subject: Option<Vec<String>>,

    #[command(flatten)]
    permissions: PolicyArgs,

    /// Allow every action.
    #[arg(long, conflicts_with_all = ["policy", "send", "consume", "publish"])]
    full_access: bool,

    /// The longest session that a client may request, from `15m` to `12h`. A new role has `1h`.
    #[arg(long, value_name = "SECONDS", value_parser = hikyaku_units::seconds::<u32>)]
    max_session_duration: Option<u32>,
}

#[derive(Debug, Args)]
pub struct Check {
    #[command(flatten)]
    one: One,

    /// The file that contains the workload's token; `-` reads standard input.
    #[arg(long, value_name = "FILE")]
    web_identity_token_file: PathBuf,
}

#[derive(Debug, Args)]
pub struct Confirmed {
    #[command(flatten)]
    one: One,

    /// Do not prompt for confirmation.
    #[arg(long)]
    yes: bool,
}

impl Command {
    pub fn run(self, args: &ConnectionArgs) -> anyhow::Result<()> {
        match self {
            Self::Create(role) => block_on(create(args, role)),
            Self::List { tenant, issuer } => block_on(list(args, tenant, issuer)),
            Self::Show(One { tenant, name }) => {
                block_on(show(args, v1::GetIamRole { tenant, name }))
            }
            Self::Update(settings) => block_on(update(args, settings)),
            Self::Check(token) => block_on(check(args, token)),
            Self::Revoke(role) => block_on(revoke(args, role)),
            Self::Delete(role) => block_on(delete(args, role)),
        }
    }
}

async fn create(args: &ConnectionArgs, new: Create) -> anyhow::Result<()> {
    let given = new.settings;
    let request = v1::PutIamRole {
        tenant: given.one.tenant,
        name: given.one.name,
        role: v1::IamRoleDefinition {
            issuer: given.issuer.unwrap_or_default(),
            subjects: given.subject.unwrap_or_default(),
            max_session_seconds: given.max_session_duration,
            policy: policy::read(given.permissions.policy.as_deref())?,
            send: given.permissions.send,
            consume: given.permissions.consume,
            publish: given.permissions.publish,
            full_access: given.full_access,
            ..v1::IamRoleDefinition::default()
        },
        replace: new.replace,
    };
    let mut connection = Connection::open(args).await?;
    let role = connection.request(&request).await?;
    args.output
        .print(&Table::value("ARN", &role.arn), || json!(role))?;
    if args.output.is_text() {
        let issuer = connection
            .request(&v1::GetIssuer { name: role.issuer })
            .await?;
        let (arn, audience) = (
            role.arn,
            issuer.audiences.first().map_or("", String::as_str),
        );
        note(&format!(
            "mount a projected token with the audience {audience:?} in the pod, and set:\n  \
             AWS_ROLE_ARN={arn}\n  \
             AWS_WEB_IDENTITY_TOKEN_FILE=<path of the token>\n  \
             AWS_ENDPOINT_URL_STS=<URL of the SQS endpoint>\n  \
             AWS_ENDPOINT_URL_SQS=<the same URL>\n  \
             AWS_REGION=<the cluster's region, by default us-east-1>\n\
             deleting a pod or its service account ends no session; `hikyaku iam-role revoke` does"
        ));
    }
    Ok(())
}

async fn update(args: &ConnectionArgs, given: Settings) -> anyhow::Result<()> {
    let request = v1::UpdateIamRole {
        tenant: given.one.tenant,
        name: given.one.name,
        changes: v1::IamRoleChanges {
            issuer: given.issuer,
            subjects: given.subject,
            max_session_seconds: given.max_session_duration,
            policy: policy::read(given.permissions.policy.as_deref())?,
            send: given.permissions.send,
            consume: given.permissions.consume,
            publish: given.permissions.publish,
            full_access: given.full_access,
        },
    };
    ensure!(
        request.changes != v1::IamRoleChanges::default(),
        "no changes given"
    );
    let changes_subjects = request.changes.subjects.is_some();
    show(args, request).await?;
    if changes_subjects {
        note(
            "warning: the sessions of a removed subject work again if you add it back; `hikyaku iam-role revoke` ends them",
        );
    }
    Ok(())
}

async fn list(
    args: &ConnectionArgs,
    tenant: Option<String>,
    issuer: Option<String>,
) -> anyhow::Result<()> {
    let request = v1::ListIamRoles {
        tenant,
        issuer,
        ..v1::ListIamRoles::default()
    };
    let roles = pages::all(&mut Connection::open(args).await?, request).await?;
    let mut table = Table::new(&["ROLE", "TENANT", "ISSUER", "SUBJECTS", "SCOPE"]);
    for role in &roles {
        let scope = policy::scope(&role.tenant, Some(&role.policy));
        let subjects = role.subjects.join(" ");
        table.row([&*role.name, &role.tenant, &role.issuer, &subjects, &scope]);
    }
    args.output.print(&table, || json!(roles))
}

/// Sends a request, and shows the role that it returns.
async fn show(
    args: &ConnectionArgs,
    request: impl v1::ApiOperation<Response = v1::IamRole>,
) -> anyhow::Result<()> {
    let role = Connection::open(args).await?.request(&request).await?;
    let mut page = Table::page().about(&role.name);
    page.row(["arn", &role.arn]);
    page.row(["issuer", &role.issuer]);
    for subject in &role.subjects {
        page.row(["subject", subject]);
    }
    page.row(["scope", &policy::scope(&role.tenant, Some(&role.policy))]);
    page.row(["max session", &format!("{}s", role.max_session_seconds)]);
    page.row(["generation", &role.generation.to_string()]);
    page.row(["created", &to_second(&role.created_at)]);
    page.row(["managed by", &role.managed_by]);
    page.row(["policy", &json!(role.policy).to_string()]);
    args.output.print(&page, || json!(role))
}

async fn check(args: &ConnectionArgs, check: Check) -> anyhow::Result<()> {
    let token = input::read("token", &check.web_identity_token_file)?.to_string();
    let request = v1::CheckIamRole {
        tenant: check.one.tenant,
        name: check.one.name,
        check: v1::WebIdentityToken { token },
    };
    let result = Connection::open(args).await?.request(&request).await?;
    let mut table = Table::new(&["RESULT", "DETAIL"]);
    let label = result.reason.as_deref().unwrap_or("accepted");
    table.row([label, &result.message]);
    args.output.print(&table, || json!(result))?;
    ensure!(
        result.accepted,
        Unhealthy("the token cannot assume the role".to_owned())
    );
    Ok(())
}

async fn revoke(args: &ConnectionArgs, role: Confirmed) -> anyhow::Result<()> {
    let One { tenant, name } = role.one;
    confirm(&format!("end all sessions of IAM role {name:?}"), role.yes)?;
    show(args, v1::RevokeIamRole { tenant, name }).await
}

async fn delete(args: &ConnectionArgs, role: Confirmed) -> anyhow::Result<()> {
    let One { tenant, name } = role.one;
    let what = format!("delete IAM role {name:?} and end its sessions");
    confirm(&what, role.yes)?;
    let request = v1::DeleteIamRole { tenant, name };
    Connection::open(args).await?.request(&request).await
}
