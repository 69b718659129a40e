//! Plans.

use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::limits::{Limits, LimitsPatch};

/// A named set of limits. The plan named `default` applies to every tenant that has none assigned.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Plan {
    /// Its name.
    pub name: String,
    /// Its limits, which apply to each of its tenants separately.
    pub limits: Limits,
}

/// Creates a plan, or replaces all its limits.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PutPlan {
    /// The plan's name.
    pub name: String,
    /// Its content.
    pub plan: PlanDefinition,
}

/// The content of a plan.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PlanDefinition {
    /// Must match the path.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Its limits.
    pub limits: Limits,
}

/// Creates a plan, or changes some of its limits.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UpdatePlan {
    /// The plan's name.
    pub name: String,
    /// The changes.
    pub changes: PlanChanges,
}

/// A JSON merge patch of a plan: an absent limit stays, and null unsets.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PlanChanges {
    /// Must match the path.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Its limits.
    #[serde(default)]
    pub limits: LimitsPatch,
}

/// A plan after a patch.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct UpdatedPlan {
    /// The plan.
    #[serde(flatten)]
    pub plan: Plan,
    /// Whether it existed before the request.
    pub existed: bool,
}

/// Reads a plan.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GetPlan {
    /// The plan's name.
    pub name: String,
}

/// Lists plans by name.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ListPlans {
    /// The page size.
    #[param(minimum = 1, maximum = 1000)]
    pub limit: Option<u32>,
    /// The `next_cursor` of the previous page.
    pub cursor: Option<String>,
}

/// Deletes a plan that is not assigned to any tenant.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DeletePlan {
    /// The plan's name.
    pub name: String,
}
