//! SetPlan and UpdatePlan: create, change or delete a plan.

use crate::catalogue::table::Removal;
use crate::coded::{fields, variants};
use crate::record::limits::{Limit, Limits};
use crate::record::plan::{PLANS_MAX, PlanRecord};
use crate::record::tenant::{TENANT_NAME_BYTES_MAX, is_name};
use crate::record::tenant_id::TenantId;
use crate::state::ClusterState;
use hikyaku_queue::Feature;
use std::collections::BTreeMap;

/// Sets all limits of a plan, or deletes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetPlan {
    /// The name, in the form of a tenant's name.
    pub name: String,
    /// Its limits; `None` deletes the plan.
    pub limits: Option<Limits>,
}

/// Changes some limits of a plan, which is created if it does not exist.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UpdatePlan {
    /// The name, in the form of a tenant's name.
    pub name: String,
    /// The limits that change; `None` unsets.
    pub limits: BTreeMap<Limit, Option<u64>>,
}

/// Why the plan was not changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SetPlanError {
    /// The cluster's format level is too low.
    #[error("plans require `hikyaku cluster finalize`")]
    NotFinalized,
    /// The name is not valid.
    #[error(
        "a plan name must have 1 to {TENANT_NAME_BYTES_MAX} lower-case letters, digits and hyphens, and begin \
         with a letter"
    )]
    InvalidName,
    /// The value of a limit is out of range.
    #[error("{} must be between {} and {}", .0, .0.range().0, .0.range().1)]
    InvalidLimit(Limit),
    /// The cluster has [`PLANS_MAX`] plans.
    #[error("the cluster has reached its limit of {PLANS_MAX} plans")]
    TooMany,
    /// The plan to delete does not exist.
    #[error("the plan does not exist")]
    NoSuchPlan,
    /// The plan to delete is assigned to this tenant, and perhaps to others.
    #[error("the plan is assigned to tenant {0}; move its tenants to another plan first")]
    InUse(TenantId),
}

impl SetPlan {
    /// Returns whether the plan existed before.
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<bool, SetPlanError> {
        if !state.formats.supports(Feature::TenantLimits) {
            return Err(SetPlanError::NotFinalized);
        }
        let Some(limits) = self.limits else {
            return delete(self.name, state).map(|()| true);
        };
        if limits.required_level() > state.formats {
            return Err(SetPlanError::NotFinalized);
        }
        if !is_name(&self.name) {
            return Err(SetPlanError::InvalidName);
        }
        if let Some(limit) = limits.first_invalid() {
            return Err(SetPlanError::InvalidLimit(limit));
        }
        let before = state.records.plans.get(&self.name).map(|it| it.limits);
        if before.is_none() && state.records.plans.by_key().len() >= PLANS_MAX {
            return Err(SetPlanError::TooMany);
        }
        if before != Some(limits) {
            let revision = state.next_revision();
            state.records.plans.put(PlanRecord {
                name: self.name,
                limits,
                revision,
            });
        }
        Ok(before.is_some())
    }
}

impl UpdatePlan {
    /// Returns whether the plan existed before.
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<bool, SetPlanError> {
        let current = state.records.plans.get(&self.name);
        let mut limits = current.map(|plan| plan.limits).unwrap_or_default();
        for (limit, value) in self.limits {
            limits.set(limit, value);
        }
        let (name, limits) = (self.name, Some(limits));
        SetPlan { name, limits }.apply(state)
    }
}

fn delete(name: String, state: &mut ClusterState) -> Result<(), SetPlanError> {
    let assigned = state
        .tenants()
        .find(|it| !it.state.is_gone() && it.settings.plan.as_ref() == Some(&name));
    if let Some(record) = assigned {
        return Err(SetPlanError::InUse(record.tenant));
    }
    let removed = state.records.plans.remove(&name);
    removed.ok_or(SetPlanError::NoSuchPlan)?;
    let (revision, removal) = (state.next_revision(), Removal::new(name, state.now));
    state.records.plans.removals.insert(revision, removal);
    Ok(())
}

fields! { SetPlan { name, limits } }
fields! { UpdatePlan { name, limits } }

variants!(SetPlanError, "error of setting a plan", {
    1 => NotFinalized,
    2 => InvalidName,
    3 => InvalidLimit(limit),
    4 => TooMany,
    5 => NoSuchPlan,
    6 => InUse(tenant),
});
