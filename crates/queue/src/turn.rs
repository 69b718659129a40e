//! The delivery turn, which makes the limits of a queue exact across its partitions.
//!
//! Only the partition that has the turn delivers. Whoever passes it on
//!
//! 1. reads the *fence* of the next holder,
//! 2. revokes the turn at every other partition, which responds with what it uses of the limits, and
//! 3. grants it with that usage, provided that the fence is unchanged.
//!
//! Each revocation and grant changes the fence. Of two overlapping handovers, one revokes at the other's grantee after that fence was
//! read, so at most one partition has the turn, whatever is lost or repeated. A partition without it only frees slots, so its reported
//! usage stays an upper bound. A new descriptor ends the turn.

use std::sync::Arc;

use crate::coded::{fields, variants};

/// How long a partition that delivers keeps the turn while others wait, in ms.
pub const TURN_MS: u64 = 200;

/// A command about the turn. Its descriptor version must be the slice's.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TurnCommand {
    /// Asks the leader of the queue's first partition to consider a handover. It needs no log entry.
    Ask,
    /// Reads the [`TurnStatus`]. A leader with a current descriptor responds without a log entry.
    Read,
    /// Ends the turn, and reads a page of the partition's usage.
    Revoke {
        /// Token buckets are omitted if the partition's latest turn has a lower number: a later holder has taken them over.
        buckets_from: u64,
        /// The last message group of the previous page.
        after: Option<Arc<str>>,
    },
    /// Adds a page of the other partitions' usage, and with the last page grants the turn.
    Grant {
        /// The fence that the status or the previous page returned.
        fence: u64,
        /// Whether it replaces the usage of earlier grants.
        is_first: bool,
        /// On the last page, the number of the turn. The current number updates the usage without prolonging the turn.
        number: Option<u64>,
        /// The page.
        usage: LimitUsage,
    },
}

/// What partitions use of a queue's limits. A token is as many ticks as its rate's period has milliseconds.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LimitUsage {
    /// The occupied slots, if there is a cap.
    pub slots: u32,
    /// What the queue's bucket lacks.
    pub missing_ticks: u64,
    /// The occupied slots of message groups. Those of a repeated group add up. A partition that found all slots of a group occupied
    /// elsewhere claims the group with `u32::MAX`, so that its own messages come next.
    pub group_slots: Vec<(Arc<str>, u64)>,
    /// What the buckets of message groups lack. For a repeated group, the most counts.
    pub group_missing_ticks: Vec<(Arc<str>, u64)>,
}

/// A partition's part in the turn. Numbers and counts start from zero with each descriptor.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TurnStatus {
    /// What a grant must name.
    pub fence: u64,
    /// Whether it has the turn.
    pub is_holder: bool,
    /// The number of its latest turn.
    pub number: u64,
    /// The time since its last delivery under any descriptor, in ms.
    pub unserved_ms: u64,
    /// How many messages it has delivered.
    pub deliveries: u64,
    /// The slots that its messages occupy.
    pub slots: u64,
    /// Whether it has messages that no limit of their group holds.
    pub is_ready: bool,
    /// Whether it has messages that slots elsewhere may hold, which it learned of in its latest turn.
    pub is_blocked: bool,
    /// Whether a receive would find a message.
    pub can_deliver: bool,
    /// When a holder's turn may pass, in ms from now; `None` while it waits for its first delivery.
    pub ends_in_ms: Option<u64>,
}

impl LimitUsage {
    /// Adds the usage of another partition, or another page.
    pub fn add(&mut self, more: Self) {
        self.slots = self.slots.saturating_add(more.slots);
        self.missing_ticks = self.missing_ticks.max(more.missing_ticks);
        self.group_slots.extend(more.group_slots);
        self.group_missing_ticks.extend(more.group_missing_ticks);
    }

    /// How many entries of message groups it has.
    pub fn groups(&self) -> usize {
        self.group_slots.len() + self.group_missing_ticks.len()
    }
}

variants!(TurnCommand {
    1 => Ask,
    2 => Read,
    3 => Revoke { buckets_from, after },
    4 => Grant { fence, is_first, number, usage },
});
fields! { LimitUsage { slots, missing_ticks, group_slots, group_missing_ticks } }
fields! { TurnStatus { fence, is_holder, number, unserved_ms, deliveries, slots, is_ready, is_blocked, can_deliver, ends_in_ms } }
