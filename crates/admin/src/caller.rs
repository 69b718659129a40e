//! The authenticated caller of an admin operation.

use std::net::IpAddr;

use hikyaku_admin_api::Role;
use hikyaku_metadata::TenantId;

/// Who makes a request, and from where.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Caller {
    pub(crate) role: Role,
    pub(crate) credential: Credential,
    /// The only tenant that the caller may see. Set exactly for [`Role::Tenant`].
    pub(crate) scope: Option<TenantId>,
    pub(crate) source: Option<IpAddr>,
}

/// What authenticated a caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Credential {
    /// Nothing: the port requires no token.
    Anonymous,
    /// A token of the node's configuration.
    Configured,
    /// The stored token of this name.
    Named(String),
}

impl Caller {
    /// The holder of a token of the node's configuration.
    pub(crate) fn configured(role: Role) -> Self {
        Self {
            role,
            credential: Credential::Configured,
            scope: None,
            source: None,
        }
    }

    /// Whether the caller may know that this tenant exists.
    pub(crate) fn sees(&self, tenant: TenantId) -> bool {
        tenant != TenantId::SYSTEM && self.scope.is_none_or(|own| own == tenant)
    }
}
