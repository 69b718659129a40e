//! One Raft group on this node: proposes entries, answers when they are applied, and says which node leads.

pub mod directory;
pub mod election_timer;
pub mod failures;
pub mod fast_failover;
pub mod fetch;
pub mod first_entry;
pub mod heartbeats;
pub mod hung_disk;
pub mod leader_contact;
pub mod maintenance;
pub mod merged_tail;
pub mod only_voter;
pub mod open;
pub mod repair;
pub mod unreadable;

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use hikyaku_storage::{BodyName, DiskWatchdog, GroupLog, LogId, Operation, ReadError, Work};
use hikyaku_tasks::RwLock;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{
    ClientWriteError, Fatal, InitializeError, LinearizableReadError, RaftError,
};
use openraft::impls::ProgressResponder;
use openraft::raft::ClientWriteResult;
use openraft::{ReadPolicy, ServerState};
use smallvec::SmallVec;
use tokio::sync::{oneshot, watch};

use crate::blocking::on_disk;
use crate::consensus::Raft;
use crate::consensus::election_hold::ElectionHold;
use crate::consensus::state_machine::{AnyMachine, AppliedPoint, HostedMachine};
use crate::consensus::types::{AnyReply, EntryData, Placement, TypeConfig};
use crate::group::fetch::BodyFetcher;
use crate::group::first_entry::FirstEntry;
use crate::group::leader_contact::LeaderContact;
use crate::group::only_voter::AloneOrder;
use crate::group::unreadable::UnreadableBodies;
use crate::machine::{GroupClock, Machine};
use crate::members::space::GroupSpace;
use crate::old_copy::participation::{CopyStatus, Participation};
use crate::snapshot::incoming::Incoming;
use crate::transport::heartbeat_answers::Confirmed;

/// The leader of a group, as this replica knows it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    /// The term this replica is in.
    pub term: u64,
    /// The leader's node, when one is known.
    pub leader_node: Option<u64>,
    /// This replica leads *and* has applied an entry of its own term: only then does it serve.
    pub serving: bool,
}

/// An entry that was applied.
#[derive(Debug)]
pub struct Applied<R> {
    /// The entry's index.
    pub index: u64,
    /// The machine's answer.
    pub reply: R,
}

/// A body below this size may share its allocation with others of its entry. Reads return a copy, so that it holds none of
/// that memory; the copies of one read share an allocation.
pub const SHARED_BODY_BYTES: usize = 4 << 10;

/// Bodies that were read, in the order in which they were asked for, each with its permit.
#[derive(Debug)]
pub struct BodiesRead<P> {
    /// Fewer than were asked for when one was refused.
    pub bodies: Vec<Result<(Bytes, P), ReadError>>,
    /// The size of the one that was refused, in bytes.
    pub refused_bytes: Option<usize>,
}

impl<P> BodiesRead<P> {
    /// Reads one and adds it, if it is admitted. One that is refused is not read from the disk.
    fn read(
        &mut self,
        log: &GroupLog,
        (entry, ordinal): BodyName,
        admit: &mut impl FnMut(usize) -> Option<P>,
    ) -> bool {
        let Some(bytes) = log.body_len_on_disk(entry, ordinal) else {
            return self.put(log.read_body(entry, ordinal), admit);
        };
        let Some(permit) = admit(bytes) else {
            self.refused_bytes = Some(bytes);
            return false;
        };
        let body = log.read_body(entry, ordinal);
        self.bodies.push(body.map(|body| (body, permit)));
        true
    }

    /// See [`SHARED_BODY_BYTES`].
    fn with_small_ones_copied(mut self) -> Self {
        let is_small = |body: &Bytes| body.len() < SHARED_BODY_BYTES;
        let small = self
            .bodies
            .iter()
            .flatten()
            .filter(|(body, _)| is_small(body));
        let mut copies = Vec::with_capacity(small.clone().map(|(body, _)| body.len()).sum());
        small.for_each(|(body, _)| copies.extend_from_slice(body));
        let mut copies = Bytes::from(copies);
        for (body, _) in self
            .bodies
            .iter_mut()
            .flatten()
            .filter(|(body, _)| is_small(body))
        {
            *body = copies.split_to(body.len());
        }
        self
    }

