//! The caller that a record counts for.

use super::record::AuditActor;

/// Whose share of the buffer and whose rate limits a record uses.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Account {
    /// All keys and tokens of the tenant with this id.
    Tenant(String),
    /// Unsigned requests, including the links in messages to webhooks.
    Anonymous,
    /// A token, by its name and role.
    Operator(Option<String>, String),
}

impl Account {
    pub(super) fn of(actor: &AuditActor) -> Self {
        match (&actor.tenant, &actor.role) {
            (Some(tenant), _) => Self::Tenant(tenant.clone()),
            (None, Some(role)) => Self::Operator(actor.name.clone(), role.clone()),
            (None, None) => Self::Anonymous,
        }
    }
}
