//! Proposes releases and forced moves. Each waits until no other entry is in progress and then gets an entry of its
//! own, so the state from which it is built is the state to which it is applied.

use super::LeaderTask;
use crate::partition::batch::{Batch, EntryTime};
use crate::partition::call::own_call;

impl LeaderTask {
    pub(super) fn is_forced_next(&self) -> bool {
        self.waiting.front().is_some_and(|call| call.forced)
    }

    /// The entry of the forced call that is next; `None` if its caller or the leadership has gone.
    pub(super) fn forced_batch(&mut self, time: EntryTime) -> Option<Batch> {
        assert!(self.proposals.is_empty(), "all earlier entries are applied");
        // Entries of an earlier term may still be applied. A new term rejects all waiting calls.
        self.observe_leadership();
        let mut call = self.waiting.pop_front().filter(|it| !it.is_abandoned())?;
        let before = self
            .group
            .with_machine(|machine| machine.0.prepare_forced(&mut call.command, time.now_ms));
        let before = before.map(|it| own_call(self.own_command(call.command.queue, it)));
        Some(Batch::new(before.into_iter().chain([call]).collect(), time))
    }
}
