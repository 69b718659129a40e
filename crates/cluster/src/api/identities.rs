//! Issuers and IAM roles. Their declarations change through [`Node::change`].

use std::sync::Arc;

use hikyaku_metadata::{Change, ChangeError, Conditional, IdentityChange, IssuerRecord};

use crate::api::queues::ControlError;
use crate::node::Node;

impl Node {
    /// An id for an issuer or role.
    pub fn draw_identity_id(&self) -> u128 {
        self.entropy().draw_u128()
    }

    /// Stores fetched keys if they differ. Fails if the issuer's record is no longer `fetched_for`.
    pub async fn set_issuer_keys(
        &self,
        fetched_for: &IssuerRecord,
        keys: Arc<str>,
    ) -> Result<(), ControlError<ChangeError>> {
        if fetched_for.keys.as_ref() == Some(&keys) {
            return Ok(());
        }
        let change = IdentityChange::SetIssuerKeys {
            name: fetched_for.name.clone(),
            id: fetched_for.id,
            revision: fetched_for.revision,
            keys,
        };
        let request = Conditional {
            changes: vec![Change::Identity(change)],
            ..Conditional::default()
        };
        self.change(request).await.map(drop)
    }
}
