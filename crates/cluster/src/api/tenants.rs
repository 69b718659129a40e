//! Tenants and access keys, for operators and the gateway.

use std::sync::Arc;

use hikyaku_metadata::{
    ChangeAccessKey, ChangeAccessKeyError, CreateAccessKey, CreateAccessKeyError, CreateTenant,
    CreateTenantError, SetTenantState, SetTenantStateError, TenantRecord, TenantState,
};

use crate::api::queues::ControlError;
use crate::metadata::catalogue_check::TRUSTED_FOR;
use crate::metadata::control_plane::ControlUnavailable;
use crate::node::Node;

impl Node {
    /// Whether this node's access keys are recent enough to be accepted.
    pub fn knows_access_keys(&self) -> bool {
        let heard = self.control().heard();
        heard.is_some_and(|age| age <= TRUSTED_FOR)
            && self.catalogue().is_confirmed_within(TRUSTED_FOR)
    }

    /// Every tenant that has a record, with the number of its queues. Sees every change answered before.
    pub async fn read_tenants(
        &self,
    ) -> Result<Vec<(Arc<TenantRecord>, usize)>, ControlUnavailable> {
        self.control().barrier().await?;
        Ok(self.catalogue().tenants())
    }

    /// Creates a tenant. Returns whether it existed before.
    pub async fn create_tenant(
        &self,
        create: CreateTenant,
    ) -> Result<bool, ControlError<CreateTenantError>> {
        self.execute(create).await
    }

    /// Sets a tenant's state, and returns the new one.
    pub async fn set_tenant_state(
        &self,
        set: SetTenantState,
    ) -> Result<TenantState, ControlError<SetTenantStateError>> {
        self.execute(set).await
    }

    /// Adds an access key.
    pub async fn create_access_key(
        &self,
        create: CreateAccessKey,
    ) -> Result<(), ControlError<CreateAccessKeyError>> {
        self.execute(create).await
    }

    /// Enables, disables or deletes an access key.
    pub async fn change_access_key(
        &self,
        change: ChangeAccessKey,
    ) -> Result<(), ControlError<ChangeAccessKeyError>> {
        self.execute(change).await
    }
}
