//! Names the tenants that have a queue which a command did not find.
//!
//! The node lists only the tenants that the caller's token may see, so the hint reveals nothing beyond
//! `hikyaku queue list --all-tenants`.

use super::admin::{Connection, RefusedAction};
use super::endpoint::is_missing_queue;
use anyhow::Error;
use hikyaku_admin_api::v1::{ListQueues, PAGE_SIZE_MAX};
use serde_json::Value;

/// The most tenants that a hint names.
const NAMED_MAX: usize = 3;

/// Adds a hint to the error of a request with this input, if its queue is missing and other tenants have one of that name.
pub async fn add_hint(connection: &mut Connection, input: &Value, mut error: Error) -> Error {
    let url = input["QueueUrl"]
        .as_str()
        .filter(|_| is_missing_queue(&error));
    let Some(name) = url.and_then(|url| url.rsplit('/').next()) else {
        return error;
    };
    let hint = match &*owners(connection, name).await {
        [] => return error,
        [owner] => format!("Tenant {owner} has a queue {name}: pass --tenant {owner}"),
        owners => {
            let named = owners[..owners.len().min(NAMED_MAX)].join(", ");
            let more = if owners.len() > NAMED_MAX {
                " and others"
            } else {
                ""
            };
            format!("Tenants {named}{more} have a queue {name}: choose one with --tenant")
        }
    };
    if let Some(RefusedAction { message, .. }) = error.downcast_mut() {
        *message = format!("{message} {hint}");
    }
    error
}

/// The names, or else the ids, of the tenants with this queue; none if the node rejects the search.
///
/// It searches one page of the queues whose names start with this name.
async fn owners(connection: &mut Connection, name: &str) -> Vec<String> {
    let request = ListQueues {
        prefix: Some(name.to_owned()),
        limit: Some(PAGE_SIZE_MAX),
        ..ListQueues::default()
    };
    let page = connection.request(&request).await;
    let queues = page.map(|page| page.items).unwrap_or_default();
    queues
        .into_iter()
        .filter(|queue| queue.name == name)
        .map(|queue| queue.tenant_name.unwrap_or(queue.tenant))
        .collect()
}
