//! What format level 6 adds to a tenant and to its access keys.

use crate::coded::fields;
use crate::record::limits::Limits;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The most labels of one tenant.
pub const LABELS_MAX: usize = 32;

/// The longest key of a label, in bytes.
pub const LABEL_KEY_BYTES_MAX: usize = 63;

/// The longest value of a label, in bytes.
pub const LABEL_VALUE_BYTES_MAX: usize = 256;

/// The longest policy of an access key, in bytes, as for the inline policies of an IAM role.
pub const KEY_POLICY_BYTES_MAX: usize = 10_240;

/// How often the last use of an access key is recorded, in ms. Each record is sent to every node.
pub const KEY_USE_PRECISION_MS: u64 = 15 * 60 * 1_000;

/// The plan, limits and labels of a tenant. They outlive its deletion, for the last invoice.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TenantSettings {
    /// The name of its plan.
    pub plan: Option<String>,
    /// Its own limits, which override those of the plan.
    pub limits: Limits,
    /// The operator's own identifiers and notes.
    pub labels: BTreeMap<String, String>,
}

/// What makes an access key weaker than its tenant's root.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KeyRestrictions {
    /// An IAM identity policy, which the caller has validated.
    pub policy: Option<Arc<str>>,
    /// When the key expires, in ms since the epoch.
    pub expires_at_ms: Option<u64>,
}

impl KeyRestrictions {
    /// Whether the key has its tenant's root permissions and never expires.
    pub fn is_empty(&self) -> bool {
        self.policy.is_none() && self.expires_at_ms.is_none()
    }

    pub(crate) fn fits(&self) -> bool {
        let policy = self.policy.as_deref().unwrap_or_default();
        policy.len() <= KEY_POLICY_BYTES_MAX
    }
}

/// Whether a string can be the key of a label: letters, digits and `_ . / -`.
pub fn is_label_key(key: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_./-".contains(&byte);
    (1..=LABEL_KEY_BYTES_MAX).contains(&key.len()) && key.bytes().all(is_allowed)
}

/// Whether a string can be the value of a label: one line.
pub fn is_label_value(value: &str) -> bool {
    value.len() <= LABEL_VALUE_BYTES_MAX && !value.chars().any(char::is_control)
}

fields! { TenantSettings { plan, limits, labels } }
fields! { KeyRestrictions { policy, expires_at_ms } }
