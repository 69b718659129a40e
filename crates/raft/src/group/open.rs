//! Opening a group on this node, watching over it, closing it, and dropping its replica.
//!
//! A group is here at most once, and its records on the volume belong to one replica: another one cannot be
//! opened before that one is dropped. A replica that is dropped is gone at once and for good, also after a
//! power cut; what its core had under way writes nothing any longer.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use futures_util::future::BoxFuture;
use hikyaku_storage::{ClaimError, GroupId, GroupLog, Log, Work};
use hikyaku_tasks::{Mutex, RwLock, Task};
use openraft::async_runtime::WatchReceiver;
use openraft::{Config, ServerState};
use tokio::sync::watch;

use crate::blocking::{all_durable, on_disk};
use crate::config::{RaftConfig, RaftConfigError, STALL_TIMEOUT};
use crate::consensus::Raft;
use crate::consensus::election_hold::ElectionHold;
use crate::consensus::log_store::LogStore;
use crate::consensus::network::Links;
use crate::consensus::state_machine::{AnyMachine, AppliedPoint, HostedMachine, StateMachine};
use crate::group::directory::Directory;
use crate::group::failures::Failures;
use crate::group::fetch::BodyFetcher;
use crate::group::first_entry::FirstEntry;
use crate::group::leader_contact::LeaderContact;
use crate::group::only_voter::{AloneOrder, StoppedReplica};
use crate::group::{GroupCore, Leadership, begin_to_campaign};
use crate::machine::{GroupClock, Machine};
use crate::members::space::GroupSpace;
use crate::old_copy::participation::{CopyStatus, Participation};
use crate::snapshot::incoming::Incoming;
use crate::snapshot::send::Sender;
use crate::transport::heartbeat_answers::Confirmed;
use crate::transport::sessions::Sessions;

/// How long a group whose core died rests before it is opened again: a fault that comes back at once
/// must not spin.
const REOPEN_PAUSE: Duration = Duration::from_secs(1);

/// A group to open on this node.
pub struct GroupSpec {
    /// The group's id, the same on all nodes.
    pub group: u64,
    /// This node's replica id in the group; never used by another placement.
    pub replica: u64,
    /// The partition's clock.
    pub clock: Arc<dyn GroupClock>,
}

/// Why a group cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenGroupError {
    /// The settings contradict each other.
    #[error(transparent)]
    Config(#[from] RaftConfigError),
    /// The group's checkpoint or log cannot be read.
    #[error("cannot open group {group:x}: {source}")]
    Storage {
        /// The group.
        group: u64,
        /// What failed.
        source: io::Error,
    },
    /// The state machine panicked while it replayed the log.
    #[error("cannot open group {group:x}: entry {index} panicked")]
    Panicked {
        /// The group.
        group: u64,
        /// The entry's index.
        index: u64,
    },
    /// The volume holds the records of another replica, which has to be dropped first.
    #[error("the local replica of group {group:x} is {here:x}, not {asked:x}")]
    OtherReplica {
        /// The group.
        group: u64,
        /// The replica whose records these are.
        here: u64,
        /// The replica that was to be opened.
        asked: u64,
    },
    /// The group is open here, or being opened.
    #[error("group {group:x} is already open")]
    AlreadyOpen {
        /// The group.
        group: u64,
    },
}

/// Why a replica cannot be dropped.
#[derive(Debug, thiserror::Error)]
pub enum DropGroupError {
    /// The records here are another replica's, which stays.
    #[error("the local replica of group {group:x} is {here:x}, not {asked:x}")]
    OtherReplica {
        /// The group.
        group: u64,
        /// The replica whose records these are.
        here: u64,
        /// The replica that was to be dropped.
        asked: u64,
    },
    /// The log failed. The replica is closed; it is whole or gone, and asking again decides.
    #[error("cannot drop the replica of group {group:x}: {source}")]
    Storage {
        /// The group.
        group: u64,
        /// What failed.
        source: io::Error,
    },
}

/// The groups that are open on this node.
pub struct Hosting {
    opener: Opener,
    log: Log,
    directory: Directory,
    /// By group, with the task that watches over each; none while it is being opened.
    open: Mutex<BTreeMap<u64, Option<Task>>>,
}

impl Hosting {
    pub fn new(opener: Opener, log: Log, directory: Directory) -> Self {
        Self {
            opener,
            log,
            directory,
            open: Mutex::default(),
        }
    }

