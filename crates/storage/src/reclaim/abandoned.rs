//! Finds the segments of installs that failed, or that a crash interrupted.
//!
//! Their bodies lie above the group's floor, where everything else is kept. They are recognised by their content, so
//! nothing has to be recorded: they belong to entries that the replica has never had.

use crate::log::shared::Shared;
use crate::log::state::{Group, State};
use crate::segment::{Heat, Segment};
use std::sync::Arc;

/// Takes the abandoned segments out of the log. One lock covers the check and the removal, because the next install
/// relies on the bodies that it finds.
pub(super) fn take_segments(shared: &Shared) -> Vec<Arc<Segment>> {
    let mut state = shared.state();
    let sealed = state.sealed.values();
    let abandoned: Vec<_> = sealed
        .filter(|segment| is_abandoned(&state, segment))
        .cloned()
        .collect();
    for segment in &abandoned {
        state.sealed.remove(&segment.epoch());
    }
    abandoned
}

fn is_abandoned(state: &State, segment: &Segment) -> bool {
    // Every cold segment that compaction writes replaces another segment.
    let is_from_install = segment.heat == Heat::Cold && segment.footer.replaces.is_empty();
    is_from_install
        && !segment.footer.damaged
        && segment.spans.iter().all(|(group, span)| {
            let known = state.groups.get(group);
            known.is_some_and(|known| known.installs == 0 && ends_before(known, span.low))
        })
}

/// Whether a group's log and all its checkpoints end before `index`.
fn ends_before(group: &Group, index: u64) -> bool {
    let checkpoints = group.kept.iter().chain(&group.damaged);
    checkpoints
        .chain(&group.markers.last)
        .all(|id| id.index < index)
}
