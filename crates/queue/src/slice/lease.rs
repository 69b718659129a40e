//! The slot that a message keeps after retention or a purge has removed it.

use std::sync::Arc;

use crate::coded::fields;
use crate::messages::tracked::TrackedMessage;

/// A consumer's hold on a removed message.
#[derive(Debug, Clone)]
pub(crate) struct Lease {
    pub deadline: u64,
    pub receive_number: u32,
    pub group: Option<Arc<str>>,
}

impl Lease {
    /// That of a message, if it is in flight.
    pub fn of(tracked: TrackedMessage, group: Option<Arc<str>>, now: u64) -> Option<Self> {
        tracked.is_in_flight(now).then(|| Self {
            deadline: tracked.visible_at,
            receive_number: tracked.receive_number(),
            group,
        })
    }
}

fields! { Lease { deadline, receive_number, group } }
