//! Changes of tenants, keys, plans, tokens, issuers and roles, with or without conditions.

use hikyaku_metadata::{Change, ChangeError, Conditional, Feature, Resource};

use crate::api::queues::ControlError;
use crate::metadata::control_plane::ControlUnavailable;
use crate::node::Node;

impl Node {
    /// Makes changes if their conditions hold. Returns whether a tenant or plan that they would create existed before.
    ///
    /// Until the cluster is finalized, each change is a command of its own, and the idempotency key is not stored. Whether
    /// the resource exists is then checked beforehand, and a condition on its version is rejected.
    pub async fn change(&self, request: Conditional) -> Result<bool, ControlError<ChangeError>> {
        self.check_limits(&request.changes).await?;
        for change in &request.changes {
            if let Change::Identity(change) = change {
                widen(change.check().map_err(ControlError::Refused))?;
            }
        }
        let gates = request.changes.iter().filter_map(Change::gate);
        let gates = gates.chain(request.resource.as_ref().and_then(Resource::gate));
        if let Some((feature, too_early)) = gates.max_by_key(|(feature, _)| feature.level()) {
            return self.execute_with(feature, too_early, request).await;
        }
        let conditions = &request.preconditions;
        let needs_feature = conditions
            .iter()
            .any(|condition| condition.versions.is_some())
            || matches!(request.changes[..], [Change::UpdatePlan(_)]);
        if needs_feature || !conditions.is_empty() || request.idempotency_key.is_some() {
            self.refresh_level().await?;
        }
        if self.supports_conditions() {
            return self.execute(request).await;
        }
        if needs_feature {
            return Err(ControlError::Refused(ChangeError::NotFinalized));
        }
        let exists = request
            .resource
            .is_some_and(|resource| self.has_resource(&resource));
        if conditions
            .iter()
            .any(|condition| condition.must_match != exists)
        {
            return Err(ControlError::Refused(ChangeError::PreconditionFailed));
        }
        let mut existed = false;
        for change in request.changes {
            existed |= self.change_separately(change).await?;
        }
        Ok(existed)
    }

    /// Keeps a limit out of the log while some member could not decode it. The first limits have the gates of their commands.
    async fn check_limits(&self, changes: &[Change]) -> Result<(), ControlError<ChangeError>> {
        let newest = changes
            .iter()
            .flat_map(Change::limits)
            .max_by_key(|limit| limit.level());
        if let Some(limit) = newest
            && limit.level() > Feature::TenantLimits.level()
            && !self.confirm_level(limit.level()).await?
        {
            return Err(ControlError::Refused(ChangeError::LimitNotFinalized(limit)));
        }
        Ok(())
    }

    fn has_resource(&self, resource: &Resource) -> bool {
        let catalogue = self.catalogue();
        match resource {
            Resource::Tenant(tenant) => catalogue.tenant_or_default(*tenant).is_some(),
            Resource::AccessKey(id) => catalogue.owner_of_key(id).is_some(),
            Resource::Plan(name) => catalogue.plan(name).is_some(),
            Resource::Token(name) => catalogue.token(name).is_some(),
            // The other kinds have a gate, so their conditions do not get here.
            _ => false,
        }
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
            _ => return Err(ControlError::Refused(ChangeError::NotFinalized)),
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
