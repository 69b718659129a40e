//! SetTimeOfDay: how far the wall clocks are from the group's time.

use crate::coded::fields;
use crate::state::ClusterState;
use hikyaku_queue::{Feature, STEP_MS_MAX};

/// Sets how far the time of day is ahead of the group's time. When the difference has changed, this
/// command comes before another one in the same entry, so that the dates which that one sets are
/// right.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SetTimeOfDay {
    /// The time of day minus the group's time, in ms.
    pub offset_ms: i64,
}

impl SetTimeOfDay {
    pub(crate) fn apply(self, state: &mut ClusterState) {
        // A checkpoint of the first format level cannot store it.
        if state.formats.supports(Feature::WallClockTime) {
            let previous_ms = state.time_of_day();
            state.day_offset_ms = self.offset_ms;
            if previous_ms.saturating_sub(state.time_of_day()) > STEP_MS_MAX {
                state.record_future_dates();
            }
        }
    }
}

fields! { SetTimeOfDay { offset_ms } }
