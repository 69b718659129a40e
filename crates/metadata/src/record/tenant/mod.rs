//! Tenants and their access keys.
//!
//! A tenant's keys are part of its record, so catalogue copies get both at once. A record is never
//! dropped, so that no id is used again; after the tenant's deletion it has no keys, and its name is free. A
//! tenant that exists only in the configuration of nodes has no record until it gets a data key, nor has the
//! default tenant until it gets a key or a setting.
//!
//! Invariants: no two tenants that are not deleted have the same name; an access key belongs to one
//! tenant; a tenant that is being deleted has no keys, and a deleted one has no queues either.

mod extensions;
pub(crate) mod lineage;
pub(crate) mod timeline;

use crate::catalogue::record::{Checkpointed, Layout, Record};
use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::{Coded, fields, variants};
use crate::record::fingerprint::{Fingerprint, Fnv};
use crate::record::key_ring::KeyRing;
use crate::record::sealed_secret::SealedSecret;
use crate::record::tenant_id::TenantId;
use crate::record::tenant_settings::{KeyRestrictions, TenantSettings};
use hikyaku_queue::{Extensions, Feature, FormatLevel};
use lineage::Lineage;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use timeline::{LabelHistory, PlanHistory};

/// The most tenants of a cluster, not counting deleted ones.
pub const TENANTS_MAX: usize = 100_000;

/// The most tenants without [`Feature::TenantLimits`], including deleted ones.
pub const TENANTS_MAX_BEFORE_LEVEL_6: usize = 10_000;

/// The most access keys of one tenant: enough for one per service and their rotation, and few enough
/// to be sent together whenever one changes.
pub const ACCESS_KEYS_PER_TENANT_MAX: usize = 32;

/// The most access keys of all tenants: without policies, about 200 MB in every catalogue copy.
pub const ACCESS_KEYS_MAX: usize = 500_000;

/// The most access keys without [`Feature::TenantLimits`].
pub const ACCESS_KEYS_MAX_BEFORE_LEVEL_6: usize = 50_000;

/// The longest name of a tenant, in bytes: a label of DNS.
pub const TENANT_NAME_BYTES_MAX: usize = 63;

/// The longest description of an access key, in bytes: a line.
pub const DESCRIPTION_BYTES_MAX: usize = 256;

/// The longest id of an access key, in bytes, as IAM has it.
pub const ACCESS_KEY_ID_BYTES_MAX: usize = 128;

/// The longest sealed secret of an access key, in bytes: three times the length of those that we
/// draw.
pub const SEALED_BYTES_MAX: usize = 144;

/// What the default tenant is called.
pub const DEFAULT_TENANT_NAME: &str = "default";

/// A record without extensions, which every release reads.
const VERSION: u8 = 1;

/// Adds the extension block. New fields go there, not into another version.
const EXTENDED_VERSION: u8 = 2;

/// One tenant with its access keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TenantRecord {
    /// Its id.
    pub tenant: TenantId,
    /// The name that its operator gave it.
    pub name: String,
    /// The state that its operator wants.
    pub state: TenantState,
    /// The time of day at which it was created, in ms since the epoch.
    pub created_at_ms: u64,
    /// Its access keys by id.
    pub keys: BTreeMap<String, AccessKeyRecord>,
    /// The metadata revision of the last change of this record.
    pub revision: u64,
    /// Its plan, limits and labels.
    pub settings: TenantSettings,
    /// Its data keys.
    pub ring: KeyRing,
    /// Where it was restored from. This outlives its deletion.
    pub lineage: Lineage,
    /// Its past plans and the current one.
    pub plans: PlanHistory,
    /// Empty until its labels change or it is deleted; see [`Self::labels_over_time`].
    pub label_history: LabelHistory,
    /// For a tenant that was restored from another cluster: what of its past is this cluster's own.
    pub arrival: Option<Arrival>,
    /// When its labels were erased after its deletion, in ms since the epoch.
    pub labels_erased_at_ms: Option<u64>,
    /// Tagged fields that have no field of their own above.
    pub extensions: Extensions,
}

/// Since when a cluster has a restored tenant, in ms since the epoch. That is the time of the restore, unless it had one of the same id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Arrival {
    /// Since when it has had usage records even without usage.
    pub billed_ms: u64,
    /// Earlier plans came with the restore.
    pub plans_ms: u64,
    /// So did earlier labels.
    pub labels_ms: u64,
}

