//! Makes a replica the only voter of its group, while its core is not running.
//!
//! The replica applies its whole log, and installs the result as a checkpoint far ahead of its last entry. Lost
//! entries named messages by their log index, and clients still hold those names in receipt handles and sequence
//! numbers, so the indexes in between are never used. To every release this looks like an installed snapshot.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, MutexGuard};

use hikyaku_storage::{GroupLog, Work};
use hikyaku_tasks::Mutex;
use openraft::EntryPayload;
use tokio::sync::oneshot;

use crate::blocking::{all_durable, completion, on_disk, wait};
use crate::consensus::codec;
use crate::consensus::state_machine::{AnyMachine, apply_or_fail};
use crate::consensus::types::{CommittedLeaderId, Entry, LogId, Membership, Placement, Vote};
use crate::old_copy::participation::{CopyStatus, Participation};
use crate::old_copy::progress::Progress;

/// Machines keep a log index in 40 bits.
const INDEX_LIMIT: u64 = 1 << 40;

/// A recovery skips this fraction of the remaining indexes: four billion at first.
const SKIPPED_FRACTION: u64 = 256;

/// A group whose log ends below this index has never been forced to continue from one replica.
pub const FIRST_RECOVERED_INDEX: u64 = INDEX_LIMIT / SKIPPED_FRACTION;

/// Bytes of entries that are read at once.
const READ_BYTES: usize = 4 << 20;

/// An order to make a replica the only voter. It waits here until the replica's core has ended.
#[derive(Default)]
pub struct AloneOrder(Mutex<Option<Order>>);

struct Order {
    above_term: u64,
    done: oneshot::Sender<io::Result<()>>,
}

impl AloneOrder {
    /// Gives the order. The core has to be ended then. The outcome comes when the entry is durable.
    pub fn give(&self, above_term: u64) -> oneshot::Receiver<io::Result<()>> {
        let (done, written) = oneshot::channel();
        *self.lock() = Some(Order { above_term, done });
        written
    }

    /// Whether the core was ended for it.
    pub fn is_given(&self) -> bool {
        self.lock().is_some()
    }

    /// Carries the order out, if there is one. The core has ended and is not open. Even an old copy takes part from then
    /// on: there is no other voter that counts on what it has forgotten.
    pub async fn carry_out(
        &self,
        log: &GroupLog,
        (machine, work): (&Arc<dyn AnyMachine>, Work),
        participation: &Participation,
        (replica, node): (u64, u64),
    ) {
        let order = self.lock().take();
        if let Some(Order { above_term, done }) = order {
            let written = become_only_voter(log, machine, work, replica, node, above_term).await;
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

async fn become_only_voter(
    log: &GroupLog,
    machine: &Arc<dyn AnyMachine>,
    work: Work,
    replica: u64,
    node: u64,
    above_term: u64,
) -> io::Result<()> {
    // What the core had under way comes first.
    all_durable(log).await?;
    let end = Progress::end_of(log);
    let last_term = end.last.map_or(0, |last| last.leader.term);
    let term = above_term.max(end.term).max(last_term) + 1;
    let members = BTreeMap::from([(replica, Placement { node })]);
    let membership = Membership::new(vec![BTreeSet::from([replica])], members);
    let membership = membership.map_err(io::Error::other)?;
    let next = end.last.map_or(0, |last| last.index + 1);
    let index = next + INDEX_LIMIT.saturating_sub(next) / SKIPPED_FRACTION;
    let entry = Entry {
        log_id: LogId::new(CommittedLeaderId::new(term), index),
        payload: EntryPayload::Membership(membership),
    };
    // First the vote: an entry of a term in which the replica did not vote would be refused at the next start.
    let (done, voted) = completion();
    log.save_vote(codec::encode_vote(&Vote::new(term, replica)), done);
    wait(voted).await?;
    let (log, machine) = (log.clone(), Arc::clone(machine));
    on_disk(work, move || install_at(&log, &*machine, next, &entry)).await
}

/// Applies the entries below index `end` and then `last`, and makes that state the replica's checkpoint. Blocks.
fn install_at(log: &GroupLog, machine: &dyn AnyMachine, end: u64, last: &Entry) -> io::Result<()> {
    let checkpoint = log.load_checkpoint().map_err(io::Error::other)?;
    let generation = machine.reset(checkpoint.as_ref())?;
    let mut next = checkpoint.map_or(0, |it| it.id.index + 1);
    while next < end {
        let entries = log
            .read_entries_to_apply(next..end, READ_BYTES)
            .map_err(io::Error::other)?;
        if entries.first().is_none_or(|first| first.id.index != next) {
            return Err(io::Error::other(format!("log entry {next} is missing")));
        }
        for entry in entries {
            apply_or_fail(machine, generation, &codec::entry_from_storage(entry)?)?;
            next += 1;
        }
    }
    machine.begin_incarnation();
    apply_or_fail(machine, generation, last)?;
    let checkpoint = machine.checkpoint().expect("an entry was applied");
    log.begin_install()
        .finish(checkpoint)
        .map_err(io::Error::other)
}
