//! CreateQueue: creates a queue, or finds the existing one of that name.
//!
//! The first few sources of a dead-letter queue get its home partition, so that it needs no guest partition. Further ones
//! are placed like any other queue: many backends have one dead-letter queue for all their queues.
//!
//! As SQS does (though not as it documents), creating an existing queue compares only the given
//! attributes with the current values. Tags are not compared.

use crate::coded::{fields, variants};
use crate::placement::rows::Rows;
use crate::placement::spread::{first_width, is_spread, spread_from};
use crate::record::attributes::{AttributeError, AttributeName, Attributes};
use crate::record::cluster::ClusterRecord;
use crate::record::flow_control;
use crate::record::hidden::QueueRole;
use crate::record::kept_width::KeptWidth;
use crate::record::limits::Limit;
use crate::record::queue::{IN_FLIGHT_LIMIT, QueueRecord, Settings};
use crate::record::tenant_id::TenantId;
use crate::state::ClusterState;
use hikyaku_queue::{
    DeduplicationScope, Descriptor, Extensions, Feature, FormatLevel, PartitionId, Paused, QueueId,
    QueueKind, QueueOptions, QueueState,
};
use std::collections::BTreeMap;

const DEFAULT_VISIBILITY_TIMEOUT_MS: u64 = 30_000;
const DEFAULT_RETENTION_MS: u64 = 345_600_000;

/// Sources that get the home partition of their dead-letter queue.
/// Further ones are placed like any queue. A backend with one dead-letter queue for all its queues would otherwise have
/// them all on one partition, and so on one leader.
const SOURCES_AT_HOME: usize = 8;

/// Creates a queue on its home partition, or on more if its kind or its owner asks for it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateQueue {
    /// The owner.
    pub tenant: TenantId,
    /// The name, which the gateway has checked.
    pub name: String,
    /// Whether it is a FIFO queue.
    pub fifo: bool,
    /// The given attributes; all others get SQS's defaults.
    pub attributes: Attributes,
    /// The first tags.
    pub tags: BTreeMap<String, String>,
}

/// Like [`CreateQueue`], with a queue limit from the configuration of the proposing node. The tenant's own applies too.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateQueueWithin {
    /// The queue.
    pub create: CreateQueue,
    /// The most queues that its tenant may have.
    pub limit: u64,
}

/// Like [`CreateQueueWithin`], with what the metadata leader knows about the best place for the queue. Requires
/// [`Feature::SharedPartitions`]; the hint is ignored without it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlaceQueue {
    /// The queue.
    pub create: CreateQueue,
    /// The most queues that its tenant may have, besides the tenant's own limit.
    pub limit: Option<u64>,
    /// Where to place it.
    pub hint: Hint,
}

/// Where to place a new queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Hint {
    /// On these partitions only if there are too few others.
    Avoid(Vec<PartitionId>),
    /// On this spread, which the queue had before the metadata lost it. Ignored unless it is a valid one.
    Restore(Vec<PartitionId>),
}

impl Hint {
    pub(crate) const NONE: Self = Self::Avoid(Vec::new());
}

/// The queue of that name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Created {
    /// Its id.
    pub queue: QueueId,
    /// Whether it existed before.
    pub existed: bool,
}

/// Why the queue was not created.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CreateQueueError {
    /// A queue of this name exists and has another value for a given attribute.
    #[error("a queue with this name already exists with a different {0}")]
    ExistsWithDifferent(AttributeName),
    /// A queue of this name was deleted too recently.
    #[error("a queue with this name was deleted recently; the name can be reused in {wait_ms} ms")]
    DeletedRecently {
        /// How long until the name can be used, in ms.
        wait_ms: u64,
    },
    /// The attributes contradict each other.
    #[error(transparent)]
    Attributes(#[from] AttributeError),
    /// The cluster is not founded.
    #[error("the cluster is not bootstrapped yet")]
    NotFounded,
    /// Its owner is suspended or deleted.
    #[error("the tenant is not active")]
    TenantNotActive,
    /// Its owner has as many queues as it may. Requires [`Feature::TenantLimits`].
    #[error("the tenant has reached its limit of {limit} queues")]
    TooManyQueues {
        /// The lowest limit that applies.
        limit: u64,
    },
}