fields! { Arrival { billed_ms, plans_ms, labels_ms } }

/// The state that an operator wants for a tenant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum TenantState {
    /// All its requests are served.
    Active,
    /// All its requests are refused; its queues and keys stay.
    Suspended,
    /// All its requests are refused for ever; its keys are deleted and its queues are being deleted.
    Deleting,
    /// Only its record is left.
    Deleted,
}

/// One access key of a tenant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AccessKeyRecord {
    /// Its secret, encrypted with a sealing key.
    pub sealed: SealedSecret,
    /// Whether requests may be signed with it.
    pub state: AccessKeyState,
    /// The purpose that its operator noted.
    pub description: String,
    /// The time of day at which it was created, in ms since the epoch.
    pub created_at_ms: u64,
    /// Its policy and expiry.
    pub restrictions: KeyRestrictions,
    /// When it last signed a request, in ms since the epoch, up to 15 minutes earlier than the latest use.
    pub last_used_at_ms: Option<u64>,
}

/// Whether requests may be signed with a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AccessKeyState {
    /// They may.
    Active,
    /// They may not, until it is enabled again.
    Disabled,
}

impl TenantState {
    /// Whether the tenant is deleted or being deleted.
    pub fn is_gone(self) -> bool {
        matches!(self, Self::Deleting | Self::Deleted)
    }
}

variants!(TenantState, "state of a tenant", {
    1 => Active,
    2 => Suspended,
    3 => Deleting,
    4 => Deleted,
});

impl fmt::Display for TenantState {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Active => "active",
            Self::Suspended => "suspended",
            Self::Deleting => "deleting",
            Self::Deleted => "deleted",
        })
    }
}

variants!(AccessKeyState, "state of an access key", {
    1 => Active,
    2 => Disabled,
});

/// The fields that every release reads. The others are in the tenant's extension block.
impl Coded for AccessKeyRecord {
    fn write(&self, writer: &mut Writer) {
        self.sealed.write(writer);
        self.state.write(writer);
        self.description.write(writer);
        self.created_at_ms.write(writer);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            sealed: Coded::read(reader)?,
            state: Coded::read(reader)?,
            description: Coded::read(reader)?,
            created_at_ms: Coded::read(reader)?,
            restrictions: KeyRestrictions::default(),
            last_used_at_ms: None,
        })
    }
}

/// Whether a string can be the name of a tenant, plan or token. It is never twelve digits, so that operators may use a
/// tenant's name or its id.
pub fn is_name(name: &str) -> bool {
    let of_name = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    (1..=TENANT_NAME_BYTES_MAX).contains(&name.len())
        && name.as_bytes()[0].is_ascii_lowercase()
        && name.bytes().all(of_name)
}

impl TenantRecord {
    /// A new tenant without keys.
    pub fn new(tenant: TenantId, name: String, created_at_ms: u64) -> Self {
        Self {
            tenant,
            name,
            state: TenantState::Active,
            created_at_ms,
            keys: BTreeMap::new(),
            revision: 0,
            settings: TenantSettings::default(),
            ring: KeyRing::default(),
            lineage: Lineage::default(),
            plans: PlanHistory::default(),
            label_history: LabelHistory::default(),
            arrival: None,
            labels_erased_at_ms: None,
            extensions: Extensions::default(),
        }
    }

    /// Whether the record was created only to hold the data keys of a configured tenant. Its name is then its id.
    pub fn is_unnamed(&self) -> bool {
        TenantId::parse(&self.name).is_ok()
    }

    /// Whether an operator created it, unlike the default tenant and those of the configuration.
    pub fn was_created(&self) -> bool {
        self.tenant != TenantId::DEFAULT && !self.is_unnamed()
    }

