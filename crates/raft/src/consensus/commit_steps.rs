//! Advances a follower's commit index in steps, so that it applies many entries at once.
//!
//! Applying one entry after each request wakes several tasks, finds the processor's caches cold, and delays the flush that the
//! leader waits for. An old commit index is always safe. Requests without entries carry the current one, so a follower
//! catches up by the next heartbeat when the load pauses.

use std::time::Duration;

use tokio::time::Instant;

/// How long requests with entries repeat one commit index.
const STEP: Duration = Duration::from_millis(20);

/// The commit index that one replication session sends with entries.
#[derive(Default)]
pub struct CommitSteps<Index> {
    index: Index,
    repeat_until: Option<Instant>,
}

impl<Index: Copy> CommitSteps<Index> {
    /// The index for a request, while the leader's is `current`.
    pub fn next(&mut self, current: Index, now: Instant) -> Index {
        if self.repeat_until.is_none_or(|until| now >= until) {
            self.index = current;
            self.repeat_until = Some(now + STEP);
        }
        self.index
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_commit_index_advances_once_per_step() {
        let (mut steps, start) = (CommitSteps::default(), Instant::now());
        let sent = [1u32, 2, 3, 4, 5].map(|index| steps.next(index, start + STEP / 2 * index));
        assert_eq!(sent, [1, 1, 3, 3, 5]);
    }
}
