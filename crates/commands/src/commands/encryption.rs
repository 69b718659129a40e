//! `hikyaku encryption`: encryption at rest and its keys.

use super::{Unhealthy, block_on};
use crate::connection::ConnectionArgs;
use crate::connection::admin::Connection;
use crate::output::table::Table;
use crate::output::{confirm, note};
use crate::times;
use clap::Subcommand;
use hikyaku_admin_api::v1;
use serde_json::json;

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Show whether messages are encrypted, and which wrapping keys are in use.
    Status,
    /// Encrypt all new messages. This cannot be undone.
    ///
    /// Every node and router needs the wrapping key first. If that key is lost, so are the messages.
    Enable {
        /// Do not prompt for confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// Wrap all data keys and access key secrets with the current keys, so that the previous ones can be destroyed.
    ///
    /// Data keys move to Transit if it is configured. Fails unless all nodes and routers use the same keys. Exits with 3 if a
    /// key is missing. Unless it has leaked, keep the previous sealing key for 12 hours, until its IAM role sessions have expired.
    Reseal {
        /// Proceed although the keys of a node or router are unknown, because it is down or too old to report them.
        #[arg(long)]
        allow_unchecked: bool,
    },
    /// Give a tenant a new data key. Existing messages keep theirs.
    Rotate {
        /// The tenant's id or name.
        tenant: String,

        /// Give up data keys whose wrapping key is lost, and the messages encrypted with them.
        #[arg(long)]
        abandon_missing: bool,
        /// Do not prompt for confirmation of --abandon-missing.
        #[arg(long, requires = "abandon_missing")]
        yes: bool,
    },
}

impl Command {
    pub fn run(self, args: &ConnectionArgs) -> anyhow::Result<()> {
        match self {
            Self::Status => block_on(status(args)),
            Self::Enable { yes } => block_on(enable(args, yes)),
            Self::Reseal { allow_unchecked } => block_on(reseal(args, allow_unchecked)),
            Self::Rotate {
                tenant,
                abandon_missing,
                yes,
            } => {
                confirm(
                    "give up every data key of this tenant that the responding node cannot unwrap, even if only its \
                     configuration is wrong, and lose their messages",
                    yes || !abandon_missing,
                )?;
                block_on(rotate(args, tenant, v1::Rotation { abandon_missing }))
            }
        }
    }
}

async fn status(args: &ConnectionArgs) -> anyhow::Result<()> {
    let mut connection = Connection::open(args).await?;
    show(args, &connection.request(&v1::GetEncryption {}).await?)
}

async fn enable(args: &ConnectionArgs, yes: bool) -> anyhow::Result<()> {
    confirm(
        "encrypt all new messages, which are lost if the wrapping key is lost",
        yes,
    )?;
    let mut connection = Connection::open(args).await?;
    let state = connection.request(&v1::EnableEncryption {}).await?;
    note(
        "warning: existing messages stay plaintext, as do rule targets until you put them again, and deduplication ids, which \
         can confirm a guessed body, until you recreate their queue or topic",
    );
    show(args, &state)
}

async fn reseal(args: &ConnectionArgs, allow_unchecked: bool) -> anyhow::Result<()> {
    let mut connection = Connection::open(args).await?;
    let (mut total, mut cursor) = (v1::Resealed::default(), None);
    loop {
        let page = connection
            .request(&v1::Reseal {
                cursor,
                allow_unchecked,
            })
            .await?;
        total.data_keys += page.data_keys;
        total.access_keys += page.access_keys;
        total.failures.extend(page.failures);
        cursor = page.next_cursor;
        if cursor.is_none() {
            break;
        }
    }
    note(&format!(
        "resealed data keys: {}, access keys: {}",
        total.data_keys, total.access_keys
    ));
    let state = connection.request(&v1::GetEncryption {}).await?;
    show(args, &state)?;
    if state.wrapping_key.as_deref() == Some("transit") {
        note(
            "warning: a reseal does not check that all nodes and routers use the same Vault; compare their \
             encryption.transit settings before you destroy a key",
        );
    }
    if total.failures.is_empty() {
        note(
            "create a backup before you destroy the previous key: without that key, earlier backups can be restored only beside a newer one",
        );
        note(
            "if the previous sealing key has leaked, remove it now, because it can forge sessions of IAM roles; otherwise keep it \
             for 12 hours, until its sessions have expired",
        );
        return Ok(());
    }
    total.failures.iter().for_each(|it| note(it));
    Err(Unhealthy("some tenants were not resealed; keep the previous keys".to_owned()).into())
}

async fn rotate(
    args: &ConnectionArgs,
    tenant: String,
    rotation: v1::Rotation,
) -> anyhow::Result<()> {
    let mut connection = Connection::open(args).await?;
    let key = connection
        .request(&v1::RotateDataKey { tenant, rotation })
        .await?;
    if !key.abandoned.is_empty() {
        note(&format!(
            "abandoned data keys: {}; purge the queues that have their messages",
            key.abandoned.join(", ")
        ));
    }
    let mut table = Table::new(&["DATA KEY", "TENANT"]);
    table.row([key.id.as_str(), &key.tenant]);
    args.output.print(&table, || json!(key))
}

fn show(args: &ConnectionArgs, state: &v1::Encryption) -> anyhow::Result<()> {
    let mut page = Table::page();
    let since = state.enabled_at.as_deref().map(times::to_second);
    page.row([
        "encryption",
        &since.map_or_else(|| "disabled".to_owned(), |it| format!("enabled since {it}")),
    ]);
    page.row([
        "current wrapping key",
        state.wrapping_key.as_deref().unwrap_or("none"),
    ]);
    for key in &state.wrapping_keys {
        let uses = format!(
            "data keys: {}, access keys: {}",
            key.data_keys, key.access_keys
        );
        page.row([key.name.as_str(), &uses]);
    }
    if state.abandoned_data_keys > 0 {
        page.row([
            "abandoned data keys",
            &state.abandoned_data_keys.to_string(),
        ]);
    }
    args.output.print(&page, || json!(state))
}
