//! UpdateTenant and ProvisionTenant: set the plan, limits and labels of a tenant.

use crate::coded::{fields, variants};
use crate::command::tenant::create_tenant::{CreateTenant, CreateTenantError};
use crate::record::limits::Limit;
use crate::record::tenant_id::TenantId;
use crate::record::tenant_settings::{
    LABEL_KEY_BYTES_MAX, LABEL_VALUE_BYTES_MAX, LABELS_MAX, TenantSettings, is_label_key,
    is_label_value,
};
use crate::state::ClusterState;
use hikyaku_queue::Feature;
use std::collections::BTreeMap;

/// Changes of a tenant's settings. What it does not name stays, and `None` unsets.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SettingsPatch {
    /// The new plan, if it changes.
    pub plan: Option<Option<String>>,
    /// The limits that change.
    pub limits: BTreeMap<Limit, Option<u64>>,
    /// The labels that change.
    pub labels: BTreeMap<String, Option<String>>,
}

/// Changes the settings of a tenant. The default tenant gets a record if it has none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UpdateTenant {
    /// The tenant.
    pub tenant: TenantId,
    /// The changes.
    pub patch: SettingsPatch,
}

/// Creates a tenant together with its settings, so that it never exists without its limits. An existing tenant is not
/// changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProvisionTenant {
    /// Its id and name.
    pub create: CreateTenant,
    /// Its settings.
    pub patch: SettingsPatch,
}

/// Why a tenant was not changed or created.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum UpdateTenantError {
    /// The cluster's format level is too low.
    #[error("plans, limits and labels require `hikyaku cluster finalize`")]
    NotFinalized,
    /// The cluster has no such tenant, or only in the configuration of nodes.
    #[error("tenant {0} does not exist")]
    NoSuchTenant(TenantId),
    /// The tenant is deleted.
    #[error("tenant {0} is deleted")]
    Deleted(TenantId),
    /// The plan does not exist.
    #[error("the plan does not exist")]
    NoSuchPlan,
    /// The value of a limit is out of range.
    #[error("{} must be between {} and {}", .0, .0.range().0, .0.range().1)]
    InvalidLimit(Limit),
    /// A label's key or value is not valid.
    #[error(
        "a label's key must have 1 to {LABEL_KEY_BYTES_MAX} letters, digits and `_./-`, and its value at most \
         {LABEL_VALUE_BYTES_MAX} bytes without control characters"
    )]
    InvalidLabel,
    /// The tenant would have more than [`LABELS_MAX`] labels.
    #[error("a tenant can have at most {LABELS_MAX} labels")]
    TooManyLabels,
    /// The tenant could not be created.
    #[error(transparent)]
    Create(CreateTenantError),
}

impl SettingsPatch {
    /// Whether it changes nothing, whatever the settings are.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The settings with these changes, without validation.
    pub fn applied_to(&self, mut settings: TenantSettings) -> TenantSettings {
        if let Some(plan) = &self.plan {
            settings.plan.clone_from(plan);
        }
        for (limit, value) in &self.limits {
            settings.limits.set(*limit, *value);
        }
        for (key, value) in &self.labels {
            match value {
                Some(value) => settings.labels.insert(key.clone(), value.clone()),
                None => settings.labels.remove(key),
            };
        }
        settings
    }

    fn checked(
        &self,
        settings: TenantSettings,
        state: &ClusterState,
    ) -> Result<TenantSettings, UpdateTenantError> {
        if !state.formats.supports(Feature::TenantLimits) {
            return Err(UpdateTenantError::NotFinalized);
        }
        let settings = self.applied_to(settings);
        if settings.limits.required_level() > state.formats {
            return Err(UpdateTenantError::NotFinalized);
        }
        let (plans, labels) = (&state.records.plans, &settings.labels);
        if let Some(limit) = settings.limits.first_invalid() {
            Err(UpdateTenantError::InvalidLimit(limit))
        } else if settings.plan.iter().any(|it| plans.get(it).is_none()) {
            Err(UpdateTenantError::NoSuchPlan)
        } else if labels.len() > LABELS_MAX {
            Err(UpdateTenantError::TooManyLabels)
        } else if labels
            .iter()
            .all(|(key, value)| is_label_key(key) && is_label_value(value))
        {
            Ok(settings)
        } else {
            Err(UpdateTenantError::InvalidLabel)
        }
    }
}

impl UpdateTenant {
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<(), UpdateTenantError> {
        let record = state.tenant_to_change(self.tenant);
        let mut record = record.ok_or(UpdateTenantError::NoSuchTenant(self.tenant))?;
        if record.state.is_gone() {
            return Err(UpdateTenantError::Deleted(self.tenant));
        }
        let settings = self.patch.checked(record.settings.clone(), state)?;
        if settings != record.settings {
            record.settings = settings;
            state.put_tenant(record);
        }
        Ok(())
    }
}

impl ProvisionTenant {
    /// Returns whether the tenant existed before.
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<bool, UpdateTenantError> {
        let settings = self.patch.checked(TenantSettings::default(), state)?;
        let created = self.create.apply_with(settings, state);
        created.map_err(UpdateTenantError::Create)
    }
}

fields! { SettingsPatch { plan, limits, labels } }
fields! { UpdateTenant { tenant, patch } }
fields! { ProvisionTenant { create, patch } }

variants!(UpdateTenantError, "error of changing a tenant", {
    1 => NotFinalized,
    2 => NoSuchTenant(tenant),
    3 => Deleted(tenant),
    4 => NoSuchPlan,
    5 => InvalidLimit(limit),
    6 => InvalidLabel,
    7 => TooManyLabels,
    8 => Create(error),
});
