//! The machine as openraft drives it: apply, checkpoint, install.
//!
//! The machine's state lives in memory; what makes it durable is the log plus the newest checkpoint.
//! One lock guards machine, applied log id, membership and terms, so that a checkpoint always shows
//! all four at the same entry. It is held for one entry, or for [`Machine::capture`], and
//! never across an await.

#![cfg_attr(
    not(test),
    expect(
        clippy::disallowed_methods,
        reason = "reopening the group replaces a poisoned machine, and spares the other groups"
    )
)]

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};

use bytes::Bytes;
use futures_util::{Stream, StreamExt};
use hikyaku_proto::node as wire;
use hikyaku_storage::{
    Checkpoint, CheckpointError, CheckpointPin, GroupLog, Install, LeaderId, Operation,
    SnapshotPin, Work,
};
use openraft::storage::{EntryResponder, RaftSnapshotBuilder, RaftStateMachine, Snapshot};
use openraft::{EntryPayload, OptionalSend};
use prost::Message;
use tokio::sync::watch;
use tokio::task::coop::consume_budget;

use crate::blocking::{DropInBackground, in_place, on_disk};
use crate::consensus::codec;
use crate::consensus::history::History;
use crate::consensus::leaders::Leaders;
use crate::consensus::replay_cost::ReplayCost;
use crate::consensus::types::{
    AnyReply, CommittedLeaderId, Entry, LogId, Membership, SnapshotMeta, StoredMembership,
    TypeConfig,
};
use crate::machine::{Machine, MachineError};

/// How far a replica has applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AppliedPoint {
    /// Index of the last applied entry.
    pub index: u64,
    /// Term in which that entry was written.
    pub term: u64,
}

/// Bytes of commands applied before other tasks get a turn. An entry may hold thousands of messages.
const YIELD_BYTES: usize = 128 << 10;

/// The error for a core that was replaced.
const SUPERSEDED: &str = "the group was reopened";

/// A machine and what belongs to it at the same entry.
pub struct HostedMachine<M> {
    state: DropInBackground<Mutex<HostedState<M>>>,
    /// Read-locked by threads that block on `state`, write-locked during a capture. So no runtime thread is blocked
    /// behind a slow capture, not even one that began to wait before it.
    short_waits: RwLock<()>,
    /// Held while something on the disk beside the log is changed, so that a core that was replaced ends
    /// what it has begun before the next one reads it.
    turn: Mutex<()>,
    applied: watch::Sender<AppliedPoint>,
    /// Outside `state`, so that reading it never waits for a checkpoint.
    history: Mutex<History>,
    lacks_space: AtomicBool,
    /// See [`AnyMachine::panicked_at`]; 0 for none.
    panicked_at: AtomicU64,
    replay_cost: ReplayCost,
    make: Box<dyn Fn() -> M + Send + Sync>,
}

struct HostedState<M> {
    machine: M,
    applied: Option<LogId>,
    membership: StoredMembership,
    leaders: Leaders,
    /// Rises with every reset. A core that was replaced may still have applies queued; they carry
    /// the generation they were opened in and are refused.
    generation: u64,
}

impl<M: Machine> HostedMachine<M> {
    pub fn new(make: Box<dyn Fn() -> M + Send + Sync>) -> Self {
        let state = HostedState {
            machine: make(),
            applied: None,
            membership: StoredMembership::default(),
            leaders: Leaders::default(),
            generation: 0,
        };
        Self {
            state: DropInBackground::new(Mutex::new(state)),
            short_waits: RwLock::default(),
            turn: Mutex::default(),
            applied: watch::Sender::default(),
            history: Mutex::default(),
            lacks_space: AtomicBool::new(false),
            panicked_at: AtomicU64::new(0),
            replay_cost: ReplayCost::default(),
            make,
        }
    }

    pub fn with_machine<R>(&self, read: impl FnOnce(&M) -> R) -> R {
        let state = self.lock();
        // A reader changes nothing, so its panic must not poison the lock.
        let result = catch_unwind(AssertUnwindSafe(|| read(&state.machine)));
        drop(state);
        result.unwrap_or_else(|panic| resume_unwind(panic))
    }

