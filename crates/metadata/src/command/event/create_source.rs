//! CreateSource: creates the hidden queue of an event bus or a schedule group.

use std::collections::BTreeMap;

use hikyaku_queue::{Feature, QueueId};

use super::error::EventError;
use super::limits;
use crate::coded::fields;
use crate::command::queue::create_queue::{CreateQueue, Hint};
use crate::placement::spread::FIFO_SPREAD;
use crate::record::attributes::Attributes;
use crate::record::event_source::{DEFAULT_SOURCE_NAME, DEFINITION, SOURCE_MARKER, SourceKind};
use crate::record::hidden::SUBSCRIPTIONS_REVISION;
use crate::record::tenant_id::TenantId;
use crate::state::ClusterState;

/// Creates an event source. A bus spreads with its load; a group gets a partition for each node, and keeps them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateSource {
    /// What to create.
    pub kind: SourceKind,
    /// The owner.
    pub tenant: TenantId,
    /// Its own name, which the gateway has checked.
    pub name: String,
    /// Its settings, in the format of its API.
    pub definition: String,
    /// The first tags.
    pub tags: BTreeMap<String, String>,
}

impl CreateSource {
    /// A source without settings and tags.
    pub fn new(kind: SourceKind, tenant: TenantId, name: &str) -> Self {
        Self {
            kind,
            tenant,
            name: name.to_owned(),
            definition: String::new(),
            tags: BTreeMap::new(),
        }
    }

    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<QueueId, EventError> {
        if !state.formats.supports(Feature::Events) {
            return Err(EventError::NotFinalized);
        }
        let cluster = state.cluster().ok_or(EventError::NotFounded)?;
        if !state.takes_queues(self.tenant) {
            return Err(EventError::TenantNotActive);
        }
        let name = self.kind.role().record_name(&self.name);
        if state.queue_by_name(self.tenant, &name).is_some() {
            return Err(EventError::Exists);
        }
        limits::check_tags(&self.tags)?;
        if self.name != DEFAULT_SOURCE_NAME {
            limits::check_new_source(state, self.kind, self.tenant)?;
        }
        let nodes = cluster.nodes.iter().filter(|node| node.takes_replicas());
        let nodes = u32::try_from(nodes.count()).unwrap_or(u32::MAX);
        let spread_width = match self.kind {
            SourceKind::Bus => None,
            SourceKind::ScheduleGroup => Some(nodes.clamp(1, FIFO_SPREAD)),
        };
        let mut attributes = Attributes {
            spread_width,
            ..Attributes::default()
        };
        attributes.tagged.set(SUBSCRIPTIONS_REVISION, Some(vec![0]));
        attributes.tagged.set(SOURCE_MARKER, Some(vec![0]));
        attributes
            .tagged
            .set(DEFINITION, Some(self.definition.into_bytes()));
        let create = CreateQueue {
            tenant: self.tenant,
            name,
            fifo: false,
            attributes,
            tags: self.tags,
        };
        let mut record = create.place(spread_width.unwrap_or(1), Hint::NONE, state);
        state.date_after_namesakes(&mut record);
        let source = record.descriptor.id;
        state.add(record);
        Ok(source)
    }
}

fields! { CreateSource { kind, tenant, name, definition, tags } }
