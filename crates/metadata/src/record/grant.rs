//! The record that a grant gets with its first change or its removal. It has only digests, so it names nothing of an erased tenant.

use std::collections::BTreeMap;

use sha2::{Digest, Sha256};

use crate::catalogue::record::{RecordKey, plain_record};
use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::{Coded, fields, variants, versioned};
use crate::record::iam_role::IamRoleKey;
use crate::record::tenant_id::TenantId;

/// Marks a count of a version that is the time of a recorded change, which is later than every change without a record.
const RECORDED: u64 = 1 << 63;

/// Stands for a cluster in the version of a secondary record. Earlier releases can read such a version.
const SECONDARY: u128 = u128::MAX;

/// Stands for a cluster in the version of the record of an IAM role's unfinished deletion.
const ROLE_DELETION: u128 = u128::MAX - 1;

/// What has happened to one grant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GrantRecord {
    /// The grant.
    pub key: GrantKey,
    /// Its changes, here and in the clusters that it was restored from.
    pub version: GrantVersion,
    /// Its terms before the first of those.
    pub base: u64,
    /// Whether it exists.
    pub standing: Standing,
    /// The metadata revision of this record.
    pub revision: u64,
}

/// Identifies a grant in every cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct GrantKey {
    /// Its tenant, or [`TenantId::SYSTEM`].
    pub owner: TenantId,
    /// A digest of its kind and name.
    pub digest: u64,
}

/// Whether a grant exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Standing {
    /// The catalogue has it.
    Held,
    /// It had these terms when it was deleted with its parent.
    Orphaned(u64),
    /// It was removed.
    Revoked,
}

/// A version vector: for each cluster, its latest change of a grant.
///
/// The entries are sorted by cluster. Most versions have one or two, for which a map would allocate room for eleven.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct GrantVersion(Vec<(u128, u64)>);

impl GrantRecord {
    /// The record of a role's deletion that has visited no policy yet; see `state/role_deletions.rs`.
    pub(crate) fn of_role_deletion(role: &IamRoleKey) -> Self {
        Self {
            key: GrantKey::of_role_deletion(role),
            version: GrantVersion([(ROLE_DELETION, 0)].into()),
            base: u64::MAX,
            standing: Standing::Held,
            revision: 0,
        }
    }

    /// The record which says that a restore made this record's last change, and withheld a state with these terms.
    /// Both records have the same changes, until the grant changes again.
    #[must_use]
    pub fn to_withheld(&self, terms: u64) -> Self {
        let mut version = self.version.clone();
        version.mark_secondary();
        Self {
            key: self.key.of_withheld(),
            version,
            base: 0,
            standing: Standing::Orphaned(terms),
            revision: 0,
        }
    }

    /// The record which says that this record's date was in the future at the time of day `now_ms`.
    #[must_use]
    pub fn to_future_date(&self, now_ms: u64) -> Self {
        let mut version = self.version.clone();
        version.mark_secondary();
        Self {
            key: self.key.of_future_date(),
            version,
            base: now_ms,
            standing: Standing::Revoked,
            revision: 0,
        }
    }

    /// Whether its last change may be older than that of `other`, although it has a later date.
    /// `future_date` is the record with the key [`GrantKey::of_future_date`].
    pub fn may_predate(&self, other: &Self, future_date: &Self) -> bool {
        self.version.changed_at_ms() <= future_date.version.changed_at_ms()
            && other.version.changed_at_ms() >= Some(future_date.base)
    }

    pub(crate) fn is_role_deletion(&self) -> bool {
        self.version.count(ROLE_DELETION).is_some()
    }
}

impl GrantKey {
    /// That of the grant with this text as its identity.
    pub fn new(owner: TenantId, text: &str) -> Self {
        Self {
            owner,
            digest: digest_of_text(text),
        }
    }

    /// That of the record of a role's unfinished deletion. Its digest differs between tenants.
    pub fn of_role_deletion(role: &IamRoleKey) -> Self {
        Self::new(
            role.tenant,
            &format!("deleted role {} {}", role.tenant, role.name),
        )
    }

    /// The key of the record which says that this policy or subscription was deleted with its topic.
    pub(crate) fn of_deletion_with_topic(self) -> Self {
        Self::new(self.owner, &format!("deleted with topic {}", self.digest))
    }

    /// The key of this grant's [`GrantRecord::to_withheld`].
    #[must_use]
    pub fn of_withheld(self) -> Self {
        Self::new(self.owner, &format!("withheld {}", self.digest))
    }

    /// The key of this grant's [`GrantRecord::to_future_date`].
    #[must_use]
    pub fn of_future_date(self) -> Self {
        Self::new(self.owner, &format!("future date {}", self.digest))
    }