    fn put(&self, generation: u64, checkpoint: Option<&Checkpoint>) -> io::Result<()> {
        let mut fresh = HostedState {
            machine: (self.make)(),
            applied: None,
            membership: StoredMembership::default(),
            leaders: Leaders::default(),
            generation,
        };
        if let Some(checkpoint) = checkpoint {
            catch_unwind(AssertUnwindSafe(|| {
                fresh.machine.restore(&checkpoint.state)
            }))
            .map_err(|_| io::Error::other("the state machine panicked on its checkpoint"))?
            .map_err(io::Error::other)?;
            fresh.membership = decode_membership(&checkpoint.meta)?;
            fresh.leaders = Leaders::from_starts(checkpoint.leaders.clone());
            fresh.applied = Some(codec::log_id_from_storage(checkpoint.id));
        }
        let point = fresh
            .applied
            .as_ref()
            .map_or(AppliedPoint::default(), point_of);
        *self.history() = History::new(fresh.leaders.starts(), point.index);
        let replaced = std::mem::replace(&mut *self.lock(), fresh);
        self.replay_cost.reset();
        let state_bytes = checkpoint.map_or(0, |checkpoint| checkpoint.state.len());
        self.replay_cost.set_checkpoint_bytes(state_bytes);
        self.applied.send_replace(point);
        // Outside the lock: freeing a large state takes long.
        drop(replaced);
        Ok(())
    }

    fn turn(&self) -> MutexGuard<'_, ()> {
        // It guards nothing in memory that a panic could leave half changed.
        self.turn.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock(&self) -> MutexGuard<'_, HostedState<M>> {
        if let Ok(state) = self.state.try_lock() {
            return state;
        }
        let locked = match self.short_waits.try_read() {
            Ok(_short) => self.state.lock(),
            Err(_) => in_place(|| self.state.lock()),
        };
        locked.expect("a machine that panicked is not used again before it is reset")
    }
}

/// A hosted machine without its type, so that all groups share one instantiation of openraft.
pub trait AnyMachine: Send + Sync + 'static {
    /// Back to the state of `checkpoint`, or to the empty one. Gives the generation that applies from
    /// now on must carry. Blocks while a core that was replaced still writes.
    fn reset(&self, checkpoint: Option<&Checkpoint>) -> io::Result<u64>;
    /// No core changes anything from now on. Blocks while one still writes. Returns the new generation.
    fn retire(&self) -> u64;
    /// The index of the entry that has panicked since the last reset, and left the state half changed.
    fn panicked_at(&self) -> Option<u64>;
    fn note_panic(&self, index: u64);
    /// Does what changes the disk beside the log, unless the generation is over. Blocks.
    fn in_turn(&self, generation: u64, job: &mut dyn FnMut() -> io::Result<()>) -> io::Result<()>;
    /// The same for an installed snapshot, within its generation.
    fn install(&self, generation: u64, checkpoint: Option<&Checkpoint>) -> io::Result<()>;
    fn applied_state(&self) -> (Option<LogId>, StoredMembership);
    fn applied(&self) -> watch::Receiver<AppliedPoint>;
    fn apply(&self, generation: u64, entry: &Entry) -> Result<AnyReply, MachineError>;
    /// The state as of the last applied entry; `None` before the first.
    fn checkpoint(&self) -> Option<Checkpoint>;
    /// Whether the latest checkpoint was skipped because the disk was full.
    fn lacks_space(&self) -> &AtomicBool;
    fn replay_cost(&self) -> &ReplayCost;
    fn leader_of(&self, index: u64) -> Option<LeaderId>;
    /// See [`Machine::begin_incarnation`].
    fn begin_incarnation(&self);
    /// See [`Machine::skip_lost_entries`].
    fn skip_lost_entries(&self) -> bool;
    /// See [`Machine::rejected_entries`].
    fn rejected_entries(&self) -> u64;
    /// The recent terms of the applied entries. Apply waits while the guard is held.
    fn history(&self) -> MutexGuard<'_, History>;
}

