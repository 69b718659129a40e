//! CreateToken and DeleteToken: named tokens for the admin port.

use crate::coded::{fields, variants};
use crate::record::tenant::{TENANT_NAME_BYTES_MAX, is_name};
use crate::record::tenant_id::TenantId;
use crate::record::token::{TOKENS_MAX, TokenDigest, TokenRecord, TokenRole};
use crate::state::ClusterState;
use hikyaku_queue::Feature;

/// Adds a token. The caller generated its secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateToken {
    /// The name, in the form of a tenant's name.
    pub name: String,
    /// What it permits. A tenant's tokens are deleted with the tenant.
    pub role: TokenRole,
    /// The digest of its secret.
    pub digest: TokenDigest,
    /// When it expires, in ms since the epoch.
    pub expires_at_ms: Option<u64>,
}

/// Deletes a token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteToken {
    /// Its name.
    pub name: String,
}

/// Why a token was not created or deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// The cluster's format level is too low.
    #[error("named tokens require `hikyaku cluster finalize`")]
    NotFinalized,
    /// The name is not valid.
    #[error(
        "a token name must have 1 to {TENANT_NAME_BYTES_MAX} lower-case letters, digits and hyphens, and begin \
         with a letter"
    )]
    InvalidName,
    /// Another token has this name.
    #[error("a token with this name already exists")]
    NameTaken,
    /// The token's tenant does not exist or is deleted.
    #[error("tenant {0} does not exist")]
    NoSuchTenant(TenantId),
    /// The cluster has [`TOKENS_MAX`] tokens.
    #[error("the cluster has reached its limit of {TOKENS_MAX} tokens")]
    TooMany,
    /// The token to delete does not exist.
    #[error("the token does not exist")]
    NoSuchToken,
}

impl CreateToken {
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<(), TokenError> {
        if !state.formats.supports(Feature::AdminTokens) {
            return Err(TokenError::NotFinalized);
        }
        if !is_name(&self.name) {
            return Err(TokenError::InvalidName);
        }
        if let TokenRole::Tenant(tenant) = self.role {
            let record = state.tenant_to_change(tenant);
            if record.is_none_or(|it| it.state.is_gone()) {
                return Err(TokenError::NoSuchTenant(tenant));
            }
        }
        if state.records.tokens.get(&self.name).is_some() {
            return Err(TokenError::NameTaken);
        }
        if state.records.tokens.by_key().len() >= TOKENS_MAX {
            return Err(TokenError::TooMany);
        }
        let record = TokenRecord {
            name: self.name,
            role: self.role,
            digest: self.digest,
            created_at_ms: state.time_of_day(),
            expires_at_ms: self.expires_at_ms,
            revision: state.next_revision(),
        };
        state.add_token(record);
        Ok(())
    }
}

impl DeleteToken {
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<(), TokenError> {
        let removed = state.remove_token(self.name);
        removed.then_some(()).ok_or(TokenError::NoSuchToken)
    }
}

fields! { CreateToken { name, role, digest, expires_at_ms } }
fields! { DeleteToken { name } }

variants!(TokenError, "error of changing a token", {
    1 => NotFinalized,
    2 => InvalidName,
    3 => NameTaken,
    4 => NoSuchTenant(tenant),
    5 => TooMany,
    6 => NoSuchToken,
});
