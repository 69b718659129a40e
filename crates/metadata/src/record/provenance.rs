//! Which issuers and IAM roles a cluster got from backups.
//!
//! A provenance record outlives its issuer or role, so a later restore can distinguish what the cluster has deleted from
//! what it never had. It is not part of a tenant's lineage, because an issuer need not have a tenant.

use crate::catalogue::record::{Record, plain_record};
use crate::coded::{fields, versioned};
use crate::record::iam_role::IamRoleRecord;
use crate::record::issuer::IssuerRecord;
use crate::record::tenant_id::TenantId;

/// The origin of one restored issuer or role.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProvenanceRecord {
    /// Its [`Inheritable::provenance_key`].
    pub key: String,
    /// The id of the cluster in which it was created.
    pub creator: u128,
    /// The metadata revision of this record.
    pub revision: u64,
}

/// A record whose copies in several clusters can be compared.
pub trait Inheritable: Record {
    /// The tenant with which it is deleted.
    fn owner(&self) -> Option<TenantId>;

    /// Its kind and name. The text is a stored format.
    fn label(&self) -> String;

    /// When it was created. A restore keeps that, unlike its id.
    fn created_at_ms(&self) -> u64;

    /// Identifies it in every cluster.
    fn provenance_key(&self) -> String {
        let owner = self
            .owner()
            .map(|tenant| tenant.to_string())
            .unwrap_or_default();
        format!("{owner}/{}/{}", self.label(), self.created_at_ms())
    }
}

impl ProvenanceRecord {
    /// The tenant with which it is deleted.
    pub fn owner(&self) -> Option<TenantId> {
        TenantId::parse(self.key.split_once('/')?.0).ok()
    }
}

impl IssuerRecord {
    /// Whether one is a copy of the other, or accepts the same tokens.
    pub fn is_same_as(&self, other: &Self) -> bool {
        self.provenance_key() == other.provenance_key() || self.trust() == other.trust()
    }
}

impl Inheritable for IssuerRecord {
    fn owner(&self) -> Option<TenantId> {
        self.settings.tenant
    }

    fn label(&self) -> String {
        format!("issuer {}", self.name)
    }

    fn created_at_ms(&self) -> u64 {
        self.created_at_ms
    }
}

impl Inheritable for IamRoleRecord {
    fn owner(&self) -> Option<TenantId> {
        Some(self.key.tenant)
    }

    fn label(&self) -> String {
        format!("IAM role {}", self.key.name)
    }

    fn created_at_ms(&self) -> u64 {
        self.created_at_ms
    }
}

fields! { ProvenanceRecord { key, creator, revision } }
versioned!(ProvenanceRecord, 1);
plain_record!(ProvenanceRecord, key: String);