impl CreateQueueWithin {
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<Created, CreateQueueError> {
        self.create
            .apply_within(Some(self.limit), Hint::NONE, state)
    }
}

impl PlaceQueue {
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<Created, CreateQueueError> {
        self.create.apply_within(self.limit, self.hint, state)
    }
}

impl CreateQueue {
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<Created, CreateQueueError> {
        self.apply_within(None, Hint::NONE, state)
    }

    fn apply_within(
        self,
        limit: Option<u64>,
        hint: Hint,
        state: &mut ClusterState,
    ) -> Result<Created, CreateQueueError> {
        self.attributes
            .check(self.fifo, &Settings::default(), state.formats)?;
        let options = QueueOptions::of(&self.attributes.tagged);
        let asked = self.attributes.spread_width.unwrap_or(0);
        flow_control::check(
            &options,
            self.fifo,
            if self.fifo { 0 } else { asked as usize },
        )?;
        if self.fifo && !matches!(hint, Hint::Restore(_)) {
            self.check_fifo_width(asked, &options)?;
        }
        if !state.takes_queues(self.tenant) {
            return Err(CreateQueueError::TenantNotActive);
        }
        if let Some(record) = state.queue_by_name(self.tenant, &self.name) {
            return self.compare(record);
        }
        let Some(cluster) = state.cluster() else {
            return Err(CreateQueueError::NotFounded);
        };
        let width = self.width(cluster, state.formats);
        if let Some(wait_ms) = state.name_taken_for(self.tenant, &self.name) {
            return Err(CreateQueueError::DeletedRecently { wait_ms });
        }
        let own_limit = state.records.limits_of(self.tenant).get(Limit::Queues);
        if let Some(limit) = limit.into_iter().chain(own_limit).min()
            && QueueRole::split(&self.name).0.counts_as_queue()
            && state.limited_queues(self.tenant) as u64 >= limit
        {
            return Err(CreateQueueError::TooManyQueues { limit });
        }
        let mut record = self.place(width, hint, state);
        state.date_after_namesakes(&mut record);
        let queue = record.descriptor.id;
        state.add(record);
        Ok(Created {
            queue,
            existed: false,
        })
    }

    fn check_fifo_width(&self, asked: u32, options: &QueueOptions) -> Result<(), AttributeError> {
        if asked > 0
            && self.attributes.deduplication_scope != Some(DeduplicationScope::MessageGroup)
        {
            return Err(AttributeError::KeepsWidth(KeptWidth::QueueScope));
        }
        if asked > 1 && flow_control::needs_one_partition(options, true) {
            return Err(AttributeError::FlowControlWithSpread);
        }
        Ok(())
    }

    /// The record of the new queue, with its id and partitions.
    pub(crate) fn place(self, width: u32, hint: Hint, state: &mut ClusterState) -> QueueRecord {
        let queue = state.next_queue_id();
        let spread = self.spread(queue, width, hint, state);
        self.record(queue, spread, state.time_of_day())
    }

    fn compare(&self, record: &QueueRecord) -> Result<Created, CreateQueueError> {
        let different = if self.fifo != record.is_fifo() {
            Some(AttributeName::FifoQueue)
        } else {
            self.attributes
                .first_difference(&record.settings, &record.descriptor)
        };
        match different {
            Some(name) => Err(CreateQueueError::ExistsWithDifferent(name)),
            None => Ok(Created {
                queue: record.descriptor.id,
                existed: true,
            }),
        }
    }