    /// Opens a group: the newest checkpoint, then the log. `make` gives an empty machine.
    pub async fn open<M: Machine>(
        &self,
        spec: GroupSpec,
        make: impl Fn() -> M + Send + Sync + 'static,
    ) -> Result<(Arc<GroupCore>, Arc<HostedMachine<M>>), OpenGroupError> {
        let group = spec.group;
        let place = Place::take(&self.open, group)?;
        let failed = |source| OpenGroupError::Storage { group, source };
        let (log, replica) = (self.log.clone(), spec.replica);
        let claim = move || log.open_replica(GroupId(group), replica);
        let claimed = on_disk(self.opener.work, claim).await;
        let log = claimed.map_err(|error| match error {
            ClaimError::OtherReplica { here, asked, .. } => {
                OpenGroupError::OtherReplica { group, here, asked }
            }
            ClaimError::Io(source) => failed(source),
        })?;
        let hosted = Arc::new(HostedMachine::new(Box::new(make)));
        let machine: Arc<dyn AnyMachine> = Arc::clone(&hosted) as _;
        let participation = Participation::new(CopyStatus::Checking);
        let space = Arc::default();
        let parts = Parts {
            spec,
            may_lag: !M::IS_READ_ON_FOLLOWERS,
            log,
            machine,
            participation,
            space,
            election_hold: ElectionHold::default(),
            failures: Arc::clone(&self.directory.failures),
        };
        let raft = match self.opener.open(&parts).await {
            Ok(raft) => raft,
            Err(error) => {
                self.retire(
                    group,
                    self.opener.stopped(replica, &parts.log, &parts.machine),
                )
                .await;
                return Err(match parts.machine.panicked_at() {
                    Some(index) => OpenGroupError::Panicked { group, index },
                    None => failed(error),
                });
            }
        };
        let core = Arc::new(self.opener.core(&parts, raft));
        self.directory.insert(Arc::clone(&core));
        place.keep(watched(self.opener.clone(), parts, Arc::clone(&core)));
        Ok((core, hosted))
    }

    /// Closes a group; false when it was not open. Entries under way are answered with an unknown outcome.
    pub async fn close(&self, group: u64) -> bool {
        let watch = lock(&self.open).get_mut(&group).and_then(Option::take);
        let Some(watch) = watch else {
            return false;
        };
        let core = self.directory.remove(group);
        // An end of its own accord and one that was asked for are the same here.
        Task::stop_all([watch]).await;
        if let Some(core) = core {
            self.end(&core).await;
        }
        lock(&self.open).remove(&group);
        true
    }

    async fn end(&self, core: &GroupCore) {
        // A core that panicked has nothing left to stop.
        core.raft().shutdown().await.ok();
        core.incoming.close().await;
        let stopped = self.opener.stopped(core.replica, &core.log, &core.machine);
        self.retire(core.id, stopped).await;
        core.leadership.send_modify(|now| {
            now.serving = false;
            now.leader_node = None;
        });
    }

    /// Ends the use of a replica's machine. A replica that was given up is kept for a forced recovery.
    async fn retire(&self, group: u64, stopped: StoppedReplica) {
        let machine = Arc::clone(&stopped.machine);
        on_disk(stopped.work, move || machine.retire()).await;
        if stopped.log.is_lost() {
            self.directory
                .failures
                .keep(group, stopped, self.opener.fetcher.clone())
                .await;
        }
    }

    /// Closes a group and erases its replica, durably. Nothing to do when nothing of the group is here.
    pub async fn drop_replica(&self, group: u64, replica: u64) -> Result<(), DropGroupError> {
        let failed = |source| DropGroupError::Storage { group, source };
        let id = GroupId(group);
        match self.log.replicas().get(&id) {
            None => return Ok(()),
            Some(Some(here)) if *here != replica => {
                let (here, asked) = (*here, replica);
                return Err(DropGroupError::OtherReplica { group, here, asked });
            }
            Some(_) => {}
        }
        self.close(group).await;
        let log = self.log.group(id);
        let erased = on_disk(self.opener.work, move || log.forget()).await;
        erased.map_err(failed)?;
        self.directory.failures.forget(group);
        tracing::info!(group, replica, "replica dropped");
        Ok(())
    }

    /// The groups with records on this volume and the replica that they are of, open or not; `None`
    /// when the volume is older than such knowledge.
    pub fn replicas(&self) -> BTreeMap<u64, Option<u64>> {
        let replicas = self.log.replicas().into_iter();
        replicas.map(|(group, owner)| (group.0, owner)).collect()
    }

