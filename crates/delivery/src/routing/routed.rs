//! A resolved event, and how several share a command.

use crate::BodyCharge;
use crate::EMIT_BODIES_MAX;
use bytes::Bytes;
use hikyaku_queue::Emission;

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
}

impl Routed {
    /// What all its copies count towards the storage limit.
    pub fn stored_bytes(&self) -> u64 {
        self.copy_sizes().map(u64::from).sum()
    }

    /// What it counts for pacing. The first copy is free, like a send.
    pub fn copies(&self) -> u32 {
        self.copy_sizes()
            .skip(1)
            .map(|bytes| 1 + bytes / BYTES_PER_COPY as u32)
            .sum()
    }

    /// What it adds to the size of a command, at most.
    pub fn command_bytes(&self) -> usize {
        self.emission.encoded_bytes() + self.bodies.iter().map(Bytes::len).sum::<usize>()
    }

    fn copy_sizes(&self) -> impl Iterator<Item = u32> {
        let routes = self.emission.routes.iter();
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
