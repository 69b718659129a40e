//! `AddPermission`: adds a statement to the queue's policy. No output.

use hikyaku_aws::protocol::members::{Items, Text};
use serde::Deserialize;

use crate::error::SqsError;
use crate::policy::permission::Permission;
use crate::target::{OnQueue, has_queue_url};

/// The members of the request.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct WireAddPermission<'a> {
    #[serde(borrow)]
    queue_url: Option<Text<'a>>,
    #[serde(borrow)]
    label: Option<Text<'a>>,
    #[serde(borrow, default, rename = "AWSAccountIds")]
    accounts: Items<Text<'a>>,
    #[serde(borrow, default)]
    actions: Items<Text<'a>>,
}

has_queue_url!(WireAddPermission);

/// The request.
pub type AddPermission<'a> = OnQueue<'a, WireAddPermission<'a>>;

impl AddPermission<'_> {
    /// The permission to add. The queue's policy decides whether its label is free.
    pub fn check(&self) -> Result<Permission, SqsError> {
        let label = self.members.label.as_deref().unwrap_or_default();
        let accounts = self.members.accounts.0.iter().map(|account| &**account);
        let actions = self.members.actions.0.iter().map(|action| &**action);
        Permission::parse(label, accounts, actions)
    }
}
