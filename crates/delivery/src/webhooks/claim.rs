//! Describes a request to the budgets of connections and lookups.

use hikyaku_metadata::TenantId;

use super::endpoint::Origin;

/// Who wants a slot, and for what.
#[derive(Clone)]
pub(super) struct Claim {
    pub(super) tenant: TenantId,
    pub(super) weight: u32,
    pub(super) origin: Origin,
    pub(super) class: Class,
}

/// Selects the part of its tenant's share that a request may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Class {
    /// The only request of its subscription.
    First,
    /// Its subscription has another request in progress.
    Additional,
    /// Like `First`, after a slow attempt.
    SlowFirst,
    /// Like `Additional`, after a slow attempt.
    SlowAdditional,
}

impl Class {
    pub(super) const ALL: [Self; 4] = [
        Self::First,
        Self::Additional,
        Self::SlowFirst,
        Self::SlowAdditional,
    ];

    /// Its part of a share. The last three together leave room for first requests to the same server.
    pub(super) const fn eighths(self) -> usize {
        match self {
            Self::First => 8,
            Self::Additional | Self::SlowFirst => 2,
            Self::SlowAdditional => 1,
        }
    }
}
