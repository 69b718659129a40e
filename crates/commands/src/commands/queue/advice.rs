//! Reads the server's advice for a list of queues.

use std::collections::BTreeMap;

use hikyaku_admin_api::advice::{Advice, INCOMPLETE};
use hikyaku_admin_api::consumption::ListAdvice;
use hikyaku_admin_api::v1;

use super::overview::{ListedQueue, Overview};
use crate::connection::admin::{Connection, RefusedAction};
use crate::connection::pages;
use crate::connection::sqs::TenantQueues;
use crate::output::note;

/// The key is a queue's name, after its tenant's id if all tenants are listed.
#[derive(Debug, Default)]
pub struct AdviceByQueue(BTreeMap<(Option<String>, String), Vec<Advice>>);

impl AdviceByQueue {
    /// Covers at least the queues whose names start with `prefix`. Warns if a node did not respond.
    pub async fn read(overview: &mut Overview, prefix: &str) -> anyhow::Result<Self> {
        match overview {
            Overview::One(tenant) => Self::of_tenant(tenant, prefix).await,
            Overview::All(connection) => Self::of_all_tenants(connection, prefix).await,
        }
    }

    pub fn about(&self, queue: &ListedQueue) -> &[Advice] {
        let key = (
            queue.tenant_id().map(str::to_owned),
            queue.stats.name.clone(),
        );
        self.0.get(&key).map_or(&[], Vec::as_slice)
    }

    async fn of_tenant(tenant: &mut TenantQueues, prefix: &str) -> anyhow::Result<Self> {
        let mut found = Self::default();
        let mut request = ListAdvice {
            prefix: (!prefix.is_empty()).then(|| prefix.to_owned()),
            next_token: None,
        };
        let mut is_complete = true;
        loop {
            let page = match tenant.operate(&request).await {
                // An older release knows no prefix.
                Err(error)
                    if request.prefix.is_some()
                        && RefusedAction::is(&error, "SerializationException") =>
                {
                    request.prefix = None;
                    continue;
                }
                result => result?,
            };
            is_complete &= page.complete != Some(false);
            for advice in page.advice {
                let key = (None, advice.queue.clone());
                found.0.entry(key).or_default().push(advice);
            }
            if page.next_token <= request.next_token {
                break;
            }
            request.next_token = page.next_token;
        }
        if !is_complete {
            note(&format!("warning: {INCOMPLETE}"));
        }
        Ok(found)
    }

    async fn of_all_tenants(connection: &mut Connection, prefix: &str) -> anyhow::Result<Self> {
        let request = v1::ListAllAdvice {
            prefix: Some(prefix.to_owned()),
            ..v1::ListAllAdvice::default()
        };
        let mut found = Self::default();
        for queue in pages::all(connection, request).await? {
            let advice = queue.advice.into_iter();
            let advice = advice.map(|advice| advice.about(&queue.name)).collect();
            found.0.insert((Some(queue.tenant), queue.name), advice);
        }
        Ok(found)
    }
}
