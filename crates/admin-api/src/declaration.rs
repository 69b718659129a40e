//! The properties of an admin operation from which authorisation, auditing and retries follow.

use crate::operations::QueueRequest;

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

impl<'a> Declaration<'a> {
    /// The declaration of an action that runs for a tenant: one of [`crate::operations`], or else an SQS action.
    pub fn of_action(name: &'a str) -> Self {
        let declared = QueueRequest::DECLARATIONS.iter().find(|it| it.name == name);
        declared.copied().unwrap_or_else(|| Self::of_sqs(name))
    }

    fn of_sqs(name: &'a str) -> Self {
        let is_read = name.starts_with("Get") || name.starts_with("List");
        // The messages of a lost receive become visible again, and a receipt handle deletes only its own message.
        let is_consumption = name == "ReceiveMessage" || name.starts_with("DeleteMessage");
        let (permission, kind) = match (is_read, is_consumption) {
            (true, _) => (Permission::View, RequestKind::Repeatable),
            (false, true) => (Permission::ManageQueues, RequestKind::Repeatable),
            (false, false) => (Permission::ManageQueues, RequestKind::Change),
        };
        Self {
            name,
            permission,
            kind,
        }
    }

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

#[cfg(test)]
mod tests {
    use super::RequestKind::{Change, Repeatable};
    use super::{Declaration, Permission};

    #[test]
    fn changes_and_reads_of_messages_are_audited() {
        for (action, is_audited, kind) in [
            ("ListQueueNumbers", false, Repeatable),
            ("GetQueueAttributes", false, Repeatable),
            ("PeekMessages", true, Repeatable),
            ("ReceiveMessage", true, Repeatable),
            ("DeleteMessageBatch", true, Repeatable),
            ("RemoveMessages", true, Change),
            ("PauseQueue", true, Change),
            ("DeleteQueue", true, Change),
        ] {
            let declaration = Declaration::of_action(action);
            assert_eq!(declaration.is_audited(), is_audited, "{action}");
            assert_eq!(declaration.kind, kind, "{action}");
        }
    }

    #[test]
    fn an_unknown_action_counts_as_a_change() {
        let declaration = Declaration::of_action("Frobnicate");
        assert_eq!(declaration.permission, Permission::ManageQueues);
        assert_eq!(declaration.kind, Change);
    }
}
