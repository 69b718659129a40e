//! Fetches of issuers' keys, from any node or router.

use std::sync::Arc;

use hikyaku_metadata::IssuerRecord;

use crate::issuers::requests::{IssuerStatus, IssuerUnavailable};
use crate::node::Node;

impl Node {
    /// Has the keys fetched for a token with an unknown key id, unless that happened in the last 30 s. Waits up to 3 s
    /// until the local catalogue has them.
    pub async fn refresh_issuer_keys(
        &self,
        issuer: &IssuerRecord,
    ) -> Result<(), IssuerUnavailable> {
        self.issuers().refresh(issuer).await
    }

    /// Records whether the issuer has the key of a token, for the condition `issuer_keys_unknown`.
    pub fn record_token_key(&self, issuer: &Arc<IssuerRecord>, is_known: bool) {
        self.issuers().unknown_keys.record(issuer, is_known);
    }

    /// The result of the last fetch. Waits up to 3 s for the first one. `None` for static keys, or without a metadata leader.
    pub async fn issuer_status(&self, issuer: &IssuerRecord) -> Option<IssuerStatus> {
        self.issuers().status(issuer).await
    }

    /// The issuer URL of the Kubernetes cluster in which the metadata leader runs, or a message for the operator.
    pub async fn kubernetes_issuer_url(&self) -> Result<String, String> {
        self.issuers().kubernetes_issuer_url().await
    }

    /// The fetches of this node as metadata leader, by result.
    pub fn issuer_key_fetches(&self) -> [(&'static str, u64); 2] {
        self.issuers().fetcher.counts()
    }
}
