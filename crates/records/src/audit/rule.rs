//! When a request may run without its record.

/// What a request needs in order to run while the journal is unavailable or its caller's quota is exhausted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AuditRule {
    /// Its intent is stored. For requests that grant access.
    Stored,
    /// Its intent fits into the node's buffer.
    Buffered,
    /// Nothing. For requests that repair the cluster, revoke access or free space.
    Always,
}
