//! Tenants.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::encryption::Erasure;
use super::limits::{Limits, LimitsPatch};
use super::page::list_request;
use super::patch::present;

/// A tenant: an account with its own queues and access keys.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Tenant {
    /// Its twelve-digit id, which is never reused.
    pub id: String,
    /// Its name, which is unique among the tenants that are not deleted.
    pub name: String,
    /// Its state.
    pub state: TenantState,
    /// When it was created; null for a default tenant that was never changed.
    #[schema(format = DateTime)]
    pub created_at: Option<String>,
    /// The caller's own identifiers and notes.
    pub labels: BTreeMap<String, String>,
    /// The plan that is assigned to it. Without one, the plan named `default` applies if it exists.
    pub plan: Option<String>,
    /// Its own limits, which override the plan's.
    pub limits: Limits,
    /// The limits in effect.
    pub effective_limits: Limits,
    /// The number of its queues.
    pub queues: u64,
    /// The number of its access keys.
    pub keys: u64,
    /// Only for a deleted tenant: the state of its erasure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub erasure: Option<Erasure>,
}

/// The state of a tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum TenantState {
    /// Its requests are served.
    Active,
    /// Its requests are rejected; its queues and keys stay.
    Suspended,
    /// Its keys are deleted, and its queues are being deleted.
    Deleting,
    /// Only its id, name, plan and labels remain.
    Deleted,
}

/// Creates a tenant. Repeating the request returns the same tenant; if that has other values than the given ones, the
/// request is a conflict.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateTenant {
    /// Its name.
    #[schema(pattern = "^[a-z][a-z0-9-]{0,62}$", example = "acme")]
    pub name: String,
    /// Its twelve-digit id. Default: a generated one.
    #[schema(pattern = "^[0-9]{12}$")]
    pub id: Option<String>,
    /// The name of an existing plan.
    pub plan: Option<String>,
    /// Its own limits.
    #[serde(default)]
    pub limits: Limits,
    /// The caller's own identifiers and notes.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
}

/// The tenant of a creation request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct CreatedTenant {
    /// The tenant.
    #[serde(flatten)]
    pub tenant: Tenant,
    /// Whether it existed before the request.
    pub existed: bool,
}

list_request! {
    /// Lists tenants by id. A tenant that exists only in a node's configuration is listed once it has a data key.
    ListTenants {
        /// Only tenants with this label, as `KEY=VALUE`.
        label: Option<String>,
        /// Only tenants that have this plan assigned.
        plan: Option<String>,
        /// Only tenants in this state. Default: all that are not deleted.
        #[param(inline)]
        state: Option<TenantState>,
    }
}

/// A JSON merge patch of a tenant: an absent field stays, and null unsets.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TenantChanges {
    /// `active` or `suspended`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<TenantState>,
    /// The name of an existing plan.
    #[serde(
        default,
        deserialize_with = "present",
        skip_serializing_if = "Option::is_none"
    )]
    pub plan: Option<Option<String>>,
    /// Its own limits.
    #[serde(default)]
    pub limits: LimitsPatch,
    /// The labels to set or remove.
    #[serde(default)]
    pub labels: BTreeMap<String, Option<String>>,
}

/// A tenant's limits with its current use of them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct TenantLimits {
    /// The tenant's id.
    pub tenant: String,
    /// The plan that is assigned to it.
    pub plan: Option<String>,
    /// Its own limits, which override the plan's.
    pub limits: Limits,
    /// The limits in effect.
    pub effective_limits: Limits,
    /// Its current use.
    pub usage: LimitUsage,
    /// Where its stored bytes are: the 1,000 largest holders, largest first.
    #[serde(default)]
    pub storage: Vec<StorageUsage>,
}

/// The stored bytes that a tenant is charged for one queue, topic, HTTP subscription, event bus or schedule group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StorageUsage {
    /// `queue`, `topic`, `webhook`, `bus` or `schedule_group`.
    pub kind: String,
    /// Its name. For a webhook, `TOPIC:ID`, with the start of its subscription's id.
    pub name: String,
    /// Messages in the queue or in the webhook's buffer, or the group's schedules.
    pub message_bytes: u64,
    /// The queue's history, or the topic's archive.
    pub history_bytes: u64,
    /// Copies of publishes, events, ticks and replays that wait for the queue or the webhook.
    pub backlog_bytes: u64,
    /// Always 0 since 0.15.0, which counts these in `backlog_bytes`.
    pub inherited_bytes: u64,
}

/// A tenant's current use across the cluster. A value is null while it is unknown.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct LimitUsage {
    /// The request rate over the last few seconds, in the busiest class: sends, receives, deletes or other actions.
    pub requests_per_second: Option<f64>,
    /// The rate of sent bytes over the last few seconds.
    pub bytes_per_second: Option<f64>,
    /// The bytes of all stored messages, or 128 bytes for each message beyond 100,000 if that is more.
    pub stored_bytes: Option<u64>,
    /// The number of queues, topics and HTTP subscriptions, which share one limit.
    pub queues: u64,
    /// The number of open client connections.
    pub connections: Option<u64>,
    /// The number of event buses besides `default`.
    pub event_buses: Option<u64>,
    /// The number of rules on all event buses.
    pub rules: Option<u64>,
    /// The number of schedule groups besides `default`.
    pub schedule_groups: Option<u64>,
    /// The number of schedules.
    pub schedules: Option<u64>,
}
