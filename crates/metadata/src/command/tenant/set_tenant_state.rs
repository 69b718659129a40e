//! SetTenantState: suspends a tenant, resumes it, or deletes it for ever.

use crate::coded::{fields, variants};
use crate::record::tenant::TenantState;
use crate::record::tenant_id::TenantId;
use crate::state::ClusterState;

/// Sets the state of a tenant. Deleting it drops its access keys, data keys, tokens, issuers and roles at once. While it has
/// queues, which housekeeping drops, it is *deleting*, and the reply says so.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SetTenantState {
    /// The tenant.
    pub tenant: TenantId,
    /// The new state; `Deleting` and `Deleted` have the same effect.
    pub state: TenantState,
}

/// Why the state was not changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SetTenantStateError {
    /// The cluster has no such tenant, or only in the configuration of nodes.
    #[error("tenant {0} does not exist")]
    NoSuchTenant(TenantId),
    /// A deleted tenant cannot be restored.
    #[error("tenant {0} is deleted")]
    Deleted(TenantId),
    /// The default tenant cannot be suspended or deleted: clusters without tenants use it.
    #[error("the default tenant cannot be suspended or deleted")]
    DefaultStays,
}

impl SetTenantState {
    pub(crate) fn apply(
        self,
        state: &mut ClusterState,
    ) -> Result<TenantState, SetTenantStateError> {
        if self.tenant == TenantId::DEFAULT {
            return match self.state {
                TenantState::Active => Ok(TenantState::Active),
                _ => Err(SetTenantStateError::DefaultStays),
            };
        }
        let known = state.tenant(self.tenant);
        let known = known.ok_or(SetTenantStateError::NoSuchTenant(self.tenant))?;
        match (known.state.is_gone(), self.state.is_gone()) {
            (true, true) => return Ok(known.state),
            (true, false) => return Err(SetTenantStateError::Deleted(self.tenant)),
            (false, _) if known.state == self.state => return Ok(known.state),
            (false, _) => {}
        }
        let mut record = known.clone();
        record.state = self.state;
        if self.state.is_gone() {
            record.keys.clear();
            record.ring.drop_keys();
            state.remove_tokens_of(self.tenant);
            state.remove_identities_of(self.tenant);
            record.state = match state.names.contains_key(&self.tenant)
                || state
                    .subscription_index
                    .of_tenant(self.tenant)
                    .subscriptions
                    > 0
            {
                true => TenantState::Deleting,
                false => TenantState::Deleted,
            };
        }
        let tenant_state = record.state;
        state.put_tenant(record);
        Ok(tenant_state)
    }
}

fields! { SetTenantState { tenant, state } }

variants!(SetTenantStateError, "error of setting a tenant's state", {
    1 => NoSuchTenant(tenant),
    2 => Deleted(tenant),
    3 => DefaultStays,
});
