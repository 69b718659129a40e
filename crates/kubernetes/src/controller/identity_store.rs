//! The calls of the admin API through which the controller maintains issuers and IAM roles.

use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt;

/// Identifies an issuer or a role. Issuers sort first, because roles refer to them.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RecordKey {
    /// An issuer, by name.
    Issuer(String),
    /// An IAM role.
    Role {
        /// The id of its tenant.
        tenant: String,
        /// Its name.
        name: String,
    },
}

/// The cluster's issuers and roles, in the JSON of the admin API. A returned record changes only if it is written.
pub trait IdentityStore {
    /// The id of the tenant with this name or id, if it exists.
    fn tenant_id(&mut self, tenant: &str) -> impl Future<Output = anyhow::Result<Option<String>>>;

    /// All records with this `managed_by`.
    fn list_records(
        &mut self,
        managed_by: &str,
    ) -> impl Future<Output = anyhow::Result<BTreeMap<RecordKey, Value>>>;

    /// Creates or replaces a record, and returns it.
    fn put_record(
        &mut self,
        key: RecordKey,
        definition: Value,
    ) -> impl Future<Output = anyhow::Result<Value>>;

    /// Deletes a record.
    fn delete_record(&mut self, key: RecordKey) -> impl Future<Output = anyhow::Result<()>>;
}

impl fmt::Display for RecordKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Issuer(name) => write!(formatter, "the issuer {name}"),
            Self::Role { tenant, name } => write!(formatter, "the IAM role {tenant}/{name}"),
        }
    }
}
