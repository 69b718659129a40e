//! Removes the messages of a standard queue whose time to live or retention has ended.

use super::Standard;
use crate::ids::PackedName;
use crate::slice::dead_lettering::DeadLettering;
use crate::slice::lease::Lease;

impl Standard {
    /// Removes a tracked message at the end of its retention, and returns its lease if it is in flight.
    pub(super) fn drop_tracked(
        &mut self,
        name: PackedName,
        now: u64,
    ) -> Option<(PackedName, Lease)> {
        let removed = self.remove(name, now)?;
        Some((
            name,
            Lease::of(removed.tracked, removed.message_group, now)?,
        ))
    }

    /// Removes expired messages while there is room. One in flight stays until its visibility timeout ends.
    pub fn expire(&mut self, now: u64, dead_lettering: &mut DeadLettering) {
        while dead_lettering.has_room(0)
            && let Some(name) = self.expiries.due(now)
        {
            if let Some(held) = self.tracked.get(name).filter(|it| it.is_in_flight(now)) {
                self.expiries.check_at(name, held.visible_at);
                dead_lettering.pass();
            } else {
                let removed = self.remove(name, now);
                dead_lettering.expire(removed.expect("a message with a time to live is tracked"));
            }
        }
    }
}
