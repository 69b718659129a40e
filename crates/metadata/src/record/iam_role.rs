//! IAM roles: which subjects of an issuer may act for a tenant, and with what policy. Their sessions are not stored.

use std::collections::BTreeSet;
use std::ops::{Bound, RangeInclusive};
use std::sync::Arc;

use crate::catalogue::record::{RecordKey, plain_record};
use crate::catalogue::table::Table;
use crate::coded::{fields, versioned};
use crate::record::tenant_id::TenantId;

/// The most roles of a tenant, as at AWS.
pub const IAM_ROLES_PER_TENANT_MAX: usize = 1_000;

/// The possible durations of a session, in seconds.
pub const SESSION_SECONDS: RangeInclusive<u32> = 900..=43_200;

/// About what a role and each of its subjects take in memory besides their texts, in bytes.
const ROLE_OVERHEAD_BYTES: usize = 1_024;
const SUBJECT_OVERHEAD_BYTES: usize = 48;

/// Follows the name of the issuer in a role that does not trust it. No issuer can have such a name, so every release rejects its tokens.
const UNTRUSTED: &str = " (untrusted)";

/// One role.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IamRoleRecord {
    /// Its tenant and name.
    pub key: IamRoleKey,
    /// Random, and part of every session. A recreated or restored role has another.
    pub id: u128,
    /// Part of every session. A revocation raises it.
    pub generation: u64,
    /// What its owner has declared.
    pub settings: IamRoleSettings,
    /// When it was created, in ms since the epoch.
    pub created_at_ms: u64,
    /// When `settings` last changed, in ms since the epoch. Each change raises it, whatever the clock shows.
    pub modified_at_ms: u64,
    /// The metadata revision of the last change of this record.
    pub revision: u64,
}

/// Identifies a role. Those of one tenant are adjacent, in the order of their names.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct IamRoleKey {
    /// The owner.
    pub tenant: TenantId,
    /// The role's name.
    pub name: String,
}

/// The declaration of a role.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IamRoleSettings {
    /// The name of its issuer, which may have been deleted since. See also [`Self::distrust_issuer`].
    pub issuer: String,
    /// Patterns, one of which a token's `sub` claim must match.
    pub subjects: BTreeSet<String>,
    /// The longest session, within [`SESSION_SECONDS`].
    pub max_session_seconds: u32,
    /// The identity policy of its sessions.
    pub policy: Arc<str>,
    /// The tool that declares it, such as a Helm release; empty if none does.
    pub managed_by: String,
}

/// Whether IAM accepts this as the name of a role.
pub fn is_role_name(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_+=,.@-".contains(&byte);
    (1..=64).contains(&name.len()) && name.bytes().all(is_allowed)
}

impl IamRoleSettings {
    /// Lets nobody assume the role until its issuer is set again.
    pub fn distrust_issuer(&mut self) {
        if self.untrusted_issuer().is_none() {
            self.issuer.push_str(UNTRUSTED);
        }
    }

    /// The name of its issuer, if it does not trust that.
    pub fn untrusted_issuer(&self) -> Option<&str> {
        self.issuer.strip_suffix(UNTRUSTED)
    }
}

impl IamRoleKey {
    /// The key of a tenant's role.
    pub fn new(tenant: TenantId, name: &str) -> Self {
        Self {
            tenant,
            name: name.to_owned(),
        }
    }
}

impl IamRoleRecord {
    /// A new role.
    pub fn new(key: IamRoleKey, id: u128, settings: IamRoleSettings, now_ms: u64) -> Self {
        Self {
            key,
            id,
            generation: 1,
            settings,
            created_at_ms: now_ms,
            modified_at_ms: now_ms,
            revision: 0,
        }
    }

    /// What counts towards the limits on the size of roles. Replicas must agree on it.
    pub(crate) fn charged_bytes(&self) -> usize {
        let subjects = self.settings.subjects.iter();
        let subjects: usize = subjects
            .map(|subject| SUBJECT_OVERHEAD_BYTES + subject.len())
            .sum();
        ROLE_OVERHEAD_BYTES + subjects + self.settings.policy.len()
    }
}

impl Table<IamRoleRecord> {
    /// The roles of a tenant by name, after `after`.
    pub fn of_tenant(
        &self,
        tenant: TenantId,
        after: Option<&str>,
    ) -> impl Iterator<Item = &Arc<IamRoleRecord>> {
        let start = after.map_or(Bound::Included(""), Bound::Excluded);
        let start = start.map(|name| IamRoleKey::new(tenant, name));
        let roles = self.by_key().range((start, Bound::Unbounded));
        roles
            .map(|(_, role)| role)
            .take_while(move |role| role.key.tenant == tenant)
    }
}

/// `TENANT/NAME`.
impl RecordKey for IamRoleKey {
    fn to_bytes(&self) -> Vec<u8> {
        format!("{}/{}", self.tenant, self.name).into_bytes()
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (tenant, name) = str::from_utf8(bytes).ok()?.split_once('/')?;
        Some(Self::new(TenantId::parse(tenant).ok()?, name))
    }
}

fields! { IamRoleKey { tenant, name } }
fields! { IamRoleSettings { issuer, subjects, max_session_seconds, policy, managed_by } }
fields! { IamRoleRecord { key, id, generation, settings, created_at_ms, modified_at_ms, revision } }
versioned!(IamRoleRecord, 1);
plain_record!(IamRoleRecord, key: IamRoleKey);
