//! The versions that conditional changes compare.
//!
//! A version is a hash of what a client can set. A revision would also change with the use of an access key, and is
//! reused after a restore. Replicas compare versions, so the hashed bytes must never change.

use super::fingerprint::Fnv;
use super::iam_role::IamRoleRecord;
use super::issuer::IssuerRecord;
use super::plan::PlanRecord;
use super::tenant::{AccessKeyRecord, TenantRecord};
use super::token::TokenRecord;
use crate::codec::Writer;
use crate::coded::Coded;

impl TenantRecord {
    /// The version of its state, plan, limits and labels. A later tenant of the same name has other versions.
    pub fn version(&self) -> u64 {
        hash(&((self.tenant, self.state), self.settings.clone()))
    }
}

impl AccessKeyRecord {
    /// The version of its state, policy and expiry.
    pub fn version(&self) -> u64 {
        hash(&((self.created_at_ms, self.state), self.restrictions.clone()))
    }
}

impl PlanRecord {
    /// The version of its limits.
    pub fn version(&self) -> u64 {
        hash(&self.limits)
    }
}

impl TokenRecord {
    /// Distinguishes it from other tokens that had its name.
    pub fn version(&self) -> u64 {
        hash(&self.digest)
    }
}

impl IssuerRecord {
    /// The version of its settings. Fetched keys do not change it.
    pub fn version(&self) -> u64 {
        hash(&(self.id, self.settings.clone()))
    }
}

impl IamRoleRecord {
    /// The version of its settings and generation.
    pub fn version(&self) -> u64 {
        hash(&((self.id, self.generation), self.settings.clone()))
    }
}

fn hash(value: &impl Coded) -> u64 {
    let mut writer = Writer::versioned(1);
    value.write(&mut writer);
    Fnv::EMPTY.bytes(&writer.finish()).0
}