    /// That of the record whose version tells up to when the records of a tenant's former grants were dropped.
    pub fn of_forgotten(owner: TenantId) -> Self {
        Self::new(owner, "forgotten")
    }

    /// Like [`Self::of_forgotten`], for [secondary](GrantVersion::is_secondary) records.
    pub fn of_forgotten_secondary(owner: TenantId) -> Self {
        Self::new(owner, "forgotten secondary")
    }
}

impl GrantVersion {
    /// For changes without a record: revisions of their clusters at or after them.
    pub fn of_revisions(revisions: impl IntoIterator<Item = (u128, u64)>) -> Self {
        let mut version = Self::default();
        for (cluster, revision) in revisions {
            *version.count_mut(cluster) = revision & !RECORDED;
        }
        version
    }

    /// One change at a time of day, in ms.
    pub fn at(cluster: u128, at_ms: u64) -> Self {
        Self([(cluster, RECORDED | at_ms)].into())
    }

    /// Adds a change. It counts as later than the cluster's others, whatever the clock shows.
    pub fn advance(&mut self, cluster: u128, now_ms: u64) {
        let count = self.count_mut(cluster);
        *count = count.saturating_add(1).max(RECORDED | now_ms);
    }

    /// With the changes of another too.
    #[must_use]
    pub fn merged(mut self, other: &Self) -> Self {
        for (cluster, count) in &other.0 {
            let own = self.count_mut(*cluster);
            *own = (*own).max(*count);
        }
        self
    }

    /// Whether it has all the changes of another.
    pub fn covers(&self, other: &Self) -> bool {
        other
            .0
            .iter()
            .all(|(cluster, count)| self.count(*cluster) >= Some(*count))
    }

    /// Whether its record is of former tags, or is kept under a name. Temporary queues leave many such records, so
    /// these have their own limit.
    pub fn is_secondary(&self) -> bool {
        self.count(SECONDARY).is_some()
    }

    pub(crate) fn mark_secondary(&mut self) {
        *self.count_mut(SECONDARY) = 0;
    }

    /// Whether any of its changes was recorded.
    pub fn is_recorded(&self) -> bool {
        self.changed_at_ms().is_some()
    }

    /// The time of day of its latest recorded change, in ms.
    pub fn changed_at_ms(&self) -> Option<u64> {
        let counts = self.0.iter().map(|(_, count)| count);
        counts.max()?.checked_sub(RECORDED)
    }

    fn count(&self, cluster: u128) -> Option<u64> {
        let position = self.position(cluster).ok()?;
        Some(self.0[position].1)
    }

    /// The count of a cluster, which starts at 0.
    fn count_mut(&mut self, cluster: u128) -> &mut u64 {
        let position = self.position(cluster).unwrap_or_else(|position| {
            self.0.reserve_exact(1);
            self.0.insert(position, (cluster, 0));
            position
        });
        &mut self.0[position].1
    }

    fn position(&self, cluster: u128) -> Result<usize, usize> {
        self.0.binary_search_by_key(&cluster, |(known, _)| *known)
    }
}

/// The start of the SHA-256 of a text; 0 for an empty one.
pub fn digest_of_text(text: &str) -> u64 {
    if text.is_empty() {
        0
    } else {
        digest_of_bytes(text.as_bytes())
    }
}

pub(crate) fn digest_of(value: &impl Coded) -> u64 {
    let mut writer = Writer::versioned(1);
    value.write(&mut writer);
    digest_of_bytes(&writer.finish())
}

fn digest_of_bytes(bytes: &[u8]) -> u64 {
    let digest = Sha256::digest(bytes);
    u64::from_be_bytes(std::array::from_fn(|position| digest[position]))
}

/// The owner, then the digest.
impl RecordKey for GrantKey {
    fn to_bytes(&self) -> Vec<u8> {
        [self.owner.to_bytes(), self.digest.to_bytes()].concat()
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (owner, digest) = bytes.split_last_chunk()?;
        Some(Self {
            owner: TenantId::from_bytes(owner)?,
            digest: u64::from_be_bytes(*digest),
        })
    }
}

/// Stored as a map.
impl Coded for GrantVersion {
    fn write(&self, writer: &mut Writer) {
        writer.count(self.0.len());
        for (cluster, count) in &self.0 {
            cluster.write(writer);
            count.write(writer);
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let map = BTreeMap::read(reader)?;
        let mut entries = Vec::with_capacity(map.len());
        entries.extend(map);
        Ok(Self(entries))
    }
}

variants!(Standing, "standing of a grant", {
    1 => Held,
    2 => Orphaned(terms),
    3 => Revoked,
});

fields! { GrantKey { owner, digest } }
fields! { GrantRecord { key, version, base, standing, revision } }
versioned!(GrantRecord, 1);
plain_record!(GrantRecord, key: GrantKey);