impl<M: Machine> AnyMachine for HostedMachine<M> {
    fn reset(&self, checkpoint: Option<&Checkpoint>) -> io::Result<u64> {
        let _turn = self.turn();
        self.state.clear_poison();
        self.short_waits.clear_poison();
        let generation = self.lock().generation + 1;
        self.put(generation, checkpoint)?;
        self.panicked_at.store(0, Ordering::Relaxed);
        Ok(generation)
    }

    fn retire(&self) -> u64 {
        let _turn = self.turn();
        self.state.clear_poison();
        let mut state = self.lock();
        state.generation += 1;
        state.generation
    }

    fn panicked_at(&self) -> Option<u64> {
        Some(self.panicked_at.load(Ordering::Relaxed)).filter(|index| *index > 0)
    }

    fn note_panic(&self, index: u64) {
        self.panicked_at.store(index, Ordering::Relaxed);
    }

    fn in_turn(&self, generation: u64, job: &mut dyn FnMut() -> io::Result<()>) -> io::Result<()> {
        let _turn = self.turn();
        if self.lock().generation != generation {
            return Err(io::Error::other(SUPERSEDED));
        }
        job()
    }

    fn install(&self, generation: u64, checkpoint: Option<&Checkpoint>) -> io::Result<()> {
        if self.lock().generation != generation {
            return Err(io::Error::other(SUPERSEDED));
        }
        self.put(generation, checkpoint)
    }

    fn applied_state(&self) -> (Option<LogId>, StoredMembership) {
        let state = self.lock();
        (state.applied, state.membership.clone())
    }

    fn applied(&self) -> watch::Receiver<AppliedPoint> {
        self.applied.subscribe()
    }

    fn apply(&self, generation: u64, entry: &Entry) -> Result<AnyReply, MachineError> {
        let mut state = self.lock();
        if state.generation != generation {
            return Err(MachineError(SUPERSEDED.to_owned()));
        }
        let index = entry.log_id.index();
        let last = state.applied.as_ref().map(|id| id.index());
        assert!(
            last < Some(index),
            "entries are applied in order: {index} after {last:?}"
        );
        let reply = match &entry.payload {
            EntryPayload::Blank => None,
            EntryPayload::Membership(membership) => {
                tracing::trace!(target: "crash_point", "membership_applied");
                state.membership = StoredMembership::new(Some(entry.log_id), membership.clone());
                None
            }
            EntryPayload::Normal(data) => {
                let memory_before = state.machine.memory_bytes();
                let reply = state.machine.apply(index, &data.head)?;
                self.replay_cost.add(data);
                self.replay_cost
                    .add_growth(memory_before, state.machine.memory_bytes());
                Some(Box::new(reply) as Box<dyn std::any::Any + Send + Sync>)
            }
        };
        state
            .leaders
            .applied(index, codec::log_id_to_storage(&entry.log_id).leader);
        state.applied = Some(entry.log_id);
        self.history().push(index, point_of(&entry.log_id).term);
        drop(state);
        self.applied.send_replace(point_of(&entry.log_id));
        Ok(AnyReply(reply))
    }

    fn checkpoint(&self) -> Option<Checkpoint> {
        let history_from = self.history().first_index();
        let (id, meta, mut leaders, encoder) = {
            let _long = self.short_waits.write();
            let state = self.lock();
            self.replay_cost.reset();
            (
                codec::log_id_to_storage(state.applied.as_ref()?),
                encode_membership(&state.membership),
                Leaders::from_starts(state.leaders.starts().to_vec()),
                state.machine.capture(),
            )
        };
        let (live, state) = encoder();
        self.replay_cost.set_checkpoint_bytes(state.len());
        let oldest_body = live.first().map_or(id.index, |run| run.first_index);
        let needed_from = oldest_body.min(id.index).min(history_from);
        leaders.forget_below(needed_from);
        // Later entries cannot revive an older body.
        self.lock().leaders.forget_below(needed_from);
        Some(Checkpoint {
            id,
            meta,
            leaders: leaders.starts().to_vec(),
            live,
            state: state.into(),
        })
    }

