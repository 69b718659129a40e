//! The secrets and roles of named tokens.
//!
//! A secret has the form `hkt_NAME_RANDOM`. The name finds the record, which has only the digest of the whole secret.

use hikyaku_admin_api::Role;
use hikyaku_cluster::Entropy;
use hikyaku_metadata::{TenantId, TokenDigest, TokenRecord, TokenRole};
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

use crate::secrets::generate_secret;

/// The start of every secret, by which scanners recognise a leaked one.
pub(crate) const PREFIX: &str = "hkt_";

pub(crate) fn generate(name: &str, entropy: &dyn Entropy) -> String {
    format!("{PREFIX}{name}_{}", *generate_secret(entropy))
}

/// The name that a secret claims. A name has no underscore, though the random part may.
pub(crate) fn name_in(secret: &str) -> Option<&str> {
    Some(secret.strip_prefix(PREFIX)?.split_once('_')?.0)
}

pub(crate) fn digest(secret: &str) -> TokenDigest {
    TokenDigest(Sha256::digest(secret).into())
}

/// Compares the digests in constant time.
pub(crate) fn is_secret_of(record: &TokenRecord, secret: &str) -> bool {
    record.digest.0.ct_eq(&digest(secret).0).into()
}

/// The role of a token, and the only tenant that it may see.
pub(crate) fn role_and_scope(role: TokenRole) -> (Role, Option<TenantId>) {
    match role {
        TokenRole::Admin => (Role::Admin, None),
        TokenRole::Provisioning => (Role::Provisioning, None),
        TokenRole::Billing => (Role::Billing, None),
        TokenRole::ReadOnly => (Role::ReadOnly, None),
        TokenRole::Tenant(tenant) => (Role::Tenant, Some(tenant)),
    }
}
