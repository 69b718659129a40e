//! The requests and responses of the HTTP admin API.
//!
//! The admin port serves them as routes under `/v1`, and to the CLI through the `Call` RPC. A request type has the
//! parameters of the path together with those of the query or the body. Times are RFC 3339 strings in UTC.

mod audit;
mod cluster;
mod encryption;
mod iam_roles;
mod issuers;
mod keys;
mod limits;
mod lists;
mod page;
mod patch;
mod plans;
mod requests;
mod schedules;
mod tenants;
pub mod time;
mod tokens;
mod usage;
mod usage_csv;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::declaration::Declaration;

pub use audit::{AuditActor, AuditRecord, ListAudit};
pub use cluster::{Cluster, ClusterNode};
pub use encryption::{
    DataKey, EnableEncryption, Encryption, Erasure, Reseal, Resealed, Rotation, WrappingKey,
};
pub use hikyaku_metadata::tenant_limits;
pub use iam_roles::{
    CheckIamRole, IamRole, IamRoleChanges, IamRoleDefinition, ListIamRoles, PutIamRole,
    RevokeIamRole, TokenCheck, WebIdentityToken, full_access_policy,
};
pub use issuers::{Issuer, IssuerChanges, IssuerDefinition, KeySource, ListIssuers, PutIssuer};
pub use keys::{AccessKey, CreatedKey, KeyChanges, KeyState, ListKeys, NewKey, SHORTCUTS};
pub use limits::{Limits, LimitsPatch, UNLIMITED};
pub use lists::{
    AdvisedQueue, Bus, ListAllAdvice, ListAllBuses, ListAllTopics, ListQueues, Queue, QueueAdvice,
    Topic,
};
pub use page::{PAGE_SIZE_DEFAULT, PAGE_SIZE_MAX, Page, Paged, Paging};
pub use plans::{ListPlans, Plan, PlanChanges, PlanDefinition, UpdatedPlan};
pub use requests::*;
pub use schedules::{ListAllSchedules, Schedule};
pub use tenants::{
    CreateTenant, CreatedTenant, LimitUsage, ListTenants, StorageUsage, Tenant, TenantChanges,
    TenantLimits, TenantState,
};
pub use tokens::{CreateToken, CreatedToken, Identity, ListTokens, Token};
pub use usage::{Granularity, ListUsage, PlanPeriod, UsageRecord};
pub use usage_csv::usage_csv;

/// The request of an operation.
pub trait ApiOperation: Serialize + DeserializeOwned {
    /// Its name, permission and retry rule.
    const DECLARATION: Declaration<'static>;

    /// Its response.
    type Response: Serialize + DeserializeOwned;
}
