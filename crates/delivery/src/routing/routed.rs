//! A resolved event, and how several share a command.

use std::ops::Range;

use crate::BodyCharge;
use crate::EMIT_BODIES_MAX;
use bytes::Bytes;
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
    pub(super) foreign_routes: Vec<ForeignRoutes>,
}

/// Routes through another tenant's topic that count for the pacing of that tenant, and not of the sender.
#[derive(Debug)]
pub(super) struct ForeignRoutes {
    pub tenant: TenantId,
    /// Their positions among the routes of the emission.
    pub positions: Range<usize>,
}

impl Routed {
    /// Whether it counts for the pacing of any tenant.
    pub fn needs_pacing(&self) -> bool {
        self.own_copy_sizes().next().is_some() || !self.foreign_routes.is_empty()
    }

    /// What an event counts for its sender's pacing. The first copy is free, like a send.
    pub fn copies(&self) -> u32 {
        self.own_copy_sizes().skip(1).map(paced_copies).sum()
    }

    /// What a tick counts for its sender's pacing. The first copy counts too, because no request has been charged for it.
    pub(crate) fn copies_of_tick(&self) -> u32 {
        let routes = self.own_routes().count().max(1) as u64;
        let bytes: u64 = self.own_copy_sizes().map(u64::from).sum();
        (routes + bytes / BYTES_PER_COPY as u64) as u32
    }

    /// What it counts for the pacing of the owners of topics. A failed route counts as one copy.
    pub fn foreign_copies(&self) -> impl Iterator<Item = (TenantId, u32)> {
        self.foreign_routes.iter().map(|foreign| {
            let routes = self.emission.routes[foreign.positions.clone()].iter();
            let copies = routes.map(|route| self.copy_size(route).map_or(1, paced_copies));
            (foreign.tenant, copies.sum())
        })
    }

    /// What it adds to the size of a command, at most.
    pub fn command_bytes(&self) -> usize {
        self.emission.encoded_bytes() + self.bodies.iter().map(Bytes::len).sum::<usize>()
    }

    fn own_routes(&self) -> impl Iterator<Item = &EmitRoute> {
        let routes = self.emission.routes.iter().enumerate();
        routes.filter_map(|(position, route)| {
            let mut foreign_routes = self.foreign_routes.iter();
            let is_foreign = foreign_routes.any(|foreign| foreign.positions.contains(&position));
            (!is_foreign).then_some(route)
        })
    }

    fn own_copy_sizes(&self) -> impl Iterator<Item = u32> {
        self.own_routes().filter_map(|route| self.copy_size(route))
    }

    /// `None` if the route stores no copy.
    fn copy_size(&self, route: &EmitRoute) -> Option<u32> {
        let is_stored = route.target.is_ok() || route.dead_letter.is_some();
        is_stored.then(|| self.emission.body_sizes[usize::from(route.body)])
    }
}

/// What a copy of this size counts for pacing.
fn paced_copies(bytes: u32) -> u32 {
    1 + bytes / BYTES_PER_COPY as u32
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