    fn spread(
        &self,
        queue: QueueId,
        width: u32,
        hint: Hint,
        state: &ClusterState,
    ) -> Vec<PartitionId> {
        let (home, partitions) = (self.home(state), state.partitions());
        let Some(rows) = Rows::of(state) else {
            return spread_from(home, queue, partitions, width);
        };
        let crowded = match hint {
            Hint::Restore(spread) if is_spread(&spread, partitions) => return spread,
            Hint::Restore(_) => Vec::new(),
            Hint::Avoid(crowded) => crowded,
        };
        let home = home.filter(|it| !crowded.contains(it));
        let home = home.unwrap_or_else(|| rows.home(queue, &crowded));
        rows.resize(queue, &[home], width, &crowded)
    }

    /// The home of the dead-letter queue, if it exists already and has few sources there.
    fn home(&self, state: &ClusterState) -> Option<PartitionId> {
        let target = self.attributes.redrive_target.as_ref()?.as_ref()?;
        let target = state.queue_by_name(self.tenant, &target.queue)?;
        let home = target.descriptor.spread.first().copied()?;
        let sources = state.sources.visiting(target, home);
        let has_many = sources.take(SOURCES_AT_HOME).count() == SOURCES_AT_HOME;
        (!has_many || !state.formats.supports(Feature::SpreadSources)).then_some(home)
    }

    /// The number of partitions. Message groups need no more than there are nodes to lead them: each further partition
    /// makes the entries smaller, so that a message costs more.
    pub(crate) fn width(&self, cluster: &ClusterRecord, formats: FormatLevel) -> u32 {
        let options = QueueOptions::of(&self.attributes.tagged);
        if flow_control::needs_one_partition(&options, self.fifo) {
            return 1;
        }
        let asked = self.attributes.spread_width.unwrap_or(0);
        let width = first_width(self.kind(), asked);
        if !self.fifo || asked > 0 || !formats.supports(Feature::FifoWidthByNodes) {
            return width;
        }
        width.min(cluster.active_nodes()).max(1)
    }

    fn record(self, queue: QueueId, spread: Vec<PartitionId>, now: u64) -> QueueRecord {
        let mut descriptor = Descriptor {
            id: queue,
            version: 1,
            state: QueueState::Active,
            kind: self.kind(),
            visibility_timeout_ms: DEFAULT_VISIBILITY_TIMEOUT_MS,
            delay_ms: 0,
            retention_ms: DEFAULT_RETENTION_MS,
            purge_epoch: 0,
            in_flight_limit: IN_FLIGHT_LIMIT,
            spread,
            draining: Vec::new(),
            guests: Vec::new(),
            redrive: None,
            move_order: None,
            paused: Paused::default(),
            extensions: Extensions::default(),
        };
        let mut settings = Settings::default();
        self.attributes.apply(&mut settings, &mut descriptor);
        QueueRecord {
            tenant: self.tenant,
            name: self.name,
            descriptor,
            settings,
            tags: self.tags,
            created_at_ms: now,
            modified_at_ms: now,
            purged_at_ms: None,
            revision: 0,
            moves: Vec::new(),
        }
    }

    fn kind(&self) -> QueueKind {
        if !self.fifo {
            return QueueKind::Standard;
        }
        let scope = self.attributes.deduplication_scope;
        QueueKind::Fifo {
            dedup_scope: scope.unwrap_or(DeduplicationScope::Queue),
        }
    }
}

fields! { CreateQueue { tenant, name, fifo, attributes, tags } }

fields! { CreateQueueWithin { create, limit } }

fields! { PlaceQueue { create, limit, hint } }

variants!(Hint, "placement hint", {
    1 => Avoid(partitions),
    2 => Restore(spread),
});

fields! { Created { queue, existed } }

variants!(CreateQueueError, "error of creating a queue", {
    1 => ExistsWithDifferent(name),
    2 => DeletedRecently { wait_ms },
    3 => Attributes(error),
    4 => NotFounded,
    5 => TenantNotActive,
    6 => TooManyQueues { limit },
});