    /// When it existed, and with which labels. Without a recorded history, it has had the current ones since its creation.
    pub fn labels_over_time(&self) -> Cow<'_, LabelHistory> {
        if !self.label_history.is_empty() {
            return Cow::Borrowed(&self.label_history);
        }
        let mut history = LabelHistory::default();
        history.record(Some(&self.settings.labels), self.created_at_ms);
        if self.state.is_gone() {
            // Only the end of a plan tells when it was deleted.
            let last = self.plans.during(0..u64::MAX).last();
            let last = last.filter(|_| self.settings.plan.is_some());
            history.record(None, last.map_or(0, |(part, _)| part.end));
        }
        Cow::Owned(history)
    }

    /// Its labels, unless it is deleted.
    pub(crate) fn current_labels(&self) -> Option<&BTreeMap<String, String>> {
        (!self.state.is_gone()).then_some(&self.settings.labels)
    }

    /// Encodes the record for catalogue copies, in the lowest version that can hold it.
    pub fn encode(&self) -> Vec<u8> {
        let extended = !self.pack_extensions().is_empty();
        let mut writer = Writer::versioned(if extended { EXTENDED_VERSION } else { VERSION });
        self.write(&mut writer, extended);
        writer.finish()
    }

    /// Reads what [`TenantRecord::encode`] wrote.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let (mut reader, version) = Reader::up_to(bytes, EXTENDED_VERSION)?;
        let record = Self::read(&mut reader, version == EXTENDED_VERSION)?;
        reader.finish()?;
        Ok(record)
    }

    pub(crate) fn write(&self, writer: &mut Writer, extended: bool) {
        self.tenant.write(writer);
        self.name.write(writer);
        self.state.write(writer);
        self.created_at_ms.write(writer);
        writer.count(self.root_keys().count());
        for (id, key) in self.root_keys() {
            id.write(writer);
            key.write(writer);
        }
        self.revision.write(writer);
        if extended {
            self.pack_extensions().write(writer);
        }
    }

    pub(crate) fn read(reader: &mut Reader<'_>, extended: bool) -> Result<Self, DecodeError> {
        let mut record = Self {
            tenant: Coded::read(reader)?,
            name: Coded::read(reader)?,
            state: Coded::read(reader)?,
            created_at_ms: Coded::read(reader)?,
            keys: Coded::read(reader)?,
            revision: Coded::read(reader)?,
            settings: TenantSettings::default(),
            ring: KeyRing::default(),
            lineage: Lineage::default(),
            plans: PlanHistory::default(),
            label_history: LabelHistory::default(),
            arrival: None,
            labels_erased_at_ms: None,
            extensions: match extended {
                true => Coded::read(reader)?,
                false => Extensions::default(),
            },
        };
        record.unpack_extensions()?;
        Ok(record)
    }
}

/// Nodes of different releases compare digests, so the hashed fields must never change.
impl Fingerprint for TenantRecord {
    fn fingerprint(&self) -> u64 {
        let is_active = self.state == TenantState::Active;
        let numbers = [self.tenant.number(), self.revision, is_active.into()];
        let mut hash = numbers.into_iter().fold(Fnv::EMPTY, Fnv::number);
        for (id, key) in self.root_keys() {
            let is_active = key.state == AccessKeyState::Active;
            hash = hash.bytes(id.as_bytes()).number(is_active.into());
        }
        hash.0
    }

    fn fingerprint_of(&self, feature: Feature) -> u64 {
        let has_fields = match feature {
            Feature::TenantLimits => {
                let block = self.pack_extensions();
                let values = block
                    .iter()
                    .filter(|(tag, _)| tag.level() == feature.level());
                let hash = |(_, value)| Fnv::EMPTY.number(self.tenant.number()).bytes(value).0;
                return values.map(hash).fold(0, u64::wrapping_add);
            }
            Feature::Events => return self.settings.limits.event_fingerprint(self.revision),
            Feature::PlanHistory => !self.plans.is_empty() || self.labels_erased_at_ms.is_some(),
            Feature::TenantHistory => !self.label_history.is_empty() || self.arrival.is_some(),
            _ => false,
        };
        u64::from(has_fields) * Fnv::EMPTY.number(self.revision).0
    }
}

impl Record for TenantRecord {
    type Key = TenantId;
    type Remains = ();

    fn key(&self) -> TenantId {
        self.tenant
    }

    fn revision(&self) -> u64 {
        self.revision
    }

    fn downgrade(&mut self, level: FormatLevel) {
        self.downgrade_extensions(level);
    }
}

impl Checkpointed for TenantRecord {
    const FIRST_VERSION: u8 = 5;
    /// A deleted tenant keeps its record, so that its id is never reused.
    const IS_REMOVABLE: bool = false;

    fn write_in(&self, writer: &mut Writer, layout: Layout) {
        self.write(writer, layout.level.supports(Feature::Extensions));
    }

    fn read_in(reader: &mut Reader<'_>, layout: Layout) -> Result<Self, DecodeError> {
        Self::read(reader, layout.level.supports(Feature::Extensions))
    }
}