    /// Adds one, if it is admitted.
    fn put(
        &mut self,
        body: Result<Bytes, ReadError>,
        admit: &mut impl FnMut(usize) -> Option<P>,
    ) -> bool {
        let body = match body {
            Ok(body) => {
                let Some(permit) = admit(body.len()) else {
                    self.refused_bytes = Some(body.len());
                    return false;
                };
                Ok((body, permit))
            }
            Err(error) => Err(error),
        };
        self.bodies.push(body);
        true
    }
}

/// A point up to which the log was committed when it was asked for, and which is applied here now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Barrier {
    /// Index of the last entry covered.
    pub index: u64,
}

/// Why an entry was not answered.
#[derive(Debug, thiserror::Error)]
pub enum ProposeError {
    /// This replica did not lead, and the entry was not taken: it has no effect.
    #[error("not the leader; the leader is on node {leader_node:?}")]
    NotLeader {
        /// Where to go, when known.
        leader_node: Option<u64>,
    },
    /// Leadership was lost or the group stopped while the entry was under way: it may still be
    /// applied. Only a retry with the same request id is safe.
    #[error("the outcome is unknown; the leader is on node {leader_node:?}")]
    Unknown {
        /// Where to go, when known.
        leader_node: Option<u64>,
    },
}

/// What of a group does not depend on its machine's type.
pub struct GroupCore {
    pub id: u64,
    pub replica: u64,
    pub log: GroupLog,
    pub work: Work,
    /// A follower that was not heard for longer is not thought to be alive.
    pub silence_max: Duration,
    /// How much older the last response of a working member can be at the observed latency, in ms.
    pub allowance_ms: AtomicU64,
    /// The last term in which this replica began to transfer its leadership.
    pub transfer_term: AtomicU64,
    /// The last term in which it did so because its disk hung.
    pub resigned_term: AtomicU64,
    /// Whether too few other voters were working when the disk last hung.
    pub is_needed_for_quorum: AtomicBool,
    pub clock: Arc<dyn GroupClock>,
    pub machine: Arc<dyn AnyMachine>,
    pub leadership: watch::Sender<Leadership>,
    /// A snapshot that is being received.
    pub incoming: Incoming,
    /// Where damaged bodies come from.
    pub fetcher: BodyFetcher,
    /// The bodies that could not be fetched either.
    pub unreadable: UnreadableBodies,
    /// Whether it takes part in the group.
    pub participation: Participation,
    /// What it has confirmed to its leader.
    pub confirmed: Confirmed,
    /// When it last heard from its leader.
    pub leader_contact: LeaderContact,
    /// Active while an election waits for disks.
    pub election_hold: ElectionHold,
    /// Which members have space on their disks.
    pub space: Arc<GroupSpace>,
    /// An operator's order to go on without the other voters.
    pub alone_order: AloneOrder,
    /// The initial members, if the replica voted before it knew them.
    pub first_entry: FirstEntry,
    raft: RwLock<Raft>,
}

impl GroupCore {
    pub fn raft(&self) -> Raft {
        self.raft.read().clone()
    }

    /// Whether this replica leads its group.
    pub fn leads(&self) -> bool {
        self.raft().server_metrics().borrow_watched().state == ServerState::Leader
    }

    /// Whether there are other replicas.
    pub fn has_others(&self) -> bool {
        let raft = self.raft();
        let metrics = raft.server_metrics();
        let seen = metrics.borrow_watched();
        seen.membership_config.nodes().nth(1).is_some()
    }