    /// Ends the watch over all groups: none is opened again.
    pub fn abandon(&self) {
        for watch in lock(&self.open).values().flatten() {
            watch.cancel();
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock()
}

/// The place of a group that is being opened; given back if that fails.
struct Place<'a> {
    open: &'a Mutex<BTreeMap<u64, Option<Task>>>,
    group: u64,
    watch: Option<Task>,
}

impl<'a> Place<'a> {
    fn take(
        open: &'a Mutex<BTreeMap<u64, Option<Task>>>,
        group: u64,
    ) -> Result<Self, OpenGroupError> {
        let mut groups = lock(open);
        if groups.contains_key(&group) {
            return Err(OpenGroupError::AlreadyOpen { group });
        }
        groups.insert(group, None);
        Ok(Self {
            open,
            group,
            watch: None,
        })
    }

    fn keep(mut self, watch: Task) {
        self.watch = Some(watch);
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        let mut groups = lock(self.open);
        match self.watch.take() {
            Some(watch) => groups.insert(self.group, Some(watch)),
            None => groups.remove(&self.group),
        };
    }
}

/// What it takes to open a group, again and again.
#[derive(Clone)]
pub struct Opener {
    pub config: Arc<Config>,
    pub settings: RaftConfig,
    pub sessions: Sessions,
    pub snapshots: Sender,
    pub fetcher: BodyFetcher,
    pub work: Work,
}

/// What a group is opened from.
struct Parts {
    spec: GroupSpec,
    may_lag: bool,
    log: GroupLog,
    machine: Arc<dyn AnyMachine>,
    participation: Participation,
    space: Arc<GroupSpace>,
    election_hold: ElectionHold,
    failures: Arc<Failures>,
}

impl Parts {
    fn count_panic(&self) {
        self.failures
            .count_panic(self.spec.group, &*self.machine, &self.log);
    }
}

impl Opener {
    fn core(&self, parts: &Parts, raft: Raft) -> GroupCore {
        GroupCore {
            id: parts.spec.group,
            replica: parts.spec.replica,
            log: parts.log.clone(),
            work: self.work,
            silence_max: self.settings.silence_max(),
            allowance_ms: 0.into(),
            transfer_term: 0.into(),
            resigned_term: 0.into(),
            is_needed_for_quorum: false.into(),
            clock: Arc::clone(&parts.spec.clock),
            machine: Arc::clone(&parts.machine),
            leadership: watch::Sender::default(),
            incoming: Incoming::default(),
            fetcher: self.fetcher.clone(),
            unreadable: Default::default(),
            participation: parts.participation.clone(),
            confirmed: Confirmed::default(),
            leader_contact: LeaderContact::default(),
            election_hold: parts.election_hold.clone(),
            space: Arc::clone(&parts.space),
            alone_order: AloneOrder::default(),
            first_entry: FirstEntry::default(),
            raft: RwLock::new(raft),
        }
    }

    fn stopped(
        &self,
        replica: u64,
        log: &GroupLog,
        machine: &Arc<dyn AnyMachine>,
    ) -> StoppedReplica {
        StoppedReplica {
            replica,
            node: self.sessions.peers().identity().node(),
            log: log.clone(),
            machine: Arc::clone(machine),
            work: self.work,
        }
    }

    /// Boxed: what only this crate polls is compiled with it, all of the consensus
    /// library with it, instead of once more with each program.
    fn open<'a>(&'a self, parts: &'a Parts) -> BoxFuture<'a, io::Result<Raft>> {
        Box::pin(async move {
            let opened = self.open_core(parts).await;
            parts
                .failures
                .note_open(parts.spec.group, opened.as_ref().err());
            if opened.is_err() {
                parts.count_panic();
            }
            opened
        })
    }

