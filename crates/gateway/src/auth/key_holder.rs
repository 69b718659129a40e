//! The result of looking up the access key that a signature names.

use std::sync::Arc;

use hikyaku_aws::error::AwsError;
use hikyaku_aws::sigv4::key::AccessKey;
use hikyaku_aws::sigv4::refusal::Refusal;

use crate::auth::tenant::Tenant;

/// An access key and its tenant.
#[derive(Clone)]
pub(super) struct KeyHolder {
    pub(super) key: Arc<AccessKey>,
    pub(super) tenant: Arc<Tenant>,
    /// Whether it is a stored key whose last use is due to be recorded.
    pub(super) is_use_due: bool,
}

/// Why an access key is not accepted.
pub(crate) enum KeyError {
    /// The key is rejected, for this reason.
    Refused(Refusal),
    /// This node cannot check the key; another node may be able to.
    Unknown,
    /// This node's catalogue does not allow a session, but may be older than the session.
    NewSession,
}

impl From<Refusal> for KeyError {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

/// The response names parts of the request, and no secrets.
impl From<KeyError> for AwsError {
    fn from(error: KeyError) -> Self {
        let refusal = match error {
            KeyError::Refused(refusal) => refusal,
            KeyError::NewSession => Refusal::InactiveAccessKey,
            KeyError::Unknown => return Self::service_unavailable(),
        };
        tracing::debug!(%refusal, "authentication failed");
        refusal.to_error()
    }
}
