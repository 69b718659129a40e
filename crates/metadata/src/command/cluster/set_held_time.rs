//! SetHeldTime: the jump or outage that the leader has not accepted yet.

use crate::coded::fields;
use crate::state::ClusterState;
use hikyaku_queue::{Feature, HeldTime};

/// Sets what the wall clocks show beyond the time of day. It follows the entry's `SetTimeOfDay`, and precedes its other commands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SetHeldTime {
    /// What the leader holds.
    pub held: HeldTime,
}

impl SetHeldTime {
    pub(crate) fn apply(self, state: &mut ClusterState) {
        if !state.formats.supports(Feature::EffectiveTime) {
            return;
        }
        let previous = std::mem::replace(&mut state.held_time, self.held);
        if self.held.outage_ms() < previous.outage_ms() {
            state.correct_tenant_histories();
            state.correct_forgotten_dates();
        }
    }
}

fields! { SetHeldTime { held } }
fields! { HeldTime { ahead_ms, step_ms, has_outage } }
