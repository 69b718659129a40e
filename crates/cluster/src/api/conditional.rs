//! Changes of tenants, keys, plans and tokens, with or without conditions.

use hikyaku_metadata::{Change, ChangeError, Conditional, Feature};

use crate::api::queues::ControlError;
use crate::metadata::control_plane::ControlUnavailable;
use crate::node::Node;

impl Node {
    /// Makes changes if their conditions hold. Returns whether a tenant or plan that they would create existed before.
    ///
    /// Until the cluster is finalized, each change is a command of its own, and conditions are rejected. Only creations
    /// may have an idempotency key then, because the name or id of a repeated one is taken.
    pub async fn change(&self, request: Conditional) -> Result<bool, ControlError<ChangeError>> {
        let is_keyed = request.idempotency_key.is_some();
        let needs_feature = !request.preconditions.is_empty()
            || request.changes.iter().any(|change| match change {
                Change::ProvisionTenant(_)
                | Change::CreateRestrictedKey(_)
                | Change::CreateToken(_) => false,
                Change::UpdatePlan(_) => true,
                _ => is_keyed,
            });
        if needs_feature || is_keyed {
            self.refresh_level().await?;
        }
        if self.supports_conditions() {
            return self.execute(request).await;
        }
        if needs_feature {
            return Err(ControlError::Refused(ChangeError::NotFinalized));
        }
        let mut existed = false;
        for change in request.changes {
            existed |= self.change_separately(change).await?;
        }
        Ok(existed)
    }

    fn supports_conditions(&self) -> bool {
        self.catalogue()
            .formats()
            .supports(Feature::ConditionalChanges)
    }

    /// Waits for a new cluster to raise its level, but not for an upgraded one to be finalized.
    async fn refresh_level(&self) -> Result<(), ControlUnavailable> {
        if self.supports_conditions() {
            return Ok(());
        }
        self.wait_for_level(Feature::TenantLimits.level()).await;
        self.read_barrier().await
    }

    async fn change_separately(&self, change: Change) -> Result<bool, ControlError<ChangeError>> {
        match change {
            Change::ProvisionTenant(command) => return widen(self.provision_tenant(command).await),
            Change::SetPlan(command) => return widen(self.set_plan(command).await),
            Change::UpdatePlan(_) => return Err(ControlError::Refused(ChangeError::NotFinalized)),
            Change::UpdateTenant(command) => widen(self.update_tenant(command).await)?,
            Change::SetTenantState(command) => {
                widen(self.set_tenant_state(command).await).map(drop)?
            }
            Change::CreateRestrictedKey(command) => {
                widen(self.create_restricted_key(command).await)?
            }
            Change::RestrictAccessKey(command) => widen(self.restrict_access_key(command).await)?,
            Change::ChangeAccessKey(command) => widen(self.change_access_key(command).await)?,
            Change::CreateToken(command) => widen(self.create_token(command).await)?,
            Change::DeleteToken(command) => widen(self.delete_token(command).await)?,
            // `Node::next_data_key` has checked the level.
            Change::AddDataKey(command) => widen(self.execute(command).await)?,
        }
        Ok(false)
    }
}

fn widen<T, E: std::error::Error + Into<ChangeError>>(
    result: Result<T, ControlError<E>>,
) -> Result<T, ControlError<ChangeError>> {
    result.map_err(|error| match error {
        ControlError::Refused(error) => ControlError::Refused(error.into()),
        ControlError::Unavailable(error) => ControlError::Unavailable(error),
    })
}
