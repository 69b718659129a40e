//! Plans the commands that bring rolled-back metadata level with the partitions.
//!
//! After a forced recovery or a restore from disk images, partitions may hold queues and descriptor versions that
//! the metadata no longer knows. The plans use only ordinary commands of the current format level, so every
//! member applies them alike. Each plan is one log entry; the caller applies it and plans again.

use std::collections::BTreeMap;

use hikyaku_queue::{
    Descriptor, Extensions, Feature, QueueId, QueueKind, QueueOptions, QueueState,
};

use crate::command::Command;
use crate::command::queue::accept_transfers::AcceptTransfers;
use crate::command::queue::adopt_generations::AdoptGenerations;
use crate::command::queue::create_queue::{CreateQueue, Hint, PlaceQueue};
use crate::command::queue::delete_queue::DeleteQueue;
use crate::command::queue::set_attributes::SetAttributes;
use crate::command::tenant::create_tenant::CreateTenant;
use crate::command::tenant::set_tenant_state::SetTenantState;
use crate::record::attributes::{Attributes, INTERNAL_VISIBILITY_TIMEOUT_MS};
use crate::record::flow_control;
use crate::record::hidden::{QueueRole, SUBSCRIPTIONS_REVISION};
use crate::record::queue::QueueRecord;
use crate::record::tenant::TenantState;
use crate::record::tenant_id::TenantId;
use crate::state::ClusterState;

/// The tenant that receives queues whose owner is unknown. It is created without access keys.
pub const LOST_AND_FOUND: &str = "lost-and-found";

/// Queue ids or descriptor versions that one entry skips.
const SKIPS_PER_ENTRY: u64 = 32;

/// The longest retention, 14 days, which gives an operator time to find the owner.
const ORPHAN_RETENTION_MS: u64 = 1_209_600_000;

impl ClusterState {
    /// The id that the next new queue gets.
    pub fn next_queue(&self) -> QueueId {
        QueueId(self.next_queue)
    }

    /// How many queues the tenant [`LOST_AND_FOUND`] has.
    pub fn orphaned_queues(&self) -> usize {
        let tenant = self.tenants.named(LOST_AND_FOUND);
        let names = tenant.and_then(|tenant| self.names.get(&tenant));
        names.map_or(0, BTreeMap::len)
    }

    /// Whether a descriptor held by a partition comes from a change that this state lacks.
    pub fn is_behind(&self, held: &Descriptor) -> bool {
        let Some(QueueRecord { descriptor, .. }) = self.queue(held.id) else {
            return held.id >= self.next_queue();
        };
        match held.state {
            // Version 1 only marks a dead-letter queue that the metadata did not know when it was asked.
            QueueState::Deleted => held.version > 1,
            QueueState::Active if held.version == descriptor.version => {
                // A slice may keep the kind that it was created with.
                let kind = descriptor.kind;
                *descriptor
                    != Descriptor {
                        kind,
                        ..held.clone()
                    }
            }
            QueueState::Active => held.version > descriptor.version,
        }
    }

    /// Moves a live queue towards a version above `held`, since partitions ignore all others. No message is lost:
    /// the queue keeps the longer retention, the options and all partitions. Empty when there is nothing to do.
    pub fn plan_catch_up(&self, held: &Descriptor) -> Vec<Command> {
        let queue = held.id;
        let Some(record) = self.queue(queue).filter(|_| self.is_behind(held)) else {
            return Vec::new();
        };
        if held.state == QueueState::Deleted {
            return vec![Command::DeleteQueue(DeleteQueue { queue })];
        }
        let adoption = AdoptGenerations { held: held.clone() };
        if adoption.applies_to(record, self) {
            return vec![Command::AdoptGenerations(adoption)];
        }
        let known = &record.descriptor;
        let partitions = held
            .visited()
            .filter(|_| self.formats.supports(Feature::MessageOperations))
            .filter(|partition| known.visited().all(|it| it != *partition))
            .map(|partition| Command::AcceptTransfers(AcceptTransfers { queue, partition }));
        // Without them a partition would drop its history, or start an earlier replay again.
        let mut options = Extensions::default();
        for (tag, value) in held.extensions.iter() {
            if tag.level() == Feature::QueueOptions.level() && tag.level() <= self.formats {
                options.set(tag, Some(value.to_vec()));
            }
        }
        let options = self.with_flow_control(options, record, held);
        // Only a change raises the version, so the timeout alternates and ends at the held value.
        let changes = (held.version - known.version + 2).min(SKIPS_PER_ENTRY);
        let versions = (0..changes).rev().map(|remaining| {
            let attributes = Attributes {
                visibility_timeout_ms: Some(held.visibility_timeout_ms + remaining % 2),
                delay_ms: Some(held.delay_ms),
                retention_ms: Some(held.retention_ms.max(known.retention_ms)),
                ..options.clone()
            };
            Command::SetAttributes(SetAttributes { queue, attributes })
        });
        partitions.chain(versions).collect()
    }

