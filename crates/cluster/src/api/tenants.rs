//! Tenants, plans, access keys and tokens, for operators and the gateway.

use hikyaku_metadata::{
    ChangeAccessKey, ChangeAccessKeyError, CreateAccessKey, CreateAccessKeyError,
    CreateRestrictedKey, CreateTenant, CreateTenantError, CreateToken, DEFAULT_TENANT_NAME,
    DeleteToken, Feature, ProvisionTenant, RestrictAccessKey, RestrictAccessKeyError, SetPlan,
    SetPlanError, SetTenantState, SetTenantStateError, TenantId, TenantState, TokenError,
    TypedCommand, UpdateTenant, UpdateTenantError,
};

use crate::api::queues::ControlError;
use crate::metadata::catalogue_check::TRUSTED_FOR;
use crate::metadata::control_plane::ControlUnavailable;
use crate::node::Node;

impl Node {
    /// Whether the catalogue is recent enough to accept an access key, and to address a copy to the queue that has a name.
    /// Otherwise the key may have been revoked, or the queue deleted and created again.
    pub fn has_recent_catalogue(&self) -> bool {
        let heard = self.control().heard();
        heard.is_some_and(|age| age <= TRUSTED_FOR)
            && self.catalogue().is_confirmed_within(TRUSTED_FOR)
    }

    /// Waits until this node's catalogue has every change that was acknowledged before.
    pub async fn read_barrier(&self) -> Result<(), ControlUnavailable> {
        self.control().barrier().await
    }

    /// The tenant of this name. Sees every change that was acknowledged before.
    pub async fn find_tenant(&self, name: &str) -> Result<Option<TenantId>, ControlUnavailable> {
        if name != DEFAULT_TENANT_NAME {
            self.read_barrier().await?;
        }
        Ok(self.catalogue().tenant_named(name))
    }

    /// Runs a command of a feature, or fails with `too_early` while some member could not decode it.
    pub(super) async fn execute_with<T, E: std::error::Error>(
        &self,
        feature: Feature,
        too_early: E,
        command: impl TypedCommand<Reply = Result<T, E>>,
    ) -> Result<T, ControlError<E>> {
        if !self.confirm_level(feature.level()).await? {
            return Err(ControlError::Refused(too_early));
        }
        self.execute(command).await
    }

    /// Creates a tenant with its settings. Returns whether it existed before. Without settings, it works at any format level.
    pub async fn provision_tenant(
        &self,
        provision: ProvisionTenant,
    ) -> Result<bool, ControlError<UpdateTenantError>> {
        if !provision.patch.is_empty() {
            return self
                .execute_with(
                    Feature::TenantLimits,
                    UpdateTenantError::NotFinalized,
                    provision,
                )
                .await;
        }
        let created = self.control().execute(provision.create).await?;
        created.map_err(|error| ControlError::Refused(UpdateTenantError::Create(error)))
    }

    /// Changes the plan, limits or labels of a tenant.
    pub async fn update_tenant(
        &self,
        update: UpdateTenant,
    ) -> Result<(), ControlError<UpdateTenantError>> {
        self.execute_with(
            Feature::TenantLimits,
            UpdateTenantError::NotFinalized,
            update,
        )
        .await
    }

    /// Creates, replaces or deletes a plan. Returns whether it existed before.
    pub async fn set_plan(&self, set: SetPlan) -> Result<bool, ControlError<SetPlanError>> {
        self.execute_with(Feature::TenantLimits, SetPlanError::NotFinalized, set)
            .await
    }

    /// Adds an access key. Without restrictions, it works at any format level.
    pub async fn create_restricted_key(
        &self,
        create: CreateRestrictedKey,
    ) -> Result<(), ControlError<CreateAccessKeyError>> {
        if create.restrictions.is_empty() {
            return self.create_access_key(create.create).await;
        }
        self.execute_with(
            Feature::RestrictedKeys,
            CreateAccessKeyError::NotFinalized,
            create,
        )
        .await
    }

    /// Changes the policy or the expiry of an access key.
    pub async fn restrict_access_key(
        &self,
        restrict: RestrictAccessKey,
    ) -> Result<(), ControlError<RestrictAccessKeyError>> {
        self.execute_with(
            Feature::RestrictedKeys,
            RestrictAccessKeyError::NotFinalized,
            restrict,
        )
        .await
    }

    /// Creates a token for the admin port.
    pub async fn create_token(&self, create: CreateToken) -> Result<(), ControlError<TokenError>> {
        self.execute_with(Feature::AdminTokens, TokenError::NotFinalized, create)
            .await
    }

    /// Deletes a token.
    pub async fn delete_token(&self, delete: DeleteToken) -> Result<(), ControlError<TokenError>> {
        self.execute_with(Feature::AdminTokens, TokenError::NoSuchToken, delete)
            .await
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
