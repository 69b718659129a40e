//! When a request may run before its record is stored.

/// What a request needs in order to run while the journal is unavailable or its share of the quota is exhausted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuditRule {
    /// Its intent fits into the quota, and is stored. For requests that grant access.
    Stored,
    /// As [`Self::Stored`], but beyond the quota it runs and is counted. For changes of a key or role, which may grant
    /// or revoke access.
    StoredOrCounted,
    /// Its intent fits into the quota and into the node's buffer. For requests that cannot revoke access.
    Buffered,
    /// Nothing. For requests that repair the cluster, free space or may revoke access. Only a flood of
    /// changes to another tenant's resources is throttled.
    Always,
}

impl AuditRule {
    /// Whether the request fails while the journal is unavailable.
    pub(super) fn needs_journal(self) -> bool {
        matches!(self, Self::Stored | Self::StoredOrCounted)
    }
}
