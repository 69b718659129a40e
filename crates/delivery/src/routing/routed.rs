//! A resolved event, and how several share a command.

use std::collections::BTreeMap;

use crate::BodyCharge;
use crate::EMIT_BODIES_MAX;
use bytes::Bytes;
use hikyaku_cluster::LaneCopies;
use hikyaku_metadata::TenantId;
use hikyaku_queue::{Emission, EmitRoute};

use crate::costs::BYTES_PER_COPY;

/// An event or a tick with its routes. It fits into a command.
#[derive(Debug, Default)]
pub struct Routed {
    /// It has no guard.
    pub emission: Emission,
    /// One for each of the emission's sizes.
    pub bodies: Vec<Bytes>,
    /// Whether a stale catalogue may have caused a wrong result: a target was missing or rejected it, or the catalogue may
    /// lack a change of a target. Unless the caller has passed a read barrier, it must do so and route again.
    pub needs_current_catalogue: bool,
    /// For its bodies and routes; to be kept until they are stored.
    pub memory: BodyCharge,
    /// For the index of each body that goes through another tenant's topic, the lane of its copies.
    pub(super) topic_lanes: BTreeMap<u16, TopicLane>,
}

/// The fields of [`LaneCopies`] that select a lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TopicLane {
    pub owner: TenantId,
    pub is_skippable: bool,
}

impl Routed {
    /// What all its copies count towards the storage limit.
    pub fn stored_bytes(&self) -> u64 {
        self.copy_sizes(&self.emission.routes).map(u64::from).sum()
    }

    /// What an event counts for pacing. The first copy that could delay it is free, like a send.
    pub fn copies_of_event(&self, sender: TenantId) -> Vec<LaneCopies> {
        let mut copies = Vec::new();
        let mut has_free_copy = true;
        for routes in self.routes_by_lane() {
            let mut sizes = self.copy_sizes(routes);
            if has_free_copy && !self.is_skippable(&routes[0]) {
                has_free_copy = sizes.next().is_none();
            }
            let count: u32 = sizes.map(|bytes| 1 + bytes / BYTES_PER_COPY as u32).sum();
            if count > 0 {
                let owner = self.topic_owner(&routes[0]).unwrap_or(sender);
                copies.push(LaneCopies {
                    owner,
                    count,
                    is_skippable: self.is_skippable(&routes[0]),
                });
            }
        }
        copies
    }

    /// What a tick counts for pacing. The first copy counts too, because no request has been charged for it.
    pub(crate) fn copies_of_tick(&self, sender: TenantId) -> impl Iterator<Item = LaneCopies> {
        let copies = self.routes_by_lane().map(move |routes| {
            let bytes: u64 = self.copy_sizes(routes).map(u64::from).sum();
            LaneCopies {
                owner: self.topic_owner(&routes[0]).unwrap_or(sender),
                count: (routes.len() as u64 + bytes / BYTES_PER_COPY as u64) as u32,
                is_skippable: self.is_skippable(&routes[0]),
            }
        });
        let minimum = LaneCopies {
            owner: sender,
            count: 1,
            is_skippable: false,
        };
        copies.chain(self.emission.routes.is_empty().then_some(minimum))
    }

    /// What it adds to the size of a command, at most.
    pub fn command_bytes(&self) -> usize {
        self.emission.encoded_bytes() + self.bodies.iter().map(Bytes::len).sum::<usize>()
    }

    fn topic_owner(&self, route: &EmitRoute) -> Option<TenantId> {
        self.topic_lane(route).map(|lane| lane.owner)
    }

    fn is_skippable(&self, route: &EmitRoute) -> bool {
        self.topic_lane(route).is_some_and(|lane| lane.is_skippable)
    }

    fn topic_lane(&self, route: &EmitRoute) -> Option<TopicLane> {
        self.topic_lanes.get(&route.body).copied()
    }

    /// Groups consecutive routes that are paced in the same lane. No group is empty.
    fn routes_by_lane(&self) -> impl Iterator<Item = &[EmitRoute]> {
        self.emission
            .routes
            .chunk_by(move |left, right| self.topic_lane(left) == self.topic_lane(right))
    }

    fn copy_sizes(&self, routes: &[EmitRoute]) -> impl Iterator<Item = u32> {
        let routes = routes.iter();
        let stored = routes.filter(|route| route.target.is_ok() || route.dead_letter.is_some());
        stored.map(|route| self.emission.body_sizes[usize::from(route.body)])
    }
}

/// The events of one command, each with a label.
pub struct Command<T> {
    /// In the order of the events.
    pub labels: Vec<T>,
    /// The events.
    pub events: Vec<Emission>,
    /// Their bodies.
    pub bodies: Vec<Bytes>,
    /// To be kept until they are stored.
    pub memory: Vec<BodyCharge>,
    bytes: usize,
}

impl<T> Default for Command<T> {
    fn default() -> Self {
        Self {
            labels: Vec::new(),
            events: Vec::new(),
            bodies: Vec::new(),
            memory: Vec::new(),
            bytes: 0,
        }
    }
}

impl<T> Command<T> {
    /// Whether an event fits within `bytes_max`. The first always does.
    pub fn has_room_for(&self, event: &Routed, bytes_max: usize) -> bool {
        self.events.is_empty()
            || (self.bodies.len() + event.bodies.len() <= EMIT_BODIES_MAX
                && self.bytes + event.command_bytes() <= bytes_max)
    }

    /// Adds an event.
    pub fn push(&mut self, label: T, event: Routed) {
        self.bytes += event.command_bytes();
        self.labels.push(label);
        self.events.push(event.emission);
        self.bodies.extend(event.bodies);
        self.memory.push(event.memory);
    }
}
