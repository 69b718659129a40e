//! The limits on issuers and IAM roles, which every process holds in memory.

use std::collections::BTreeSet;

/// The longest URL, in bytes.
pub(super) const URL_BYTES_MAX: usize = 2_048;

/// The most audiences of an issuer, and the most subjects of a role.
pub(super) const CLAIM_VALUES_MAX: usize = 100;

/// The longest audience or subject, in bytes.
pub(super) const CLAIM_BYTES_MAX: usize = 1_024;

/// The size of a tenant's roles, in MiB.
pub(super) const TENANT_ROLES_MIB: usize = 4;

/// The size of all roles, in MiB: about 180,000 with a short policy.
pub(super) const CLUSTER_ROLES_MIB: usize = 256;

pub(super) fn is_line(text: &str, bytes_max: usize) -> bool {
    (1..=bytes_max).contains(&text.len()) && !text.contains(char::is_control)
}

pub(super) fn are_claim_values(values: &BTreeSet<String>) -> bool {
    (1..=CLAIM_VALUES_MAX).contains(&values.len())
        && values.iter().all(|value| is_line(value, CLAIM_BYTES_MAX))
}