    /// Adds the flow control of `held` to the options, and resets the older attributes of the record that exclude it.
    fn with_flow_control(
        &self,
        options: Extensions,
        record: &QueueRecord,
        held: &Descriptor,
    ) -> Attributes {
        let mut attributes = Attributes {
            tagged: options,
            ..Attributes::default()
        };
        if !self.formats.supports(Feature::FlowControl) {
            return attributes;
        }
        let held_options = QueueOptions::of(&held.extensions);
        let priorities = held_options
            .limits
            .is_per_group()
            .then_some(QueueOptions::PRIORITIES);
        let tags = flow_control::TAGS.into_iter().chain(priorities);
        for tag in tags.filter(|tag| tag.level() <= self.formats) {
            let value = held.extensions.get(tag).unwrap_or_default();
            attributes.tagged.set(tag, Some(value.to_vec()));
        }
        if record.settings.spread_width > 1
            && flow_control::needs_one_partition(&held_options, false)
        {
            attributes.spread_width = Some(0);
        }
        attributes
    }

    /// Uses up queue ids below `until`. No partition may have a slice of them: it would be dropped.
    pub fn plan_skip(&self, until: QueueId) -> Vec<Command> {
        let ids = self.next_queue..until.0.min(self.next_queue + SKIPS_PER_ENTRY);
        let skip = |id| {
            let create = CreateQueue {
                tenant: TenantId::DEFAULT,
                // No client can choose a name with a space.
                name: format!("skipped {id}"),
                fifo: false,
                attributes: Attributes::default(),
                tags: BTreeMap::new(),
            };
            let delete = DeleteQueue { queue: QueueId(id) };
            [Command::CreateQueue(create), Command::DeleteQueue(delete)]
        };
        ids.flat_map(skip).collect()
    }

    /// Recreates a queue from a catalogue copy. `None` unless its id is the next one and its owner can have it.
    pub fn plan_restore(&self, lost: &QueueRecord) -> Option<Command> {
        match lost.role() {
            QueueRole::Queue | QueueRole::Topic => {}
            role @ (QueueRole::Bus | QueueRole::ScheduleGroup) => {
                if role.level() > self.formats {
                    return None;
                }
            }
            // The subscription of a buffer is lost too.
            QueueRole::Buffer => return None,
        }
        let is_possible = lost.descriptor.id == self.next_queue()
            && self.takes_queues(lost.tenant)
            && self.queue_by_name(lost.tenant, &lost.name).is_none()
            && self.name_taken_for(lost.tenant, &lost.name).is_none();
        is_possible.then(|| {
            let create = CreateQueue {
                tenant: lost.tenant,
                name: lost.name.clone(),
                fifo: lost.is_fifo(),
                attributes: Attributes::of(lost, self.formats),
                tags: lost.tags.clone(),
            };
            if !self.formats.supports(Feature::SharedPartitions) {
                return Command::CreateQueue(create);
            }
            // The spread does not follow from the id, and message groups have to stay on their partitions.
            Command::PlaceQueue(PlaceQueue {
                create,
                limit: None,
                hint: Hint::Restore(lost.descriptor.spread.clone()),
            })
        })
    }

    /// Recreates an internal or hidden queue whose name is unknown or taken, so that its entries expire without becoming visible
    /// in [`LOST_AND_FOUND`]. `None` for any other queue.
    pub fn plan_internal_adoption(&self, held: &Descriptor) -> Option<Command> {
        let is_hidden = held.extensions.get(SUBSCRIPTIONS_REVISION).is_some();
        (is_hidden || held.visibility_timeout_ms >= INTERNAL_VISIBILITY_TIMEOUT_MS).then(|| {
            Command::CreateQueue(CreateQueue {
                tenant: TenantId::SYSTEM,
                name: format!("recovered-{}", self.next_queue),
                fifo: false,
                attributes: Attributes::internal(held.retention_ms),
                tags: BTreeMap::new(),
            })
        })
    }

    /// The next step towards giving the next queue id to [`LOST_AND_FOUND`]. `lost` is the queue's former record,
    /// if known, and `unused` the id for that tenant if it has to be created.
    pub fn plan_adoption(
        &self,
        kind: QueueKind,
        lost: Option<&QueueRecord>,
        unused: TenantId,
    ) -> Command {
        let Some(tenant) = self.tenants.named(LOST_AND_FOUND) else {
            let (tenant, name) = (unused, LOST_AND_FOUND.to_owned());
            return Command::CreateTenant(CreateTenant { tenant, name });
        };
        if !self.takes_queues(tenant) {
            let state = TenantState::Active;
            return Command::SetTenantState(SetTenantState { tenant, state });
        }
        let fifo = kind != QueueKind::Standard;
        let suffix = if fifo { ".fifo" } else { "" };
        let origin = lost.map(|it| ("origin".to_owned(), format!("{}/{}", it.tenant, it.name)));
        Command::CreateQueue(CreateQueue {
            tenant,
            name: format!("recovered-{}{suffix}", self.next_queue),
            fifo,
            attributes: Attributes {
                retention_ms: Some(ORPHAN_RETENTION_MS),
                ..Attributes::default()
            },
            tags: origin.into_iter().collect(),
        })
    }
}
