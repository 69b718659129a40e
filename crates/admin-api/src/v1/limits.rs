//! The limits of tenants and plans.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::patch::present;

/// The value of a limit that does not apply.
pub const UNLIMITED: i64 = -1;

/// Cluster-wide limits. An absent limit is inherited from the plan, or else unlimited; -1 is unlimited regardless of the plan.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Limits {
    /// The sustained request rate, separately for sends, receives, deletes and other actions.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = -1, maximum = 9007199254740991_i64)]
    pub requests_per_second: Option<i64>,
    /// The requests that may be made at once after an idle period. Default: one second of the rate.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = -1, maximum = 9007199254740991_i64)]
    pub request_burst: Option<i64>,
    /// The sustained rate of sent bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = -1, maximum = 9007199254740991_i64)]
    pub bytes_per_second: Option<i64>,
    /// The bytes that may be sent at once after an idle period. Default: one second of the rate.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = -1, maximum = 9007199254740991_i64)]
    pub byte_burst: Option<i64>,
    /// The bytes of all stored messages.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = -1, maximum = 9007199254740991_i64)]
    pub stored_bytes: Option<i64>,
    /// The number of queues.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = -1, maximum = 9007199254740991_i64)]
    pub queues: Option<i64>,
    /// The number of open client connections.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = -1, maximum = 9007199254740991_i64)]
    pub connections: Option<i64>,
    /// The tenant's share of a contended resource, relative to other tenants. Default: 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1, maximum = 1000)]
    pub weight: Option<i64>,
    /// The number of event buses besides `default`. Default: 100.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = -1, maximum = 9007199254740991_i64)]
    pub event_buses: Option<i64>,
    /// The number of rules on all event buses.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = -1, maximum = 9007199254740991_i64)]
    pub rules: Option<i64>,
    /// The number of schedule groups besides `default`. Default: 500.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = -1, maximum = 9007199254740991_i64)]
    pub schedule_groups: Option<i64>,
    /// The number of schedules.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = -1, maximum = 9007199254740991_i64)]
    pub schedules: Option<i64>,
}

/// Changes of limits. An absent limit stays, null unsets it so that a tenant inherits its plan's, and -1 is unlimited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct LimitsPatch {
    /// The sustained request rate.
    #[serde(deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    #[schema(minimum = -1, maximum = 9007199254740991_i64)]
    pub requests_per_second: Option<Option<i64>>,
    /// The requests that may be made at once after an idle period. Default: one second of the rate.
    #[serde(deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    #[schema(minimum = -1, maximum = 9007199254740991_i64)]
    pub request_burst: Option<Option<i64>>,
    /// The sustained rate of sent bytes.
    #[serde(deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    #[schema(minimum = -1, maximum = 9007199254740991_i64)]
    pub bytes_per_second: Option<Option<i64>>,
    /// The bytes that may be sent at once after an idle period. Default: one second of the rate.
    #[serde(deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    #[schema(minimum = -1, maximum = 9007199254740991_i64)]
    pub byte_burst: Option<Option<i64>>,
    /// The bytes of all stored messages.
    #[serde(deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    #[schema(minimum = -1, maximum = 9007199254740991_i64)]
    pub stored_bytes: Option<Option<i64>>,
    /// The number of queues.
    #[serde(deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    #[schema(minimum = -1, maximum = 9007199254740991_i64)]
    pub queues: Option<Option<i64>>,
    /// The number of open client connections.
    #[serde(deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    #[schema(minimum = -1, maximum = 9007199254740991_i64)]
    pub connections: Option<Option<i64>>,
    /// The tenant's share of a contended resource, relative to other tenants. Default: 1.
    #[serde(deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1, maximum = 1000)]
    pub weight: Option<Option<i64>>,
    /// The number of event buses besides `default`. Default: 100.
    #[serde(deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    #[schema(minimum = -1, maximum = 9007199254740991_i64)]
    pub event_buses: Option<Option<i64>>,
    /// The number of rules on all event buses.
    #[serde(deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    #[schema(minimum = -1, maximum = 9007199254740991_i64)]
    pub rules: Option<Option<i64>>,
    /// The number of schedule groups besides `default`. Default: 500.
    #[serde(deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    #[schema(minimum = -1, maximum = 9007199254740991_i64)]
    pub schedule_groups: Option<Option<i64>>,
    /// The number of schedules.
    #[serde(deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    #[schema(minimum = -1, maximum = 9007199254740991_i64)]
    pub schedules: Option<Option<i64>>,
}

/// Lists the limits once for both types.
macro_rules! fields {
    ($($field:ident),+) => {
        impl Limits {
            /// Every field with its name.
            pub fn fields(&mut self) -> [(&'static str, &mut Option<i64>); 12] {
                [$((stringify!($field), &mut self.$field)),+]
            }
        }

        impl LimitsPatch {
            /// Every field with its name.
            pub fn fields(&mut self) -> [(&'static str, &mut Option<Option<i64>>); 12] {
                [$((stringify!($field), &mut self.$field)),+]
            }
        }
    };
}

fields! {
    requests_per_second, request_burst, bytes_per_second, byte_burst, stored_bytes, queues, connections, weight,
    event_buses, rules, schedule_groups, schedules
}