    fn lacks_space(&self) -> &AtomicBool {
        &self.lacks_space
    }

    fn replay_cost(&self) -> &ReplayCost {
        &self.replay_cost
    }

    fn leader_of(&self, index: u64) -> Option<LeaderId> {
        self.lock().leaders.of(index)
    }

    fn begin_incarnation(&self) {
        self.lock().machine.begin_incarnation();
    }

    fn skip_lost_entries(&self) -> bool {
        self.lock().machine.skip_lost_entries()
    }

    fn rejected_entries(&self) -> u64 {
        self.lock().machine.rejected_entries()
    }

    fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn point_of(id: &LogId) -> AppliedPoint {
    AppliedPoint {
        index: id.index(),
        term: id.committed_leader_id().term,
    }
}

fn encode_membership(membership: &StoredMembership) -> Bytes {
    codec::stored_membership_to_wire(membership)
        .encode_to_vec()
        .into()
}

pub fn decode_membership(bytes: &[u8]) -> io::Result<StoredMembership> {
    let stored = wire::StoredMembership::decode(bytes).map_err(codec::CodecError::from)?;
    Ok(codec::stored_membership_from_wire(stored)?)
}

/// Openraft's handle to a hosted machine and its checkpoints.
pub struct StateMachine {
    pub machine: Arc<dyn AnyMachine>,
    /// The generation this handle may change.
    pub generation: u64,
    pub log: GroupLog,
    pub work: Work,
}

/// A snapshot on its way: bodies are read and written by the transport, piece by piece.
pub enum SnapshotData {
    /// To be sent: a checkpoint of this node, held against reclaim. The sender loads it, because apply waits
    /// for `get_current_snapshot`.
    Pinned(CheckpointPin),
    /// The state before the first entry.
    Empty,
    /// Received: its bodies and its checkpoint are on the disk, but not yet in force.
    Received(Box<ReceivedSnapshot>),
}

/// A snapshot whose bodies are here.
pub struct ReceivedSnapshot {
    pub install: Install,
    pub checkpoint: Checkpoint,
}

/// A snapshot as openraft passes it on.
pub type MachineSnapshot = Snapshot<CommittedLeaderId, Membership, SnapshotData>;

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = CheckpointBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        Ok(self.machine.applied_state())
    }

    async fn apply<S>(&mut self, mut entries: S) -> Result<(), io::Error>
    where
        S: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        let mut head_bytes = 0;
        while let Some(next) = entries.next().await {
            let (entry, responder) = next?;
            let reply = apply_or_fail(&*self.machine, self.generation, &entry)?;
            if let Some(responder) = responder {
                responder.send(reply);
            } else if matches!(&entry.payload, EntryPayload::Normal(data) if !data.bodies.is_empty())
            {
                // Another replica proposed it, and serves the receives.
                self.log.release_cached(entry.log_id.index());
            }
            // After a start there may be hundreds of thousands; other groups have to be heard meanwhile.
            consume_budget().await;
            if let EntryPayload::Normal(data) = &entry.payload {
                head_bytes += data.head.len();
            }
            if head_bytes >= YIELD_BYTES {
                head_bytes = 0;
                tokio::task::yield_now().await;
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> CheckpointBuilder {
        CheckpointBuilder {
            machine: Arc::clone(&self.machine),
            generation: self.generation,
            log: self.log.clone(),
            work: self.work,
        }
    }

    async fn install_snapshot(
        &mut self,
        _meta: &SnapshotMeta,
        snapshot: SnapshotData,
    ) -> Result<(), io::Error> {
        let machine = Arc::clone(&self.machine);
        let generation = self.generation;
        let log = self.log.clone();
        on_disk(self.work, move || {
            let (install, checkpoint) = match snapshot {
                SnapshotData::Empty => return machine.install(generation, None),
                SnapshotData::Received(received) => (received.install, received.checkpoint),
                SnapshotData::Pinned(pin) => {
                    copy_bodies(&pin.load().map_err(io::Error::other)?, &log)?
                }
            };
            let mut install = Some(install);
            machine.in_turn(generation, &mut || {
                if let Some(install) = install.take() {
                    let finished = install.finish(checkpoint.clone());
                    finished.map_err(io::Error::other)?;
                }
                machine.install(generation, Some(&checkpoint))
            })
        })
        .await
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<MachineSnapshot>, io::Error> {
        if self.log.checkpoint_ids().is_empty() {
            return Ok(None);
        }
        let log = self.log.clone();
        let pin = on_disk(self.work, move || log.pin())
            .await
            .map_err(io::Error::other)?;
        snapshot_of(pin).map(Some)
    }
}

/// Applies an entry. A machine that panics must stop the group with an error: openraft does not
/// notice a state machine task that just ends, and the group would hang for ever.
pub fn apply_or_fail(
    machine: &dyn AnyMachine,
    generation: u64,
    entry: &Entry,
) -> io::Result<AnyReply> {
    let applied = catch_unwind(AssertUnwindSafe(|| machine.apply(generation, entry)));
    let index = entry.log_id.index();
    let panicked = |_| {
        machine.note_panic(index);
        Err(MachineError("the state machine panicked".to_owned()))
    };
    applied
        .unwrap_or_else(panicked)
        .map_err(|error| io::Error::other(format!("cannot apply entry {index}: {error}")))
}

/// Takes over a snapshot of a log of this process.
fn copy_bodies(pin: &SnapshotPin, log: &GroupLog) -> io::Result<(Install, Checkpoint)> {
    let mut install = log.begin_install();
    for body in pin.bodies(0, 0) {
        let (entry, ordinal, body) = body.map_err(io::Error::other)?;
        install
            .add(entry, ordinal, body)
            .map_err(io::Error::other)?;
    }
    Ok((install, pin.checkpoint().clone()))
}

/// Writes a checkpoint of the machine as it is when the building starts.
pub struct CheckpointBuilder {
    machine: Arc<dyn AnyMachine>,
    generation: u64,
    log: GroupLog,
    work: Work,
}

impl RaftSnapshotBuilder<TypeConfig> for CheckpointBuilder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> Result<MachineSnapshot, io::Error> {
        self.log.simulate_hang(Operation::Sync).await;
        let machine = Arc::clone(&self.machine);
        let log = self.log.clone();
        let generation = self.generation;
        let pin = on_disk(self.work, move || {
            let mut pin = None;
            machine.in_turn(generation, &mut || {
                let Some(checkpoint) = machine.checkpoint() else {
                    return Ok(());
                };
                let written = log.write_checkpoint(checkpoint);
                let is_full = written.as_ref().is_err_and(CheckpointError::is_disk_full);
                machine.lacks_space().store(is_full, Ordering::Relaxed);
                match written {
                    Ok(()) => {}
                    // An error here would end the replica, which can do without a newer checkpoint. openraft
                    // leaves an older one aside.
                    Err(error) if error.is_disk_full() => {
                        tracing::warn!(%error, "skipping a checkpoint: the disk is full");
                    }
                    Err(error) => return Err(io::Error::other(error)),
                }
                pin = match log.pin() {
                    Ok(held) => Some(held),
                    Err(CheckpointError::None(_)) => None,
                    Err(error) => return Err(io::Error::other(error)),
                };
                Ok(())
            })?;
            Ok::<_, io::Error>(pin)
        });
        match pin.await? {
            Some(pin) => snapshot_of(pin),
            None => Ok(Snapshot {
                meta: SnapshotMeta::default(),
                snapshot: SnapshotData::Empty,
            }),
        }
    }
}

fn snapshot_of(pin: CheckpointPin) -> io::Result<MachineSnapshot> {
    let meta = SnapshotMeta {
        last_log_id: Some(codec::log_id_from_storage(pin.id())),
        last_membership: decode_membership(pin.meta())?,
    };
    Ok(Snapshot {
        meta,
        snapshot: SnapshotData::Pinned(pin),
    })
}

#[cfg(test)]
mod tests;
