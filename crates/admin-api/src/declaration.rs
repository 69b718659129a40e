//! The properties of an admin operation from which authorisation, auditing and retries follow.

/// The static properties of an admin operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Declaration<'a> {
    /// The name on the wire and in audit events.
    pub name: &'a str,
    /// The permission that the caller's role must grant.
    pub permission: Permission,
    /// Whether a client may send it again.
    pub kind: RequestKind,
}

/// A class of admin operations that a role grants as a whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Permission {
    /// Scrape metrics.
    ReadMetrics,
    /// Read status, configuration and statistics, but no messages.
    View,
    /// Read messages.
    ReadMessages,
    /// Change queues and their messages.
    ManageQueues,
    /// Change tenants and access keys.
    ManageTenants,
    /// Change nodes and cluster settings.
    ManageCluster,
}

/// The role of an authenticated caller of the admin port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The holder of the admin token, or any caller if the port has no token.
    Admin,
    /// The holder of the metrics token.
    Metrics,
}

/// How safe it is to send a request again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestKind {
    /// Running it twice does no harm.
    Repeatable,
    /// Retried only if it was rejected. Even an idempotent change is not resent after a lost response, because a frozen node
    /// applies its copy when it resumes, possibly after later changes.
    Change,
    /// Never retried.
    Once,
}

impl Declaration<'_> {
    /// Whether each call is logged as an audit event: every change, and every read of messages.
    pub fn is_audited(&self) -> bool {
        !matches!(self.permission, Permission::ReadMetrics | Permission::View)
    }
}

impl Role {
    /// Whether the role grants a permission.
    pub fn grants(self, permission: Permission) -> bool {
        match self {
            Self::Admin => true,
            Self::Metrics => permission == Permission::ReadMetrics,
        }
    }
}