    /// From now on the replica takes part in its group.
    pub async fn admit(&self) {
        self.participation.set(CopyStatus::Current);
        if self.participation.campaigns_with(self.log.state().last) {
            // A core that died campaigns when it is opened again.
            begin_to_campaign(&self.raft(), self.replica).await.ok();
        }
    }

    /// Puts a freshly opened core in the place of one that died.
    pub fn replace(&self, raft: Raft) {
        *self.raft.write() = raft;
    }
}

/// Elects a replica that is the only voter. Any other waits for its election timer.
pub async fn begin_to_campaign(raft: &Raft, replica: u64) -> Result<(), Fatal<TypeConfig>> {
    if raft.voter_ids().eq([replica]) {
        raft.trigger().elect(false).await?;
    }
    Ok(())
}

/// A group and its machine. Cheap to clone.
pub struct Group<M> {
    core: Arc<GroupCore>,
    hosted: Arc<HostedMachine<M>>,
}

impl<M> Clone for Group<M> {
    fn clone(&self) -> Self {
        Self {
            core: Arc::clone(&self.core),
            hosted: Arc::clone(&self.hosted),
        }
    }
}

impl<M: Machine> Group<M> {
    pub(crate) fn new(core: Arc<GroupCore>, hosted: Arc<HostedMachine<M>>) -> Self {
        Self { core, hosted }
    }

    pub(crate) fn core(&self) -> &Arc<GroupCore> {
        &self.core
    }

    /// The group's id, the same on all nodes.
    pub fn id(&self) -> u64 {
        self.core.id
    }

    /// Founds the group with these voters (node by replica id). Does nothing when it was founded
    /// before. Every founding member may call it with the same list.
    pub async fn found(&self, voters: BTreeMap<u64, u64>) -> Result<(), ProposeError> {
        let members: BTreeMap<u64, Placement> = voters
            .into_iter()
            .map(|(replica, node)| (replica, Placement { node }))
            .collect();
        match self.core.raft().initialize(members.clone()).await {
            Err(RaftError::APIError(InitializeError::NotAllowed(state)))
                if state.last_log_id.is_none() && members.contains_key(&self.core.replica) =>
            {
                self.core.first_entry.request(members);
                // A core that has died already is reopened, too.
                self.core.raft().shutdown().await.ok();
                Ok(())
            }
            Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
            Err(RaftError::APIError(
                InitializeError::NotInMembers(_) | InitializeError::InvalidMembership(_),
            ))
            | Err(RaftError::Fatal(_)) => Err(ProposeError::NotLeader { leader_node: None }),
        }
    }

    /// Hands one entry to the group. Returns when its place in the order of this caller is certain;
    /// the result then waits for quorum and apply.
    pub async fn submit(
        &self,
        head: Bytes,
        bodies: Vec<Bytes>,
    ) -> Result<Submitted<M::Reply>, ProposeError> {
        let (responder, receiver) =
            ProgressResponder::<TypeConfig, ClientWriteResult<TypeConfig>>::complete_only();
        let data = EntryData { head, bodies };
        match self
            .core
            .raft()
            .client_write_ff(data, Some(responder))
            .await
        {
            Ok(()) => Ok(Submitted {
                receiver,
                reply: std::marker::PhantomData,
            }),
            // The core is gone and never saw the entry.
            Err(_) => Err(ProposeError::NotLeader { leader_node: None }),
        }
    }

    /// The leader now.
    pub fn leadership(&self) -> Leadership {
        *self.core.leadership.borrow()
    }

    /// Tells whether this node's disk completes its calls.
    pub fn disk(&self) -> &DiskWatchdog {
        self.core.log.watchdog()
    }

    /// The size of the largest entry that the log accepts. A larger entry stops the Raft core.
    pub fn max_entry_bytes(&self) -> usize {
        usize::try_from(self.core.log.max_entry_bytes()).unwrap_or(usize::MAX)
    }

    /// Follows changes of the leader.
    pub fn watch_leadership(&self) -> watch::Receiver<Leadership> {
        self.core.leadership.subscribe()
    }

