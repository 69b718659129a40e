//! Removes the messages of a standard queue whose time to live has ended.

use super::Standard;
use crate::slice::dead_lettering::DeadLettering;

impl Standard {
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
