//! Event sources: event buses and schedule groups. Each is a hidden standard queue, which holds timers and outboxes.

use hikyaku_queue::{ExtensionTag, Feature, PartitionId};

use crate::catalogue::Records;
use crate::coded::variants;
use crate::record::hidden::QueueRole;
use crate::record::limits::Limit;
use crate::record::queue::QueueRecord;
use hikyaku_queue::message_group_partition;

/// The name of the bus and the group that every tenant has. Their records are created by their first write.
pub const DEFAULT_SOURCE_NAME: &str = "default";

/// The descriptor field with the settings that only the API of a source reads.
pub(crate) const DEFINITION: ExtensionTag = ExtensionTag::new(Feature::Events, 64);

/// Set in every source's descriptor, so that an older `hikyaku backup` rejects the record instead of taking it for a queue.
pub(crate) const SOURCE_MARKER: ExtensionTag = ExtensionTag::new(Feature::Events, 65);

/// A kind of event source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SourceKind {
    /// An event bus.
    Bus,
    /// A schedule group.
    ScheduleGroup,
}

impl SourceKind {
    /// Both kinds.
    pub const ALL: [Self; 2] = [Self::Bus, Self::ScheduleGroup];

    /// The role of its queue records.
    pub const fn role(self) -> QueueRole {
        match self {
            Self::Bus => QueueRole::Bus,
            Self::ScheduleGroup => QueueRole::ScheduleGroup,
        }
    }

    /// The limit on their number.
    pub const fn limit(self) -> Limit {
        match self {
            Self::Bus => Limit::EventBuses,
            Self::ScheduleGroup => Limit::ScheduleGroups,
        }
    }

    /// The value of that limit while it is unset, as at AWS.
    pub const fn default_limit(self) -> u64 {
        match self {
            Self::Bus => 100,
            Self::ScheduleGroup => 500,
        }
    }
}

impl QueueRecord {
    /// Which kind of event source it is, if any.
    pub fn source_kind(&self) -> Option<SourceKind> {
        let role = self.role();
        SourceKind::ALL.into_iter().find(|kind| kind.role() == role)
    }

    /// The settings of an event source, in the format of its API; empty without any.
    pub fn definition(&self) -> &str {
        self.descriptor
            .extensions
            .text(DEFINITION)
            .unwrap_or_default()
    }

    /// Whether this is a default schedule group that a restore may fill. Its owner cannot delete it.
    pub fn is_fillable_default_group(&self) -> bool {
        QueueRole::split(&self.name) == (QueueRole::ScheduleGroup, DEFAULT_SOURCE_NAME)
            && self
                .restore_origin()
                .is_none_or(|origin| origin.is_complete)
    }

    /// The partition of the timer with this key. It never changes: a group's spread is fixed, and a bus keeps its home.
    pub fn timer_partition(&self, key: &str) -> PartitionId {
        let spread = &self.descriptor.spread;
        match self.role() == QueueRole::ScheduleGroup {
            true => message_group_partition(self.descriptor.id, spread, key),
            false => spread[0],
        }
    }
}

impl Records {
    /// Whether this is a default bus that holds nothing, so that a restore of `backup` may replace it. Its owner cannot
    /// delete it.
    pub fn is_blank_default_bus(&self, record: &QueueRecord, backup: &str) -> bool {
        QueueRole::split(&record.name) == (QueueRole::Bus, DEFAULT_SOURCE_NAME)
            && record.tags.is_empty()
            && record.definition().is_empty()
            && record
                .restore_origin()
                .is_none_or(|origin| origin.is_complete && origin.backup != backup)
            && self.rules.of_bus(record.descriptor.id).next().is_none()
    }
}

variants!(SourceKind, "kind of event source", {
    1 => Bus,
    2 => ScheduleGroup,
});