    /// Whether this replica leads, and has heard from no majority of the voters for as long as
    /// `silence`, and at least for `election_min_ms`: another may lead by now, and nothing can be done here.
    pub fn is_cut_off(&self, silence: Duration) -> bool {
        self.core.is_cut_off(silence.max(self.core.silence_max))
    }

    /// Whether this replica leads, and no majority has space on its disks for new messages. What makes
    /// space goes on.
    pub fn refuses_messages(&self) -> bool {
        self.core.space.refuses_messages()
    }

    /// Whether this replica leads, and a reachable follower has no memory for the messages of some tenant.
    pub fn has_follower_short_of_memory(&self) -> bool {
        self.core.space.has_follower_short_of_memory()
    }

    /// The same for one tenant.
    pub fn follower_throttles(&self, tenant: u64) -> bool {
        self.core.space.follower_throttles(tenant)
    }

    /// Whether this replica leads, and a member is short of space on its disk.
    pub fn is_short_of_space(&self) -> bool {
        self.core.space.is_short()
    }

    /// Confirms leadership with a quorum and waits until everything committed before is applied here.
    pub async fn read_barrier(&self) -> Result<Barrier, ProposeError> {
        match self
            .core
            .raft()
            .ensure_linearizable(ReadPolicy::ReadIndex)
            .await
        {
            Ok(read) => Ok(Barrier {
                index: read.index(),
            }),
            Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward))) => {
                Err(ProposeError::NotLeader {
                    leader_node: forward.leader_node.map(|p| p.node),
                })
            }
            Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_)))
            | Err(RaftError::Fatal(_)) => Err(ProposeError::NotLeader { leader_node: None }),
        }
    }

    /// Follows the index of the last applied entry.
    pub fn watch_applied(&self) -> watch::Receiver<AppliedPoint> {
        self.core.machine.applied()
    }

    /// Reads from the machine. Keep it short: apply waits meanwhile.
    pub fn with_machine<R>(&self, read: impl FnOnce(&M) -> R) -> R {
        self.hosted.with_machine(read)
    }

    /// Runs work that takes as long as a checkpoint on a blocking thread, with a clone of the machine. Apply goes on.
    pub async fn encode_with<R: Send + 'static>(
        &self,
        read: impl FnOnce(&M) -> R + Send + 'static,
    ) -> R
    where
        M: Clone,
    {
        let machine = self.with_machine(M::clone);
        on_disk(self.core.work, move || read(&machine)).await
    }

    /// The bodies of applied messages by index and ordinal, from memory or by one checked read each;
    /// all that must go to the disk go there in one job. What is damaged here comes from another
    /// replica, and is written here again.
    pub async fn read_bodies(&self, names: &[(u64, u32)]) -> Vec<Result<Bytes, ReadError>> {
        let read = self.read_bodies_while(names, |_| Some(())).await;
        let bodies = read.bodies.into_iter();
        bodies.map(|body| body.map(|(body, ())| body)).collect()
    }

    /// The same, one body after the other, as long as `admit` gives a permit for the size of the next.
    pub async fn read_bodies_while<P: Send + 'static>(
        &self,
        names: &[(u64, u32)],
        mut admit: impl FnMut(usize) -> Option<P> + Send + 'static,
    ) -> BodiesRead<P> {
        let log = self.core.log.clone();
        let mut cached = true;
        let mut wanted = SmallVec::<BodyName, 1>::with_capacity(names.len());
        for of_entry in names.chunk_by(|one, next| one.0 == next.0) {
            let index = of_entry[0].0;
            cached = cached && log.body_cached(index);
            // An index that was never applied here has no leader; the log answers that it is gone.
            let leader = self.core.machine.leader_of(index).unwrap_or_default();
            let entry = LogId { leader, index };
            wanted.extend(of_entry.iter().map(|(_, ordinal)| (entry, *ordinal)));
        }
        let mut read = BodiesRead {
            bodies: Vec::with_capacity(names.len()),
            refused_bytes: None,
        };
        if cached {
            for &(entry, ordinal) in &wanted {
                if !read.put(log.read_body(entry, ordinal), &mut admit) {
                    break;
                }
            }
        } else {
            log.simulate_hang(Operation::Read).await;
            let names = wanted.clone();
            let reader = self.disk().admit_reader().await;
            let read_all = move || {
                let _reader = reader;
                for name in names {
                    if !read.read(&log, name, &mut admit) {
                        break;
                    }
                }
                (read, admit)
            };
            (read, admit) = on_disk(self.core.work, read_all).await;
        }
        let damaged: Vec<(LogId, u32)> = wanted
            .iter()
            .zip(&read.bodies)
            .filter(|(_, body)| match body {
                // No member could read the body when this replica caught up, but a read error can pass.
                Ok((body, _)) => body.is_empty(),
                Err(error) => !matches!(error, ReadError::Gone { .. }),
            })
            .map(|(name, _)| *name)
            .collect();
        if !damaged.is_empty() {
            let may_be_transient = read
                .bodies
                .iter()
                .any(|body| body.as_ref().is_err_and(ReadError::may_be_transient));
            let found = self.core.fetch_for_reader(&damaged, may_be_transient).await;
            let first = std::mem::take(&mut read.bodies);
            for (name, body) in wanted.iter().zip(first) {
                let fits = match found.get(name) {
                    Some(whole) => read.put(Ok(whole.clone()), &mut admit),
                    None => {
                        read.bodies.push(body);
                        true
                    }
                };
                if !fits {
                    break;
                }
            }
        }
        read.with_small_ones_copied()
    }

    /// The bodies that this replica could neither read nor fetch.
    pub fn unreadable(&self) -> &UnreadableBodies {
        &self.core.unreadable
    }

    /// The voters by replica id, with their nodes.
    pub fn voters(&self) -> BTreeMap<u64, u64> {
        let (_, membership) = self.core.machine.applied_state();
        let voters: BTreeSet<u64> = membership.voter_ids().collect();
        membership
            .nodes()
            .filter(|(replica, _)| voters.contains(replica))
            .map(|(replica, placement)| (*replica, placement.node))
            .collect()
    }
}

