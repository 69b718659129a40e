//! MergeGrant: adds what a backup or a copy of the catalogue knows of a grant.

use hikyaku_queue::Feature;

use super::error::RestoreError;
use crate::coded::{fields, variants};
use crate::command::event::change_rule::ChangeRule;
use crate::command::identity::change::IdentityChange;
use crate::command::queue::replace_policy::ReplacePolicy;
use crate::command::queue::tag_queue::TagQueue;
use crate::command::queue::untag_queue::UntagQueue;
use crate::command::tenant::change_access_key::ChangeAccessKey;
use crate::command::tenant::restrict_access_key::RestrictAccessKey;
use crate::command::tenant::set_tenant_state::SetTenantState;
use crate::command::tenant::tokens::DeleteToken;
use crate::command::topic::change_subscription::ChangeSubscription;
use crate::record::grant::{GrantRecord, GrantVersion, Standing};
use crate::state::ClusterState;

/// Stores a record, and repeats the changes that it stands for. It does nothing if the cluster has seen them, so it
/// never undoes a later change, and any number of processes may propose it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MergeGrant {
    /// The record.
    pub record: GrantRecord,
    /// What brings the grant in line with it.
    pub changes: Vec<GrantChange>,
    /// The version of the grant that those were planned for. With another one the command is rejected.
    pub planned_for: Option<GrantVersion>,
}

/// A command that changes a grant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GrantChange {
    /// Of a tenant.
    Tenant(SetTenantState),
    /// Of the state of an access key.
    KeyState(ChangeAccessKey),
    /// Of its policy or expiry.
    Restrictions(RestrictAccessKey),
    /// Of a token.
    Token(DeleteToken),
    /// Of an issuer or role.
    Identity(IdentityChange),
    /// Of the policy of a queue or topic.
    Policy(ReplacePolicy),
    /// Of a subscription.
    Subscription(ChangeSubscription),
    /// Of a rule or its targets.
    Rule(ChangeRule),
    /// Adds tags. Only the records of [`Feature::TagRecords`] lead to this change, so the cluster has been
    /// finalized. The level is not checked, because a rollback may have lowered it.
    Tag(TagQueue),
    /// Removes tags, likewise.
    Untag(UntagQueue),
}

impl MergeGrant {
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<(), RestoreError> {
        let Self {
            mut record,
            changes,
            planned_for,
        } = self;
        let known = state.records.grants.get(&record.key).cloned();
        let is_held = record.standing == Standing::Held;
        let is_irrelevant = match &known {
            Some(known) if known.version.covers(&record.version) => true,
            _ if !changes.is_empty() => false,
            // The grant was removed or has returned meanwhile.
            Some(known) => (known.standing == Standing::Held) != is_held,
            None => {
                !is_held
                    && state.records.forgotten_until_ms(record.key.owner)
                        > record.version.changed_at_ms()
            }
        };
        if is_irrelevant {
            return Ok(());
        }
        let current = known
            .as_ref()
            .map(|known| known.version.clone())
            .unwrap_or_default();
        if planned_for.is_some_and(|planned_for| planned_for != current) {
            return Err(RestoreError::ChangeRejected);
        }
        let rejected = changes
            .into_iter()
            .map(|change| change.apply(state))
            .filter(|is_applied| !is_applied)
            .count();
        if !state.formats.supports(Feature::GrantRecords) {
            return Err(RestoreError::NotFinalized);
        }
        if rejected > 0 {
            return Err(RestoreError::ChangeRejected);
        }
        // The repetition is no new change. Its version would hide later ones that another process still knows.
        state.record_grant_changes();
        if let Some(known) = known {
            if known.standing == Standing::Revoked && !record.version.covers(&known.version) {
                record.standing = Standing::Revoked;
            }
            record.version = record.version.merged(&known.version);
        }
        state.put_grant_record(record);
        Ok(())
    }
}

impl GrantChange {
    /// Returns whether it was accepted.
    fn apply(self, state: &mut ClusterState) -> bool {
        match self {
            Self::Tenant(command) => command.apply(state).is_ok(),
            Self::KeyState(command) => command.apply(state).is_ok(),
            Self::Restrictions(command) => command.apply(state).is_ok(),
            Self::Token(command) => command.apply(state).is_ok(),
            // The policies that the deletion changed have their own records. A new change would hide their lost ones.
            Self::Identity(IdentityChange::DeleteRole { key }) => {
                state.remove_iam_role(key).is_some()
            }
            Self::Identity(command) => command.apply(state).is_ok(),
            Self::Policy(command) => command.apply(state).is_ok(),
            Self::Subscription(command) => command.apply(state).is_ok(),
            Self::Tag(command) => command.apply(state).is_ok(),
            Self::Untag(command) => command.apply(state).is_ok(),
            Self::Rule(command) => command.apply(state).is_ok(),
        }
    }
}

fields! { MergeGrant { record, changes, planned_for } }

variants!(GrantChange, "change of a grant", {
    1 => Tenant(command),
    2 => KeyState(command),
    3 => Restrictions(command),
    4 => Token(command),
    5 => Identity(command),
    6 => Policy(command),
    7 => Subscription(command),
    8 => Rule(command),
    9 => Tag(command),
    10 => Untag(command),
});
