//! Collects the server's advice about the queues of all tenants.

use std::collections::BTreeSet;

use hikyaku_admin_api::consumption::ListAdvice;
use hikyaku_admin_api::v1;

use super::report::Report;
use super::targets::unless_absent;
use crate::connection::admin::{Connection, RefusedAction};
use crate::connection::pages;
use crate::output::escape;

const CHECK: &str = "queues";

/// Adds nothing if there is no advice, or the node's release has none.
pub async fn check(connection: &mut Connection, report: &mut Report) {
    if let Err(error) = examine(connection, report).await
        && !RefusedAction::is(&error, "UnknownOperationException")
    {
        report.warning(CHECK, format!("the queues were not all checked: {error:#}"));
    }
}

async fn examine(connection: &mut Connection, report: &mut Report) -> anyhow::Result<()> {
    let queues = pages::all(connection, v1::ListQueues::default()).await?;
    let tenants: BTreeSet<_> = queues.into_iter().map(|queue| queue.tenant).collect();
    for tenant in tenants {
        let mut request = ListAdvice::default();
        while let Some(page) = unless_absent(connection.operate(&tenant, &request).await)? {
            for advice in page.advice {
                let text = format!("queue {} of tenant {tenant}: {}", advice.queue, advice.text);
                report.warning(CHECK, escape::line(&text));
            }
            if page.next_token <= request.next_token {
                break;
            }
            request.next_token = page.next_token;
        }
    }
    Ok(())
}
