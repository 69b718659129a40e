//! Lists all queues of a tenant with their statistics, page by page.

use crate::connection::sqs::TenantQueues;
use crate::output::note;
use anyhow::ensure;
use hikyaku_admin_api::QueueStats;
use hikyaku_admin_api::operations::{ListQueueNumbers, QueuePage};
use std::collections::BTreeSet;

/// The merged pages of `ListQueueNumbers`.
#[derive(Debug, Default)]
pub struct Listing {
    /// Sorted by name.
    pub queues: Vec<QueueStats>,
    /// Queues are missing, because the node is of a release without paging.
    pub is_truncated: bool,
    /// Counts may be too low, because a partition leader did not respond.
    pub has_partial_counts: bool,
}

impl Listing {
    /// Lists the queues whose names start with `prefix`.
    pub async fn read(tenant: &mut TenantQueues, prefix: &str) -> anyhow::Result<Self> {
        Self::read_with(prefix, async |request| tenant.list(request).await).await
    }

    /// The same, with a function that requests a page.
    pub async fn read_with(
        prefix: &str,
        mut list: impl AsyncFnMut(&ListQueueNumbers) -> anyhow::Result<QueuePage>,
    ) -> anyhow::Result<Self> {
        let mut request = ListQueueNumbers {
            queue_name_prefix: prefix.to_owned(),
            ..ListQueueNumbers::default()
        };
        let (mut listing, mut tokens) = (Self::default(), BTreeSet::new());
        loop {
            let page = list(&request).await?;
            listing.queues.extend(page.queues);
            listing.has_partial_counts |= !page.complete;
            listing.is_truncated = page.truncated;
            let Some(token) = page.next_token else {
                break;
            };
            ensure!(
                tokens.insert(token.clone()),
                "the server returned the same page of queues twice"
            );
            request.next_token = Some(token);
        }
        listing
            .queues
            .sort_by(|one, other| one.name.cmp(&other.name));
        Ok(listing)
    }

    /// Warns on standard error if queues or counts are missing.
    pub fn warn_if_incomplete(&self) {
        if self.has_partial_counts {
            note("warning: a partition leader is unavailable, so message counts may be too low");
        }
        if self.is_truncated {
            let count = self.queues.len();
            note(&format!(
                "warning: only the first {count} queues are included; upgrade the node to list all"
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(crate = "seeded")]
    async fn a_node_without_paging_gives_a_truncated_listing() {
        let page = QueuePage {
            truncated: true,
            ..QueuePage::default()
        };
        let listing = Listing::read_with("", async |request| {
            assert_eq!(request.next_token, None, "it rejects unknown fields");
            Ok(page.clone())
        });
        assert!(listing.await.unwrap().is_truncated);
    }

    #[tokio::test(crate = "seeded")]
    async fn a_repeated_token_is_an_error() {
        let page = QueuePage {
            next_token: Some("a".to_owned()),
            ..QueuePage::default()
        };
        let listing = Listing::read_with("", async |_| Ok(page.clone())).await;
        assert!(listing.unwrap_err().to_string().contains("twice"));
    }
}
