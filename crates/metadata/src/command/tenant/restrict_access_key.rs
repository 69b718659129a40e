//! RestrictAccessKey and RecordKeyUse: change the level 6 fields of an access key.

use crate::coded::{fields, variants};
use crate::record::tenant_settings::{KEY_POLICY_BYTES_MAX, KEY_USE_PRECISION_MS};
use crate::state::ClusterState;
use hikyaku_queue::Feature;
use std::sync::Arc;

/// The most keys in one [`RecordKeyUse`], so that applying it stays short. Further ones are ignored.
pub const KEY_USES_PER_COMMAND_MAX: usize = 256;

/// Changes the policy or the expiry of a key. An inner `None` removes the restriction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestrictAccessKey {
    /// The id.
    pub key: String,
    /// The new policy, if it changes.
    pub policy: Option<Option<Arc<str>>>,
    /// The new expiry, if it changes.
    pub expires_at_ms: Option<Option<u64>>,
}

/// Why the key was not changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RestrictAccessKeyError {
    /// The cluster's format level is too low.
    #[error("policies and expiry of access keys require `hikyaku cluster finalize`")]
    NotFinalized,
    /// It does not exist, or is only in the configuration of nodes.
    #[error("the access key does not exist")]
    NoSuchKey,
    /// The policy is too long.
    #[error("the policy of an access key must not exceed {KEY_POLICY_BYTES_MAX} bytes")]
    PolicyTooLong,
}

/// Records that requests were just signed with these keys. Unknown keys, and keys with a recent use, are skipped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordKeyUse {
    /// Their ids.
    pub keys: Vec<String>,
}

impl RestrictAccessKey {
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<(), RestrictAccessKeyError> {
        if !state.formats.supports(Feature::RestrictedKeys) {
            return Err(RestrictAccessKeyError::NotFinalized);
        }
        let owner = state.owner_of_key(&self.key);
        let mut record = owner.ok_or(RestrictAccessKeyError::NoSuchKey)?.clone();
        let key = record.keys.get_mut(&self.key);
        let restrictions = &mut key.expect("an owner has its keys").restrictions;
        let before = restrictions.clone();
        if let Some(policy) = self.policy {
            restrictions.policy = policy;
        }
        if let Some(expires_at_ms) = self.expires_at_ms {
            restrictions.expires_at_ms = expires_at_ms;
        }
        if !restrictions.fits() {
            return Err(RestrictAccessKeyError::PolicyTooLong);
        }
        if *restrictions != before {
            state.put_tenant(record);
        }
        Ok(())
    }
}

impl RecordKeyUse {
    /// Whether a use at `now_ms` is recorded for a key whose last recorded use is `last_ms`.
    pub fn is_due(last_ms: Option<u64>, now_ms: u64) -> bool {
        last_ms.is_none_or(|at_ms| now_ms.saturating_sub(at_ms) >= KEY_USE_PRECISION_MS)
    }

    pub(crate) fn apply(self, state: &mut ClusterState) {
        if !state.formats.supports(Feature::RestrictedKeys) {
            return;
        }
        let now_ms = state.time_of_day();
        for id in self.keys.iter().take(KEY_USES_PER_COMMAND_MAX) {
            let owner = state.owner_of_key(id);
            let due = owner.filter(|it| Self::is_due(it.keys[id].last_used_at_ms, now_ms));
            if let Some(mut record) = due.cloned() {
                let key = record.keys.get_mut(id).expect("an owner has its keys");
                key.last_used_at_ms = Some(now_ms);
                state.put_tenant(record);
            }
        }
    }
}

fields! { RestrictAccessKey { key, policy, expires_at_ms } }
fields! { RecordKeyUse { keys } }

variants!(RestrictAccessKeyError, "error of restricting an access key", {
    1 => NotFinalized,
    2 => NoSuchKey,
    3 => PolicyTooLong,
});
