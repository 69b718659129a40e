//! Compares what a slice holds with its share of the queue's [`LengthLimit`].
//!
//! The limit has no state of its own, so a new leader enforces it exactly like the previous one.

use super::Slice;
use crate::ids::PartitionId;
use crate::length_limit::{Length, LengthBound, LengthLimit};
use crate::send_message::SendMessage;
use crate::slice::deduplication::GroupedId;
use crate::slice::messages::Messages;

impl Slice {
    /// This partition's share of the limit.
    pub fn length_share(&self, partition: PartitionId) -> LengthLimit {
        match &self.option_state {
            Some(state) => state.options.length.share(&self.descriptor, partition),
            None => LengthLimit::NONE,
        }
    }

    /// Its messages and their bytes. A history does not count, because no consumer can shorten it.
    pub fn length(&self) -> Length {
        let queued_bytes: u64 = self
            .by_priority()
            .map(|messages| messages.sizes().total())
            .sum();
        let scheduled_bytes = self
            .scheduled()
            .map_or(0, |scheduled| scheduled.stored_bytes());
        Length {
            messages: self.len(),
            bytes: queued_bytes + scheduled_bytes,
        }
    }

    /// The limit that rejects a sent message. A duplicate adds nothing, and so is never rejected.
    pub fn bound_against_send(
        &self,
        share: LengthLimit,
        message: &SendMessage,
        now: u64,
    ) -> Option<LengthBound> {
        self.bound_against(share, message, now)
            .filter(|_| !self.is_standard_duplicate(message) && !self.is_fifo_duplicate(message))
    }

    /// The limit that makes a delivered copy wait. A FIFO queue does not deduplicate copies.
    ///
    /// An empty slice takes any copy. Otherwise a copy that is larger than the limit would block its outbox forever.
    pub fn bound_against_copy(
        &self,
        share: LengthLimit,
        message: &SendMessage,
        now: u64,
    ) -> Option<LengthBound> {
        self.bound_against(share, message, now)
            .filter(|_| self.length().messages > 0 && !self.is_standard_duplicate(message))
    }

    fn bound_against(
        &self,
        share: LengthLimit,
        message: &SendMessage,
        now: u64,
    ) -> Option<LengthBound> {
        if !share.is_any() || message.options.ignores_length_limit {
            return None;
        }
        let before = self.length();
        let replaced_bytes = self.replaced_bytes(message, now);
        let after = Length {
            messages: before.messages + u64::from(replaced_bytes.is_none()),
            bytes: before.bytes + u64::from(message.size_bytes) - replaced_bytes.unwrap_or(0),
        };
        // A replacement is rejected only for a limit towards which it adds something.
        let growing = LengthLimit {
            messages: share.messages.filter(|_| after.messages > before.messages),
            bytes: share
                .bytes
                .filter(|_| replaced_bytes.is_none() || after.bytes > before.bytes),
        };
        growing.exceeded_by(after)
    }

    /// The size of the debounced message that a new message would replace.
    fn replaced_bytes(&self, message: &SendMessage, now: u64) -> Option<u64> {
        let state = self.option_state.as_ref()?;
        let id = message.deduplication_id.as_deref()?;
        let replaced = state.debounced.replaceable(id, now)?;
        state.scheduled.size_bytes(replaced).map(u64::from)
    }

    fn is_standard_duplicate(&self, message: &SendMessage) -> bool {
        let id = message.deduplication_id.as_deref();
        self.option_state
            .as_ref()
            .zip(id)
            .is_some_and(|(state, id)| state.deduplication.first(id).is_some())
    }

    fn is_fifo_duplicate(&self, message: &SendMessage) -> bool {
        let (Messages::Fifo(fifo), Some(message_group), Some(id)) = (
            &self.messages,
            &message.message_group,
            &message.deduplication_id,
        ) else {
            return false;
        };
        fifo.deduplication.knows(GroupedId {
            scope: fifo.scope,
            message_group,
            id,
        })
    }
}
