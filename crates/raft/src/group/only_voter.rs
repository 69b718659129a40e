//! Makes a replica the only voter of its group, while its core is not running.
//!
//! The replica applies its whole log, and installs the result as a checkpoint far ahead of its last entry. Lost
//! entries named messages by their log index, and clients still hold those names in receipt handles and sequence
//! numbers, so the indexes in between are never used. To every release this looks like an installed snapshot.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, MutexGuard};

use hikyaku_proto::node::RecoveredLog;
use hikyaku_storage::{Checkpoint, GroupLog, ReadError, Work};
use hikyaku_tasks::Mutex;
use openraft::EntryPayload;
use tokio::sync::oneshot;

use crate::blocking::{all_durable, completion, on_disk, wait};
use crate::consensus::codec;
use crate::consensus::state_machine::{AnyMachine, apply_or_fail};
use crate::consensus::types::{CommittedLeaderId, Entry, LogId, Membership, Placement, Vote};
use crate::group::merged_tail::{MergedTail, changed_meanwhile};
use crate::old_copy::participation::{CopyStatus, Participation};
use crate::old_copy::progress::Progress;

/// Machines keep a log index in 40 bits.
const INDEX_LIMIT: u64 = 1 << 40;

/// A recovery skips this fraction of the remaining indexes: four billion at first.
const SKIPPED_FRACTION: u64 = 256;

/// A group whose log ends below this index has never been forced to continue from one replica.
pub const FIRST_RECOVERED_INDEX: u64 = INDEX_LIMIT / SKIPPED_FRACTION;

/// How often one entry may panic before its replica is given up, or a forced recovery drops the entry.
pub const PANICS_MAX: u32 = 3;

/// An order to make a replica the only voter. It waits here until the replica's core has ended.
#[derive(Default)]
pub struct AloneOrder(Mutex<Option<Order>>);

/// A replica whose core is not running.
#[derive(Clone)]
pub struct StoppedReplica {
    pub replica: u64,
    pub node: u64,
    pub log: GroupLog,
    pub machine: Arc<dyn AnyMachine>,
    pub work: Work,
}

/// How much of its log a replica has to apply to become the only voter.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Salvage {
    /// Every entry.
    Everything,
    /// The entries before one that keeps panicking. A replica that was given up also stops before a corrupted entry. Only
    /// an operator may order this.
    UpToFailure,
}

/// How a replica becomes the only voter.
pub struct Takeover {
    /// The group's next term is higher.
    pub above_term: u64,
    pub salvage: Salvage,
    /// `None` if the replica's own log has all that is left.
    pub tail: Option<Box<MergedTail>>,
}

struct Order {
    takeover: Takeover,
    done: oneshot::Sender<io::Result<RecoveredLog>>,
}

impl AloneOrder {
    /// Gives the order. The core has to be ended then. The outcome comes when the entry is durable.
    pub fn give(&self, takeover: Takeover) -> oneshot::Receiver<io::Result<RecoveredLog>> {
        let (done, written) = oneshot::channel();
        *self.lock() = Some(Order { takeover, done });
        written
    }

    /// Whether the core was ended for it.
    pub fn is_given(&self) -> bool {
        self.lock().is_some()
    }

    /// Carries the order out, if there is one. The core has ended and is not open. Even an old copy takes part from then
    /// on: there is no other voter that counts on what it has forgotten.
    pub async fn carry_out(&self, replica: &StoppedReplica, participation: &Participation) {
        let order = self.lock().take();
        if let Some(Order { takeover, done }) = order {
            let written = replica.become_only_voter(takeover).await;
            if written.is_ok() {
                tracing::trace!(target: "rare_path", "replica_became_only_voter");
                participation.set(CopyStatus::Current);
            }
            // The operator's request may be over by now.
            drop(done.send(written));
        }
    }

    fn lock(&self) -> MutexGuard<'_, Option<Order>> {
        self.0.lock()
    }
}

impl StoppedReplica {
    /// The last entry that a forced recovery can apply to a replica that was given up, and the members there. Blocks.
    pub fn salvageable_state(&self) -> (Option<LogId>, Membership) {
        let (mut last, stored) = self.machine.applied_state();
        let mut membership = stored.membership().clone();
        while self.machine.panicked_at().is_none() && !self.log.watchdog().is_hung() {
            let index = last.as_ref().map_or(0, |id| id.index() + 1);
            let read = self.log.read_entries_to_apply(index..index + 1, usize::MAX);
            let Some(Ok(entry)) = read
                .unwrap_or_default()
                .pop()
                .map(codec::entry_from_storage)
            else {
                break;
            };
            last = Some(entry.log_id);
            if let EntryPayload::Membership(changed) = entry.payload {
                membership = changed;
            }
        }
        (last, membership)
    }

