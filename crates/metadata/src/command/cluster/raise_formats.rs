//! RaiseFormats: every member knows a higher format level.

use crate::coded::fields;
use crate::state::ClusterState;
use hikyaku_queue::{Feature, FormatLevel};

/// Raises the format level if every member of the cluster knows it. A node that joined after the
/// members were asked keeps the level where it is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RaiseFormats {
    /// The new level.
    pub formats: FormatLevel,
    /// The nodes that know it.
    pub known_by: Vec<u64>,
}

impl RaiseFormats {
    pub(crate) fn apply(self, state: &mut ClusterState) {
        let known = |node: &u64| self.known_by.contains(node);
        if state.members().all(|node| known(&node)) && self.formats > state.formats {
            let had_histories = state.formats.supports(Feature::PlanHistory);
            state.formats = self.formats;
            if !had_histories && state.formats.supports(Feature::PlanHistory) {
                state.begin_plan_histories();
            }
            // Some changes of queues had to wait until all partitions understand them.
            state.find_outdated();
        }
    }
}

fields! { RaiseFormats { formats, known_by } }
