//! A resolved event, and how several share a command.

use crate::{EMIT_BODIES_MAX, EMIT_BYTES_MAX};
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
    /// Whether a target was missing or rejected it. That may be because this node's catalogue is stale.
    pub has_unresolved_target: bool,
    /// What resolving it cost, in the units of fair shares.
    pub cost: usize,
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

/// Packs labelled events into commands, in their order.
pub fn commands<T>(events: Vec<(T, Routed)>) -> Vec<(Vec<T>, Vec<Emission>, Vec<Bytes>)> {
    let mut commands: Vec<(Vec<T>, Vec<Emission>, Vec<Bytes>)> = Vec::new();
    let mut bytes = 0;
    for (label, routed) in events {
        bytes += routed.command_bytes();
        match commands.last_mut() {
            Some((labels, emissions, bodies))
                if bytes <= EMIT_BYTES_MAX
                    && bodies.len() + routed.bodies.len() <= EMIT_BODIES_MAX =>
            {
                labels.push(label);
                emissions.push(routed.emission);
                bodies.extend(routed.bodies);
            }
            Some(_) | None => {
                bytes = routed.command_bytes();
                commands.push((vec![label], vec![routed.emission], routed.bodies));
            }
        }
    }
    commands
}
