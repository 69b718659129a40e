//! The manifest of a backup: a JSON document whose name ends with its checksum.

use std::collections::{BTreeMap, BTreeSet};

use chrono::DateTime;
use object_store::path::Path;
use serde::{Deserialize, Serialize};

use crate::error::{BackupError, Corruption, Result};
use crate::object::{ALTERED, Digest, Object};

/// The folder of all manifests.
pub(crate) const BACKUPS: &str = "backups";

/// The version of the backup format.
pub(crate) const FORMAT: u32 = 1;

/// The most messages in one list.
pub(crate) const LIST_MESSAGES_MAX: usize = 16_384;

/// A complete backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backup {
    /// The time of its start in UTC, and the checksum of its manifest.
    pub id: String,
    /// Its manifest.
    pub manifest: Manifest,
}

/// What a backup consists of.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    pub(crate) format: u32,
    /// The id of the cluster, in hexadecimal.
    pub cluster: String,
    /// The cluster's format level.
    pub format_level: u32,
    /// When it began, in ms since the epoch.
    pub started_at_ms: u64,
    /// When it ended.
    pub finished_at_ms: u64,
    /// Its place in the [order](crate::order) of the location. Absent in backups of 0.9.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) order_ms: Option<u64>,
    /// The start of a backup of 0.9 whose client's clock was wrong.
    #[serde(skip)]
    pub(crate) corrected_start_ms: Option<u64>,
    /// The corrected starts of earlier backups, by id: a copy of the location lacks the evidence for them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) corrections: BTreeMap<String, u64>,
    /// The subscriptions that still lacked messages of the archive after the removal of their replays.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) catching_up: BTreeSet<String>,
    /// What it holds.
    pub contents: Contents,
    pub(crate) catalogue: Vec<Object>,
    pub(crate) sections: Vec<Section>,
    pub(crate) packs: Vec<Object>,
}

/// What a backup holds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contents {
    /// Tenants that have a record and are not deleted.
    pub tenants: u64,
    /// Queues.
    pub queues: u64,
    /// Topics.
    pub topics: u64,
    /// Messages of queues, and undelivered publishes once for each subscriber.
    pub messages: u64,
    /// Messages of histories and archives.
    pub history: u64,
    /// Schedules.
    #[serde(default)]
    pub schedules: u64,
    /// Messages that are left out because no replica could read them.
    pub corrupted: u64,
    /// The backups that were still being restored into the cluster. Their queues are left out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unfinished_restores: Vec<String>,
    /// The sealing keys that its secrets and data keys are encrypted with.
    pub sealing_keys: Vec<String>,
}

/// The messages of one kind from one partition, ordered by queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Section {
    pub kind: SectionKind,
    pub partition: u32,
    pub lists: Vec<Object>,
}

/// The kinds of sections, in the order of a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum SectionKind {
    History,
    /// Also schedules: an older `prune` would take a manifest with a new kind for corrupted.
    Messages,
    Outboxes,
}

/// What every format has.
#[derive(Deserialize)]
struct Header {
    format: u32,
}

impl Contents {
    /// Whether nothing is left out.
    pub fn is_complete(&self) -> bool {
        self.corrupted == 0 && self.unfinished_restores.is_empty()
    }
}

impl Manifest {
    /// Every object that it needs.
    pub(crate) fn objects(&self) -> impl Iterator<Item = Object> {
        let lists = self.sections.iter().flat_map(|it| &it.lists);
        self.catalogue
            .iter()
            .chain(lists)
            .chain(&self.packs)
            .copied()
    }

    /// The size of all its objects, including those that it shares with other backups.
    pub fn size(&self) -> u64 {
        self.objects()
            .fold(0, |sum, it| sum.saturating_add(it.size))
    }

    /// Its id and its bytes.
    pub(crate) fn encode(&self) -> (String, Vec<u8>) {
        let bytes = serde_json::to_vec(self).expect("a manifest has string keys");
        let started = id_time(self.started_at_ms);
        (format!("{started}-{}", checksum(&bytes)), bytes)
    }
}

impl Backup {
    /// Checks and reads the manifest that is stored under an id.
    ///
    /// # Errors
    /// If it is corrupted, or of a later format.
    pub fn decode(id: &str, bytes: &[u8]) -> Result<Self> {
        if id.rsplit('-').next() != Some(&checksum(bytes)) {
            return Err(Self::corruption(id, format!("truncated or {ALTERED}")).into());
        }
        let malformed = |error| Self::corruption(id, format!("malformed: {error}"));
        let Header { format } = serde_json::from_slice(bytes).map_err(malformed)?;
        if format > FORMAT {
            return Err(BackupError::Invalid(format!(
                "backup {id} has format {format}, and this release reads up to {FORMAT}; use a newer hikyaku"
            )));
        }
        Ok(Self {
            id: id.to_owned(),
            manifest: serde_json::from_slice(bytes).map_err(malformed)?,
        })
    }

    /// Whether a text has the form of an id.
    pub(crate) fn is_id(text: &str) -> bool {
        let parts = text.split_once('-');
        parts.is_some_and(|(time, sum)| {
            (time.len(), sum.len()) == (16, CHECKSUM_DIGITS)
                && time
                    .bytes()
                    .chain(sum.bytes())
                    .all(|it| it.is_ascii_alphanumeric())
        })
    }

    pub(crate) fn path(id: &str) -> Path {
        Path::from(format!("{BACKUPS}/{id}.json"))
    }

    pub(crate) fn corruption(id: &str, problem: String) -> Corruption {
        let object = Self::path(id).into();
        Corruption { object, problem }
    }
}

/// A time as an id begins with it. Such texts sort in order of time.
pub(crate) fn id_time(at_ms: u64) -> String {
    let time = DateTime::from_timestamp_millis(at_ms.cast_signed()).unwrap_or_default();
    time.format("%Y%m%dT%H%M%SZ").to_string()
}

const CHECKSUM_DIGITS: usize = 12;

fn checksum(bytes: &[u8]) -> String {
    Digest::of(bytes).to_string()[..CHECKSUM_DIGITS].to_owned()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn encoded(format: u32) -> (String, Vec<u8>) {
        let manifest = Manifest {
            format,
            started_at_ms: 1_800_000_000_000,
            ..Manifest::default()
        };
        manifest.encode()
    }

    #[test]
    fn a_manifest_is_read_under_its_id() {
        let (id, bytes) = encoded(FORMAT);
        assert!(
            id.starts_with("20270115T080000Z-") && Backup::is_id(&id),
            "{id}"
        );
        assert_eq!(
            Backup::decode(&id, &bytes).unwrap().manifest.encode(),
            (id, bytes)
        );
    }

    #[test]
    fn a_later_format_is_rejected_and_not_called_corrupted() {
        let (id, bytes) = encoded(FORMAT + 1);
        let error = Backup::decode(&id, &bytes).unwrap_err();
        assert!(matches!(error, BackupError::Invalid(text) if text.contains("newer")));
    }

    proptest! {
        #[test]
        fn any_change_is_detected(position: prop::sample::Index, flip in 1..=u8::MAX, truncates: bool) {
            let (id, mut bytes) = encoded(FORMAT);
            let position = position.index(bytes.len());
            match truncates {
                true => bytes.truncate(position),
                false => bytes[position] ^= flip,
            }
            prop_assert!(matches!(Backup::decode(&id, &bytes), Err(BackupError::Corrupted(_))));
        }
    }
}