    /// Writes the checkpoint that makes the replica the only voter.
    pub async fn become_only_voter(&self, takeover: Takeover) -> io::Result<RecoveredLog> {
        let Self {
            replica,
            node,
            ref log,
            ..
        } = *self;
        // What the core had under way comes first.
        all_durable(log).await?;
        let end = Progress::end_of(log);
        let merged_last = takeover.tail.as_ref().map(|tail| tail.last);
        let last = merged_last.or(end.last);
        if end.last > last {
            return Err(changed_meanwhile());
        }
        let last_term = last.map_or(0, |last| last.leader.term);
        let term = takeover.above_term.max(end.term).max(last_term) + 1;
        let members = BTreeMap::from([(replica, Placement { node })]);
        let membership = Membership::new(vec![BTreeSet::from([replica])], members);
        let membership = membership.map_err(io::Error::other)?;
        let next = last.map_or(0, |last| last.index + 1);
        let index = next + INDEX_LIMIT.saturating_sub(next) / SKIPPED_FRACTION;
        let entry = Entry {
            log_id: LogId::new(CommittedLeaderId::new(term), index),
            payload: EntryPayload::Membership(membership),
        };
        // First the vote: an entry of a term in which the replica did not vote would be refused at the next start.
        let (done, voted) = completion();
        log.save_vote(codec::encode_vote(&Vote::new(term, replica)), done);
        wait(voted).await?;
        let stopped = self.clone();
        on_disk(self.work, move || {
            stopped.install_at(next, &entry, takeover)
        })
        .await
    }

    /// Applies the entries below index `end` and then `last`, and makes that state the replica's checkpoint. Blocks.
    fn install_at(&self, end: u64, last: &Entry, takeover: Takeover) -> io::Result<RecoveredLog> {
        let salvage = takeover.salvage;
        let own_end = match &takeover.tail {
            // A machine that has applied nothing also has the index 0.
            Some(tail) if tail.applied_index == 0 => 0,
            Some(tail) => tail.applied_index + 1,
            None => end,
        };
        self.up_to_panic(own_end, salvage, |end| self.replay(end, salvage))?;
        let own_state = self.machine.checkpoint();
        let installed = self.install_after(own_state.as_ref(), end, last, takeover);
        if installed.is_err() {
            // The next attempt may start from the state in memory, and the bodies of the tail are freed by then.
            self.machine.reset(own_state.as_ref())?;
        }
        installed
    }

    /// Continues [`Self::install_at`] from `own_state`, which the replica's own entries have produced. Blocks.
    fn install_after(
        &self,
        own_state: Option<&Checkpoint>,
        end: u64,
        last: &Entry,
        takeover: Takeover,
    ) -> io::Result<RecoveredLog> {
        let machine = &*self.machine;
        let mut kept_entries = machine.applied().borrow().index + 1;
        if let Some(tail) = &takeover.tail {
            kept_entries += self.up_to_panic(end, takeover.salvage, |end| {
                tail.apply(machine, machine.reset(own_state)?, end)
            })?;
        }
        let last_index = machine.applied().borrow().index;
        let generation = machine.retire();
        machine.begin_incarnation();
        apply_or_fail(machine, generation, last)?;
        let mut install = takeover.tail.map(|tail| tail.install);
        machine.in_turn(generation, &mut || {
            let checkpoint = machine.checkpoint().expect("an entry was applied");
            let install = install.take().unwrap_or_else(|| self.log.begin_install());
            install.finish(checkpoint).map_err(io::Error::other)
        })?;
        Ok(RecoveredLog {
            last_index,
            lost_entries: end.saturating_sub(kept_entries),
        })
    }

    /// Calls `apply_below` with `end`. If an entry keeps panicking and `salvage` allows it, that entry becomes the end.
    fn up_to_panic<T>(
        &self,
        mut end: u64,
        salvage: Salvage,
        apply_below: impl Fn(u64) -> io::Result<T>,
    ) -> io::Result<T> {
        let mut panics = 0;
        loop {
            let error = match apply_below(end) {
                Ok(result) => return Ok(result),
                Err(error) => error,
            };
            let may_stop_early = salvage == Salvage::UpToFailure && panics < PANICS_MAX;
            let panicked_at = self.machine.panicked_at();
            let index = panicked_at.filter(|_| may_stop_early).ok_or(error)?;
            panics += 1;
            if panics == PANICS_MAX {
                tracing::error!(
                    index,
                    end,
                    "forced recovery: dropping the log from an entry that panics"
                );
                end = index;
            }
        }
    }

    /// Applies the entries below index `end`. Blocks.
    fn replay(&self, end: u64, salvage: Salvage) -> io::Result<()> {
        let machine = &*self.machine;
        let accepts_corruption = salvage == Salvage::UpToFailure && self.log.is_lost();
        // The state in memory may include entries that can no longer be read.
        let generation = if accepts_corruption && machine.panicked_at().is_none() {
            machine.retire()
        } else {
            let checkpoint = self.log.load_checkpoint().map_err(io::Error::other)?;
            machine.reset(checkpoint.as_ref())?
        };
        let (applied, _) = machine.applied_state();
        for index in applied.map_or(0, |id| id.index() + 1)..end {
            let entry = match self.log.read_entries_to_apply(index..index + 1, usize::MAX) {
                Ok(mut entries) => entries.pop(),
                Err(ReadError::Damaged { .. }) => None,
                Err(error) => return Err(io::Error::other(error)),
            };
            match entry {
                Some(entry) => {
                    apply_or_fail(machine, generation, &codec::entry_from_storage(entry)?)?;
                }
                None if accepts_corruption => {
                    tracing::error!(
                        index,
                        end,
                        "forced recovery: dropping the log from a corrupted entry"
                    );
                    break;
                }
                None => {
                    return Err(io::Error::other(format!(
                        "log entry {index} is missing or corrupted"
                    )));
                }
            }
        }
        Ok(())
    }
}