/// An entry under way. Dropping it gives up the answer, not the entry.
pub struct Submitted<R> {
    receiver: oneshot::Receiver<ClientWriteResult<TypeConfig>>,
    reply: std::marker::PhantomData<fn() -> R>,
}

impl<R: 'static> Future for Submitted<R> {
    type Output = Result<Applied<R>, ProposeError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let Poll::Ready(received) = Pin::new(&mut self.receiver).poll(cx) else {
            return Poll::Pending;
        };
        Poll::Ready(match received {
            Ok(Ok(written)) => Ok(Applied {
                index: written.log_id.index(),
                reply: unwrap_reply(written.data),
            }),
            // Refused before it was appended.
            Ok(Err(ClientWriteError::ForwardToLeader(forward))) => Err(ProposeError::NotLeader {
                leader_node: forward.leader_node.map(|p| p.node),
            }),
            Ok(Err(ClientWriteError::LogEntryDiscarded(forward))) => {
                tracing::trace!(target: "rare_path", "proposal_discarded");
                Err(ProposeError::Unknown {
                    leader_node: forward.leader_node.map(|p| p.node),
                })
            }
            Ok(Err(
                ClientWriteError::ChangeMembershipError(_)
                | ClientWriteError::PreconditionFailed(_),
            ))
            | Err(_) => Err(ProposeError::Unknown { leader_node: None }),
        })
    }
}

fn unwrap_reply<R: 'static>(reply: AnyReply) -> R {
    let boxed = reply
        .0
        .expect("an entry with data is answered by the machine");
    *boxed
        .downcast()
        .expect("a group's machine answers with its own reply type")
}
