//! `hikyaku tenant storage`.

use hikyaku_admin_api::v1;
use serde_json::json;

use crate::connection::ConnectionArgs;
use crate::connection::admin::Connection;
use crate::output::table::{Cell, Table};

pub async fn show(args: &ConnectionArgs, tenant: String) -> anyhow::Result<()> {
    let mut connection = Connection::open(args).await?;
    let v1::TenantLimits { storage, usage, .. } =
        connection.request(&v1::GetLimits { tenant }).await?;
    anyhow::ensure!(
        !storage.is_empty() || usage.stored_bytes.unwrap_or(0) == 0,
        "the server does not list stored bytes; that needs version 0.10.0"
    );
    let mut table = Table::new(&[
        "NAME",
        "KIND",
        "MESSAGES",
        "HISTORY",
        "BACKLOG",
        "INHERITED",
    ]);
    for holder in &storage {
        table.row([
            holder.name.as_str().into(),
            holder.kind.as_str().into(),
            Cell::Bytes(holder.message_bytes),
            Cell::Bytes(holder.history_bytes),
            Cell::Bytes(holder.backlog_bytes),
            Cell::Bytes(holder.inherited_bytes),
        ]);
    }
    args.output.print(&table, || json!(storage))
}
