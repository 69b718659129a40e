//! The tenant of a request, and its root or user that makes it.

use std::sync::Arc;

use hikyaku_aws::arn::AccountId;
use hikyaku_aws::policy::{IdentityPolicy, Principal};
use hikyaku_identity::Session;
use hikyaku_metadata::TenantId;

/// The tenant of a request.
#[derive(Clone)]
pub(crate) struct Tenant {
    /// Its id in the metadata.
    pub(crate) id: TenantId,
    /// Its account, as in URLs and ARNs.
    pub(crate) account: AccountId,
    /// The tenant's root, one of its users, or a session of one of its roles.
    pub(crate) principal: Principal,
    /// The user's or role's policy; a root has none.
    pub(crate) policy: Option<IdentityPolicy>,
    /// The session, if the principal is one.
    pub(crate) session: Option<Arc<Session>>,
}

impl Tenant {
    /// The tenant of requests without a signature: it owns nothing.
    pub(crate) fn none() -> Self {
        let principal = Principal::anonymous();
        Self {
            id: TenantId::NONE,
            account: principal.account().clone(),
            principal,
            policy: None,
            session: None,
        }
    }

    /// A tenant, with its root as the principal.
    pub(crate) fn new(id: TenantId) -> Self {
        let account = AccountId::try_new(&id.to_string());
        let account = account.expect("a tenant is written as twelve digits");
        Self {
            id,
            principal: Principal::root(account.clone()),
            account,
            policy: None,
            session: None,
        }
    }
}
