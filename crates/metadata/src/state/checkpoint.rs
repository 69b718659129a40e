//! Checkpoints and snapshots of the metadata.
//!
//! Indexes are not written but made again on reading.

use super::tenant_index::Tenants;
use super::{ClusterState, DeletedQueue, Removal};
use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::{Coded, fields};
use crate::placement::first_replicas::{everywhere, place};
use crate::record::cluster::{ClusterRecord, ClusterSettings, WITHOUT_PLACEMENT};
use crate::record::queue::{QueueRecord, version_of};
use hikyaku_queue::{Feature, FormatLevel};

/// Metadata without move tasks.
const CHECKPOINT_VERSION: u8 = 5;

/// Checkpoints up to this version have no replicas: every group is on every node.
const WITHOUT_REPLICAS: u8 = 2;

/// Checkpoints up to this version have no records of tenants.
const WITHOUT_TENANTS: u8 = 4;

/// Adds the format level and the time of day. Written only at higher levels, when every member can
/// read it. From here on the level decides what follows.
const WITH_LEVEL: u8 = 7;

impl ClusterState {
    /// Writes the state; the caller appends the answers to requests.
    pub(crate) fn write(&self) -> Writer {
        let version = match self.formats.supports(Feature::MetadataLevel) {
            false => version_of(self.queues.values(), CHECKPOINT_VERSION),
            true => WITH_LEVEL,
        };
        let mut writer = Writer::versioned(version);
        writer.u64(self.now);
        writer.u64(self.applied);
        writer.u64(self.revision);
        writer.u64(self.next_queue);
        self.write_cluster(&mut writer);
        self.settings.write(&mut writer);
        if version >= WITH_LEVEL {
            self.formats.write(&mut writer);
            writer.i64(self.day_offset_ms);
        }
        self.tenants.write(&mut writer, self.formats);
        writer.count(self.queues.len());
        for record in self.queues.values() {
            record.write(&mut writer, version);
        }
        self.write_removed(&mut writer);
        self.pending.write(&mut writer);
        writer
    }

    /// Reads what [`ClusterState::write`] wrote, and returns the reader for what follows.
    pub(crate) fn read(bytes: &[u8]) -> Result<(Self, Reader<'_>), DecodeError> {
        let (mut reader, version) = Reader::up_to(bytes, WITH_LEVEL)?;
        let mut state = Self::new();
        state.now = reader.u64()?;
        state.applied = reader.u64()?;
        state.revision = reader.u64()?;
        state.next_queue = reader.u64()?;
        state.read_cluster(&mut reader, version)?;
        state.settings = ClusterSettings::read(&mut reader)?;
        if version >= WITH_LEVEL {
            state.formats = FormatLevel::read(&mut reader)?;
            state.day_offset_ms = reader.i64()?;
        }
        if version > WITHOUT_TENANTS {
            state.tenants = Tenants::read(&mut reader, state.formats)?;
        }
        for _ in 0..reader.count()? {
            state.restore(QueueRecord::read(&mut reader, version)?)?;
        }
        state.read_removed(&mut reader)?;
        state.pending = Coded::read(&mut reader)?;
        Ok((state, reader))
    }

    /// Finds the outdated queues, once everything is read.
    pub(crate) fn restore_outdated(&mut self) {
        if self.formats.supports(Feature::IncrementalUpdates) {
            self.find_outdated();
        }
    }

    fn write_cluster(&self, writer: &mut Writer) {
        self.cluster.write(writer);
        writer.u64(self.cluster_revision);
        self.groups.write(writer);
    }

    fn read_cluster(&mut self, reader: &mut Reader<'_>, version: u8) -> Result<(), DecodeError> {
        let old = version <= WITHOUT_REPLICAS;
        if reader.flag()? {
            let version = if old {
                WITHOUT_PLACEMENT
            } else {
                ClusterRecord::VERSION
            };
            self.cluster = Some(ClusterRecord::read_version(reader, version)?);
        }
        self.cluster_revision = reader.u64()?;
        if old {
            if let Some(cluster) = &self.cluster {
                self.groups = place(&everywhere(cluster), self.cluster_revision);
            }
            return Ok(());
        }
        self.groups = Coded::read(reader)?;
        Ok(())
    }

    fn restore(&mut self, record: QueueRecord) -> Result<(), DecodeError> {
        let queue = record.descriptor.id;
        let names = self.names.entry(record.tenant).or_default();
        if names.insert(record.name.clone(), queue).is_some() {
            return Err(DecodeError::Repeated("queue name"));
        }
        if self.revisions.insert(record.revision, queue).is_some() {
            return Err(DecodeError::Repeated("revision"));
        }
        if !record.descriptor.draining.is_empty() {
            self.draining.insert(queue);
        }
        if record.active_move().is_some() {
            self.moving.insert((record.tenant, queue));
        }
        self.sources.index(&record);
        self.fingerprints ^= record.fingerprint();
        if self.queues.insert(queue, record).is_some() {
            return Err(DecodeError::Repeated("queue id"));
        }
        Ok(())
    }

    fn write_removed(&self, writer: &mut Writer) {
        writer.u64(self.forgotten_revision);
        self.removals.write(writer);
        writer.count(self.deleted.len());
        self.deleted.values().for_each(|it| it.write(writer));
    }

    fn read_removed(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        self.forgotten_revision = reader.u64()?;
        self.removals = Coded::read(reader)?;
        for (revision, removal) in &self.removals {
            if self.queue_by_name(removal.tenant, &removal.name).is_none() {
                let name = (removal.tenant, removal.name.clone());
                self.freed_names.insert(name, *revision);
            }
        }
        for deleted in Vec::<DeletedQueue>::read(reader)? {
            self.deleted.insert(deleted.descriptor.id, deleted);
        }
        Ok(())
    }
}

fields! { Removal { queue, tenant, name, at_ms } }
fields! { DeletedQueue { descriptor, revision } }
