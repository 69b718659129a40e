//! What messages wait for.

use super::Standard;
use crate::ids::PackedName;
use crate::messages::oldest::Oldest;
use crate::slice::peek::{Found, WaitsFor};

impl Standard {
    /// The oldest messages after a name, at most `max`, as they are at `now`.
    pub fn waiting(&self, after: Option<PackedName>, max: usize, now: u64) -> Vec<Found> {
        let mut oldest = Oldest::new(max);
        // No entry has the index 0.
        let after = after.unwrap_or(PackedName::new(0, 0));
        let to_receive = |name| (name, (WaitsFor::Receive, 0));
        let untouched = self.untouched.names_after(after);
        oldest.add(untouched.map(|(name, _)| to_receive(name)));
        let groups = self
            .limited_groups()
            .map(|fair| fair.at(&self.tracked, now));
        let when_visible = |slot: Option<u32>| {
            let limit = slot.and_then(|slot| groups.as_ref()?.reached_limit(slot));
            limit.map_or(WaitsFor::Receive, WaitsFor::Limit)
        };
        for (slot, names) in self
            .fair
            .iter()
            .flat_map(|fair| fair.untouched_after(after))
        {
            oldest.add(names.map(|name| (name, (when_visible(Some(slot)), 0))));
        }
        let tracked = self.tracked.after(after).map(|(name, tracked)| {
            let waits_for = match tracked.receive_number() {
                _ if tracked.visible_at <= now => when_visible(tracked.fair_group()),
                0 => WaitsFor::Delay,
                _ if tracked.is_backing_off() => WaitsFor::Backoff,
                _ => WaitsFor::Deletion,
            };
            (name, (waits_for, tracked.visible_at))
        });
        oldest.add(tracked);
        let found = oldest.into_messages();
        found.map(|(name, waiting)| (name, name, waiting)).collect()
    }
}