    async fn open_core(&self, parts: &Parts) -> io::Result<Raft> {
        let (log, machine) = (parts.log.clone(), Arc::clone(&parts.machine));
        let restore = move || {
            let checkpoint = log.load_checkpoint().map_err(io::Error::other)?;
            machine.reset(checkpoint.as_ref())
        };
        let generation = on_disk(self.work, restore).await?;
        // openraft takes the last entry that it finds at its start for flushed, and a group that is opened
        // again may still have writes waiting.
        all_durable(&parts.log).await?;
        let links = Links {
            group: parts.spec.group,
            own_replica: parts.spec.replica,
            log: parts.log.clone(),
            sessions: self.sessions.clone(),
            snapshots: self.snapshots.clone(),
            stall_timeout: STALL_TIMEOUT,
            may_lag: parts.may_lag,
            clock: Arc::clone(&parts.spec.clock),
            space: Arc::clone(&parts.space),
            election_hold: parts.election_hold.clone(),
            rpc_timeout: self.settings.rpc_timeout(),
        };
        let log = LogStore::new(
            parts.log.clone(),
            self.work,
            self.settings
                .append_bytes
                .min(self.sessions.peers().batch_bytes()),
            Some(self.fetcher.clone()),
        )
        .with_election_hold(parts.election_hold.clone());
        let machine = StateMachine {
            machine: Arc::clone(&parts.machine),
            generation,
            log: parts.log.clone(),
            work: self.work,
        };
        let config = Arc::clone(&self.config);
        let started = Raft::new(parts.spec.replica, config, links, log, machine).await;
        let raft = started.map_err(io::Error::other)?;
        let others = raft.voter_ids().any(|voter| voter != parts.spec.replica);
        if !others && self.sessions.peers().nodes().is_empty() && !parts.log.is_in_salvaged_log() {
            // A group of one has no other replica that could know whether its log is an old copy.
            parts.participation.set(CopyStatus::Current);
        }
        if parts.participation.campaigns() {
            let began = begin_to_campaign(&raft, parts.spec.replica).await;
            began.map_err(io::Error::other)?;
        }
        Ok(raft)
    }
}

fn watched(opener: Opener, parts: Parts, core: Arc<GroupCore>) -> Task {
    let supervisor = opener.sessions.peers().supervisor().clone();
    let state = (opener, Arc::new(parts), core);
    supervisor.spawn_restarting("raft_group", state, |(opener, parts, core)| {
        supervise(opener, parts, core)
    })
}

/// Publishes who leads, and opens the group again when its core has died: a panicked core leaves the
/// process alive and the group dead.
async fn supervise(opener: Opener, parts: Arc<Parts>, core: Arc<GroupCore>) {
    loop {
        follow(&core).await;
        parts.count_panic();
        core.leadership
            .send_if_modified(|now| std::mem::take(&mut now.serving));
        if core.log.is_lost() {
            let group = parts.spec.group;
            tracing::error!(
                group,
                "the replica has failed or is stale, and will not be reopened"
            );
            return;
        }
        if !core.alone_order.is_given() && !core.first_entry.is_pending(&core.log) {
            let group = parts.spec.group;
            tracing::error!(
                group,
                "the Raft core stopped unexpectedly; reopening the group"
            );
            opener
                .sessions
                .peers()
                .supervisor()
                .report_restart("raft_core");
        }
        loop {
            tokio::time::sleep(REOPEN_PAUSE).await;
            if core.log.is_lost() {
                break;
            }
            if let Err(error) = core.first_entry.write(&core.log).await {
                tracing::error!(group = core.id, %error, "failed to write the first entry");
                continue;
            }
            let stopped = opener.stopped(core.replica, &core.log, &core.machine);
            let order = &core.alone_order;
            order.carry_out(&stopped, &core.participation).await;
            match opener.open(&parts).await {
                Ok(raft) => {
                    core.replace(raft);
                    if order.is_given() {
                        // It was given while there was no core to end.
                        core.raft().shutdown().await.ok();
                    }
                    break;
                }
                Err(error) => {
                    tracing::error!(group = parts.spec.group, %error, "failed to open the group");
                }
            }
        }
    }
}

/// Returns when the core has stopped.
///
/// A follower wakes with each request of its leader. A leader looks at what is applied only until it serves.
async fn follow(core: &GroupCore) {
    let raft = core.raft();
    let mut metrics = raft.server_metrics();
    let mut applied = core.machine.applied();
    loop {
        let (mut now, leads) = {
            let seen = metrics.borrow_watched();
            let point = *applied.borrow_and_update();
            (
                leadership_of(&seen, point),
                seen.state == ServerState::Leader,
            )
        };
        core.leadership.send_if_modified(|before| {
            if leads && core.has_resigned(now.term) {
                now.serving = false;
                now.leader_node = None;
            }
            let changed = *before != now;
            *before = now;
            changed
        });
        // The core drops its metrics when it ends, however it ends.
        tokio::select! {
            changed = metrics.changed() => {
                if changed.is_err() {
                    return;
                }
            }
            changed = applied.changed(), if leads && !now.serving => {
                if changed.is_err() {
                    return;
                }
            }
        }
    }
}

fn leadership_of(
    seen: &openraft::metrics::RaftServerMetrics<crate::consensus::types::TypeConfig>,
    applied: AppliedPoint,
) -> Leadership {
    let leader_node = seen.current_leader.and_then(|leader| {
        seen.membership_config
            .get_node(&leader)
            .map(|placement| placement.node)
    });
    let term = seen.vote.leader_id.term;
    let serving = seen.state == ServerState::Leader && applied.term == term;
    Leadership {
        term,
        leader_node,
        serving,
    }
}
