//! Edits of a stored resource policy, for `AddPermission` and `RemovePermission`. Other statements keep their meaning.

use serde_json::json;

use super::document::ResourcePolicy;
use super::fault::PolicyFault;
use super::limits::PolicyLimits;
use super::wire::{WireDocument, WireStatement, written};
use crate::arn::AccountId;

/// The version that AWS gives a policy that it generates.
const VERSION: &str = "2008-10-17";

/// A resource policy that is being edited.
#[derive(Debug)]
pub struct PolicyEditor(WireDocument);

impl PolicyEditor {
    /// A policy with this `Id` and no statements.
    #[must_use]
    pub fn new(id: String) -> Self {
        Self(WireDocument {
            version: Some(VERSION.to_owned()),
            id: Some(id),
            statement: Vec::new(),
        })
    }

    /// Parses a stored policy. This can fail, because early releases stored policies without validating them.
    pub fn parse(text: &str) -> Result<Self, PolicyFault> {
        let document = serde_json::from_str(text);
        document
            .map(Self)
            .map_err(|error| PolicyFault::Form(error.to_string()))
    }

    /// Whether there are no statements.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.statement.is_empty()
    }

    /// Whether a statement has this `Sid`.
    #[must_use]
    pub fn contains(&self, sid: &str) -> bool {
        self.0
            .statement
            .iter()
            .any(|it| it.sid.as_deref() == Some(sid))
    }

    /// Removes the statements with this `Sid`.
    pub fn remove(&mut self, sid: &str) {
        self.0.statement.retain(|it| it.sid.as_deref() != Some(sid));
    }

    /// Appends a statement that allows these accounts these actions, in the format that AWS writes.
    pub fn allow(
        &mut self,
        sid: &str,
        accounts: &[AccountId],
        actions: &[String],
        resource: String,
    ) {
        let root = |account: &AccountId| format!("arn:aws:iam::{account}:root");
        let principals = accounts.iter().map(root).collect();
        self.0.statement.push(WireStatement {
            sid: Some(sid.to_owned()),
            effect: "Allow".to_owned(),
            principal: Some(json!({ "AWS": written(principals) })),
            not_principal: None,
            action: Some(written(actions.to_vec())),
            not_action: None,
            resource: Some(resource.into()),
            not_resource: None,
            condition: None,
        });
    }

    /// The text of the edited policy, if it is valid and within the limits.
    pub fn finish(self, limits: PolicyLimits) -> Result<String, PolicyFault> {
        let text = self.0.to_text();
        ResourcePolicy::parse_within(&text, limits)?;
        Ok(text)
    }
}
