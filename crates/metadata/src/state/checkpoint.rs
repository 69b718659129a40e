//! Checkpoints and snapshots of the metadata.
//!
//! Indexes are not written but made again on reading.

use super::queues::count_topic;
use super::rule_totals::RuleTotals;
use super::{ClusterState, DeletedQueue};
use crate::catalogue::record::Layout;
use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::{Coded, fields};
use crate::placement::first_replicas::{everywhere, place};
use crate::record::cluster::{ClusterRecord, ClusterSettings, WITHOUT_PLACEMENT};
use crate::record::queue::version_of;
use hikyaku_queue::{Feature, FormatLevel};

/// Metadata without move tasks.
const CHECKPOINT_VERSION: u8 = 5;

/// Checkpoints up to this version have no replicas: every group is on every node.
const WITHOUT_REPLICAS: u8 = 2;

/// Adds the format level and the time of day. Written only at higher levels, when every member can
/// read it. From here on the level decides what follows.
const WITH_LEVEL: u8 = 7;

impl ClusterState {
    /// Writes the state; the caller appends the answers to requests.
    pub(crate) fn write(&self) -> Writer {
        let version = match self.formats.supports(Feature::MetadataLevel) {
            false => version_of(self.records.queues.values(), CHECKPOINT_VERSION),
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
        let layout = Layout {
            version,
            level: self.formats,
        };
        for table in self.records.tables() {
            table.write_records(&mut writer, layout);
        }
        self.write_removed(&mut writer, layout);
        self.pending.write(&mut writer);
        if self.formats.supports(Feature::ConditionalChanges) {
            self.idempotency_keys.write(&mut writer);
        }
        if self.formats.supports(Feature::EffectiveTime) {
            self.held_time.write(&mut writer);
            self.latest_change_ms.write(&mut writer);
        }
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
            if !state.formats.supports(Feature::MetadataLevel) {
                return Err(DecodeError::Impossible(
                    "a checkpoint stores its format level from level 2 on",
                ));
            }
        }
        let layout = Layout {
            version,
            level: state.formats,
        };
        for table in state.records.tables_mut() {
            table.read_records(&mut reader, layout)?;
        }
        state.restore_indexes()?;
        state.read_removed(&mut reader, layout)?;
        state.pending = Coded::read(&mut reader)?;
        if state.formats.supports(Feature::ConditionalChanges) {
            state.idempotency_keys = Coded::read(&mut reader)?;
        }
        if state.formats.supports(Feature::EffectiveTime) {
            state.held_time = Coded::read(&mut reader)?;
            state.latest_change_ms = Coded::read(&mut reader)?;
        }
        Ok((state, reader))
    }

    /// Finds the outdated queues, once everything is read.
    pub(crate) fn restore_outdated(&mut self) {
        if self.formats.supports(Feature::IncrementalUpdates) {
            self.find_outdated();
        }
    }

    fn write_cluster(&self, writer: &mut Writer) {
        self.records.cluster.write(writer);
        writer.u64(self.cluster_revision);
        self.records.groups.write(writer);
    }

    fn read_cluster(&mut self, reader: &mut Reader<'_>, version: u8) -> Result<(), DecodeError> {
        let old = version <= WITHOUT_REPLICAS;
        if reader.flag()? {
            let version = if old {
                WITHOUT_PLACEMENT
            } else {
                ClusterRecord::VERSION
            };
            self.records.cluster = Some(ClusterRecord::read_version(reader, version)?);
        }
        self.cluster_revision = reader.u64()?;
        if old {
            if let Some(cluster) = &self.records.cluster {
                self.records.groups = place(&everywhere(cluster), self.cluster_revision);
            }
            return Ok(());
        }
        self.records.groups = Coded::read(reader)?;
        Ok(())
    }

    fn restore_indexes(&mut self) -> Result<(), DecodeError> {
        for record in self.records.tenants.values() {
            self.tenants.restore(record)?;
        }
        for record in self.records.subscriptions.values() {
            self.subscription_index.index(record);
        }
        self.rule_totals = RuleTotals::of(self.records.rules.values());
        self.iam_role_bytes = self.sum_iam_role_bytes();
        for record in self.records.grants.values() {
            self.former_grants.add(record);
            if record.is_role_deletion() {
                self.role_deletions.insert(record.key);
            }
        }
        for token in self.records.tokens.values() {
            self.tenants.index_token(token, true);
        }
        for record in self.records.queues.values() {
            let queue = record.descriptor.id;
            let names = self.names.entry(record.tenant).or_default();
            if names.insert(record.name.clone(), queue).is_some() {
                return Err(DecodeError::Repeated("queue name"));
            }
            if record.is_changing_spread() {
                self.draining.insert(queue);
            }
            if record.active_move().is_some() {
                self.moving.insert((record.tenant, queue));
            }
            self.sources.index(record);
            self.occupancy.index(record);
            self.role_principals.index(record);
            count_topic(&mut self.topic_counts, record, 1);
        }
        Ok(())
    }

    fn write_removed(&self, writer: &mut Writer, layout: Layout) {
        writer.u64(self.forgotten_revision);
        for table in self.records.tables() {
            table.write_removals(writer, layout);
        }
        writer.count(self.deleted.len());
        self.deleted.values().for_each(|it| it.write(writer));
    }

    fn read_removed(&mut self, reader: &mut Reader<'_>, layout: Layout) -> Result<(), DecodeError> {
        self.forgotten_revision = reader.u64()?;
        for table in self.records.tables_mut() {
            table.read_removals(reader, layout)?;
        }
        for (revision, removal) in &self.records.queues.removals {
            let (tenant, name) = &removal.remains;
            if self.queue_by_name(*tenant, name).is_none() {
                self.freed_names.insert(removal.remains.clone(), *revision);
            }
        }
        for deleted in Vec::<DeletedQueue>::read(reader)? {
            self.deleted.insert(deleted.descriptor.id, deleted);
        }
        Ok(())
    }
}

fields! { DeletedQueue { descriptor, revision } }
