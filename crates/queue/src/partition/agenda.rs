//! The queues that have work for the leader, by when it is due. A queue without options or keyed timers is never here.

use std::collections::BTreeSet;

use crate::ids::QueueId;
use crate::slice::timers::NextWork;

/// See the module.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(super) struct Agenda {
    /// One order for each clock.
    pub timers: [BTreeSet<(u64, QueueId)>; 2],
    /// By the wall-clock time of their next keyed timer.
    pub ticks: BTreeSet<(u64, QueueId)>,
    pub replaying: BTreeSet<QueueId>,
    pub awaiting_turn: BTreeSet<QueueId>,
}

impl Agenda {
    /// Follows a change of a slice.
    pub fn update(&mut self, queue: QueueId, before: NextWork, after: NextWork) {
        if before == after {
            return;
        }
        let timers = self.timers.iter_mut().zip(before.timers).zip(after.timers);
        for ((order, before), after) in timers.chain([((&mut self.ticks, before.tick), after.tick)])
        {
            if let Some(at) = before {
                order.remove(&(at, queue));
            }
            order.extend(after.map(|at| (at, queue)));
        }
        for (queues, is_member) in [
            (&mut self.replaying, after.is_replaying),
            (&mut self.awaiting_turn, after.awaits_turn),
        ] {
            match is_member {
                true => queues.insert(queue),
                false => queues.remove(&queue),
            };
        }
    }
}
