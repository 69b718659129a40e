//! Opens and drops the replicas of this node, as the metadata place them.
//!
//! A node opens all replicas on its volume, whatever it knows of the cluster. A replica that the metadata
//! place here and that the volume lacks is opened empty, and learns from its leader. One that they no longer
//! place here is dropped, but only behind a read barrier: the copy of the metadata may be older than the
//! replica. A replica that has diverged from its group is never dropped.
//!
//! A replica that fails to open stays closed, and is tried again. It does not stop the node's other replicas.
//!
//! A replica that is corrupted, or keeps panicking at one entry, is closed and does not vote. It is reported once its
//! group serves without it, and dropped when the metadata no longer place it here. The group gets a new replica under
//! another id, most likely on this node again. Where most replicas of a group have failed, none is reported or dropped.

use std::collections::BTreeMap;
use std::iter::zip;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use hikyaku_metadata::{GroupKey, Metadata, NodeRecord, ReplicaDamaged, ReplicaId, Role};
use hikyaku_queue::{Partition, PartitionId};
use hikyaku_raft::{Group, GroupSpec, Machine, OpenGroupError, OtherCluster, RaftNode};
use hikyaku_tasks::Task;
use tokio::sync::Mutex;

use crate::controller::handovers::supervise_handovers;
use crate::controller::reconciler::Reconciler;
use crate::controller::redrive::supervise_redrives;
use crate::controller::replica_balancer::ReplicaBalancer;
use crate::controller::spread_balancer::SpreadBalancer;
use crate::controller::{Controller, NewCluster};
use crate::formats::raiser::LevelRaiser;
use crate::metadata::cluster_view::ClusterView;
use crate::metadata::dissemination::Dissemination;
use crate::node::settings::{NodeSettings, StartError};
use crate::partition::{LeaderTask, LeaderTaskParts};
use crate::ports::ApplyObserver;
use crate::router::leader_table::GroupRoute;
use crate::state_machines::{
    METADATA_GROUP, MetadataMachine, PartitionMachine, group_number, group_with_number,
};

/// The pause after a replica could not be opened or dropped.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// How long a node may take to list the groups that it leads.
const RESPONSE_LIMIT: Duration = Duration::from_secs(3);

/// Opens, closes and drops replicas, with the tasks of each.
pub struct LocalReplicas {
    /// The node's settings.
    pub settings: NodeSettings,
    /// The replicas on this node's volume.
    pub raft: Arc<RaftNode>,
    /// What it knows of the cluster.
    pub view: Arc<ClusterView>,
    /// What it tells the other nodes, and hears from them.
    pub dissemination: Arc<Dissemination>,
    /// Observes what the partitions apply.
    pub observer: Option<Arc<dyn ApplyObserver>>,
    /// The open replicas. A failed one is kept here without tasks.
    pub open: Mutex<BTreeMap<GroupKey, OpenReplica>>,
    /// Whether this process has reported the replicas that vanished from a salvaged log.
    pub has_reported_loss: AtomicBool,
}

/// An open replica and its tasks.
pub struct OpenReplica {
    replica: u64,
    /// None if the replica has failed.
    pub tasks: Vec<Task>,
}

impl LocalReplicas {
    /// Opens the replicas on the volume. During the founding of the cluster it also opens those that the
    /// founding places here, and gives groups their first members.
    pub async fn start(&self) -> Result<(), StartError> {
        let placement = self.founding_placement();
        let here = |(group, nodes): (&GroupKey, &Vec<u64>)| {
            nodes.contains(&self.settings.node).then_some(*group)
        };
        let mut replicas: BTreeMap<GroupKey, u64> = BTreeMap::new();
        if self.settings.founds_groups {
            let placed = placement.iter().filter_map(here);
            replicas.extend(placed.map(|group| (group, self.settings.node)));
        }
        for (number, owner) in self.raft.replicas() {
            // Volumes of early releases do not note the id. Their replicas are those of the founding, whose
            // id is that of their node.
            let replica = owner.unwrap_or(self.settings.node);
            replicas.insert(group_with_number(number), replica);
        }
        if self.settings.founds_groups && self.raft.lost_its_records() {
            return Err(StartError::LostAtFounding);
        }
        for (group, replica) in replicas {
            self.open_or_keep(group, replica).await?;
        }
        if self.settings.founds_groups {
            self.found_groups(&placement).await?;
        }
        Ok(())
    }

    /// Opens and drops replicas as the metadata change, until it is dropped.
    pub async fn run(self: Arc<Self>) {
        let mut placed = self.view.catalogue.watch_placed();
        let mut damages = self.raft.watch_damages();
        loop {
            placed.borrow_and_update();
            damages.borrow_and_update();
            let done =
                self.reopen_failed().await & self.close_damaged().await & self.reconcile().await;
            let change = async {
                // The senders belong to the catalogue and the log, which are kept here.
                tokio::select! {
                    _ = placed.changed() => {}
                    _ = damages.changed() => {}
                }
            };
            if done {
                change.await
            } else {
                drop(tokio::time::timeout(RETRY_PAUSE, change).await)
            }
        }
    }

    /// Opens and drops what the metadata demand. `false` when something has to be tried again.
    async fn reconcile(&self) -> bool {
        let node = self.settings.node;
        let wanted = || self.view.catalogue.replicas_on(node);
        let open = self.open_replicas().await;
        let unwanted = |open: &BTreeMap<GroupKey, u64>| {
            let wanted = wanted();
            let is_wanted =
                |group, replica| wanted.get(group).is_some_and(|(it, _)| it.0 == replica);
            let unwanted = open
                .iter()
                .filter(|(group, replica)| !is_wanted(group, **replica));
            unwanted.map(|(group, _)| *group).collect::<Vec<_>>()
        };
        if self.view.catalogue.cluster().is_none() {
            return true;
        }
        let mut done = true;
        if !unwanted(&open).is_empty() {
            // The copy of the metadata may be older than a replica that it does not know.
            if self.view.control.barrier().await.is_err() {
                return false;
            }
            for group in unwanted(&open) {
                done &= self.is_obsolete(group, open[&group]).await
                    && self.drop_replica(group, open[&group]).await;
            }
        }
        if self.raft.lost_its_records() {
            if !self.report_lost().await {
                return false;
            }
            done &= self.acknowledge_loss().await;
        }
        let open = self.open_replicas().await;
        for (group, (replica, role)) in wanted() {
            if open.contains_key(&group) {
                continue;
            }
            match role {
                Role::Joining => {}
                Role::Voter if self.view.empty_replicas.contains(group, replica) => {}
                Role::Abandoned | Role::Damaged => continue,
                Role::Voter | Role::Leaving => {
                    // A voter without records has lost them. It must not vote again.
                    let what = "the replica's data is missing from this volume";
                    done &= self.report(group, replica, what).await;
                    continue;
                }
            }
            tracing::info!(%group, %replica, "opening a replica");
            match self.open(group, replica.0).await {
                Ok(()) => self.view.empty_replicas.record_opened(group, replica),
                Err(error) => {
                    tracing::error!(%group, %error, "failed to open a replica");
                    done = false;
                }
            }
        }
        done
    }

    /// Whether a group has no use for a local replica that the metadata does not list.
    async fn is_obsolete(&self, group: GroupKey, replica: u64) -> bool {
        let placed = self.view.catalogue.replicas_on(self.settings.node);
        // A group that starts empty has no leader to confirm the removal.
        let starts_empty = placed
            .get(&group)
            .is_some_and(|(successor, _)| self.view.empty_replicas.contains(group, *successor));
        (starts_empty && (self.is_closed(group).await || self.has_no_entries(group)))
            || !self.view.may_still_be_needed(group, replica).await
    }

    fn has_no_entries(&self, group: GroupKey) -> bool {
        let mut replicas = self.raft.survivors().into_iter().flatten();
        replicas.any(|replica| replica.group == group_number(group) && replica.last.is_none())
    }

    /// Opens the closed replicas that are not given up, or no longer. `false` when one has to be tried again.
    async fn reopen_failed(&self) -> bool {
        let damaged = self.raft.damaged();
        let mut done = true;
        for (group, replica) in self.open_replicas().await {
            if self.is_closed(group).await
                && !damaged.contains_key(&group_number(group))
                && let Err(error) = self.open(group, replica).await
            {
                tracing::error!(%group, %error, "failed to open a replica");
                done = false;
            }
        }
        done
    }

    /// Whether the local replica of a group has failed, and is kept closed.
    pub async fn is_closed(&self, group: GroupKey) -> bool {
        let open = self.open.lock().await;
        open.get(&group)
            .is_some_and(|replica| replica.tasks.is_empty())
    }

    /// Whether a group can do without its failed replica here. A report cannot be undone, and if the other replicas have
    /// failed too, a corrected release or a forced recovery needs this one.
    async fn is_dispensable(&self, group: GroupKey) -> bool {
        let number = group_number(group);
        let placed = self.view.catalogue.replicas_on(self.settings.node);
        // Metadata that was rolled back may list a voter as joining.
        let may_vote = |role: &Role| matches!(role, Role::Voter | Role::Leaving | Role::Joining);
        if !placed.get(&group).is_some_and(|(_, role)| may_vote(role)) {
            return true;
        }
        let mut responses = FuturesUnordered::new();
        for node in self.view.peers.nodes() {
            responses.push(self.dissemination.progress_of(node, RESPONSE_LIMIT));
        }
        while let Some(response) = responses.next().await {
            if response.is_some_and(|response| response.led.iter().any(|led| led.group == number)) {
                return true;
            }
        }
        false
    }

    /// Closes and reports damaged replicas. `false` when not all could be reported.
    async fn close_damaged(&self) -> bool {
        let mut closed_replicas = Vec::new();
        for (number, cause) in self.raft.damaged() {
            let group = group_with_number(number);
            let open = self.open.lock().await;
            let known = open.get(&group).map(|it| (it.replica, it.tasks.is_empty()));
            drop(open);
            let Some((replica, closed)) = known else {
                continue;
            };
            if !closed {
                self.close(group).await;
                self.raft.close_group(number).await;
                let kept = OpenReplica {
                    replica,
                    tasks: Vec::new(),
                };
                self.open.lock().await.insert(group, kept);
            }
            closed_replicas.push((group, ReplicaId(replica), cause));
        }
        // Only now: a report needs the metadata, whose other voter may be waiting for the replica here to be closed.
        let groups = closed_replicas.iter().map(|(group, _, _)| *group);
        // All at once, because each check may wait for a silent node.
        let dispensable = join_all(groups.map(|group| self.is_dispensable(group))).await;
        let mut reported = true;
        for ((group, replica, cause), is_dispensable) in zip(closed_replicas, dispensable) {
            reported &= is_dispensable && self.report(group, replica, &cause).await;
        }
        reported
    }

    /// Reports the replicas that are placed here and have vanished from a salvaged log. Nothing may be opened before
    /// that, not even a replica that is joining: it may have voted already.
    async fn report_lost(&self) -> bool {
        if self.has_reported_loss.load(Ordering::Relaxed) {
            return true;
        }
        if self.view.control.barrier().await.is_err() {
            tracing::warn!(
                "this node's log was corrupted; cannot report it until the metadata leader is reachable"
            );
            return false;
        }
        let open = self.open_replicas().await;
        let placed = self.view.catalogue.replicas_on(self.settings.node);
        for (group, (replica, _)) in placed {
            let what = "the replica is missing from this node's corrupted log";
            let is_new = self.view.empty_replicas.contains(group, replica);
            if !is_new
                && open.get(&group) != Some(&replica.0)
                && !self.report(group, replica, what).await
            {
                return false;
            }
        }
        self.has_reported_loss.store(true, Ordering::Relaxed);
        true
    }

    /// Ends the special treatment of a salvaged log. `false` while one of its replicas is still stale.
    async fn acknowledge_loss(&self) -> bool {
        if !self.raft.stale_replicas().is_empty() {
            return false;
        }
        let raft = Arc::clone(&self.raft);
        let reported = hikyaku_tasks::blocking(move || raft.acknowledge_loss()).await;
        if let Err(error) = &reported {
            tracing::error!(%error, "failed to record that the data loss was reported");
        }
        reported.is_ok()
    }

    /// Reports to the cluster that a replica is damaged, unless that is known.
    async fn report(&self, group: GroupKey, replica: ReplicaId, what: &str) -> bool {
        let here = self.view.catalogue.replicas_on(self.settings.node);
        let known = here.get(&group).filter(|(it, _)| *it == replica);
        if known.is_none_or(|(_, role)| *role == Role::Damaged) {
            return true;
        }
        // The group goes on without one that only joins, even if that is half of its replicas.
        let counted = known.is_some_and(|(_, role)| *role != Role::Joining);
        let damaged = ReplicaDamaged { group, replica };
        let reported = matches!(self.view.control.execute(damaged).await, Ok(Ok(_)));
        if !reported {
            tracing::warn!(
                %group, %replica, what,
                "closed a corrupted replica; cannot replace it until the metadata leader is reachable"
            );
            return false;
        }
        tracing::error!(%group, %replica, what, "closed a corrupted replica; it will be replaced");
        let lost = self.view.catalogue.replicas(group);
        if counted && lost.is_some_and(|replicas| replicas.is_lost()) {
            tracing::error!(
                %group,
                "a majority of replicas is corrupted; the group is unavailable and its data is preserved"
            );
        }
        true
    }

    /// Opens a replica of this volume. One that fails stays closed. The node does without its metadata replica only
    /// if it has peers, and not if the cause may be the data of a later release.
    async fn open_or_keep(&self, group: GroupKey, replica: u64) -> Result<(), StartError> {
        let opened = self.open(group, replica).await;
        let damaged = self.raft.damaged().contains_key(&group_number(group));
        let has_panicked = matches!(
            opened,
            Err(StartError::Open(OpenGroupError::Panicked { .. }))
        );
        let has_peers = !self.view.peers.nodes().is_empty();
        let may_stay_closed =
            group != GroupKey::Metadata || (has_peers && (damaged || has_panicked));
        match opened {
            Err(StartError::Open(error)) if may_stay_closed => {
                tracing::error!(%group, %error, "failed to open a replica; leaving it closed");
                let kept = OpenReplica {
                    replica,
                    tasks: Vec::new(),
                };
                self.open.lock().await.insert(group, kept);
                Ok(())
            }
            opened => opened,
        }
    }

    async fn open_replicas(&self) -> BTreeMap<GroupKey, u64> {
        let open = self.open.lock().await;
        open.iter()
            .map(|(group, it)| (*group, it.replica))
            .collect()
    }

    async fn drop_replica(&self, group: GroupKey, replica: u64) -> bool {
        let number = group_number(group);
        if self.raft.may_be_last_copy(number) || self.raft.may_have_diverged(number).await {
            return false;
        }
        tracing::info!(%group, "removing a replica that is no longer assigned to this node");
        self.close(group).await;
        let dropped = self.raft.drop_group(number, replica).await;
        if let Err(error) = &dropped {
            tracing::error!(%group, %error, "failed to remove a replica");
        }
        dropped.is_ok()
    }

    async fn close(&self, group: GroupKey) {
        // First, because a task that restarts would set the route's replica again.
        let open = self.open.lock().await.remove(&group);
        Task::stop_all(open.into_iter().flat_map(|open| open.tasks)).await;
        match group {
            GroupKey::Metadata => self.view.control.route().set_replica(None),
            GroupKey::Partition(partition) => {
                if let Some(route) = self.view.router.route(partition) {
                    route.set_replica(None);
                }
            }
        }
    }

    /// Closes all replicas. They stay on the volume.
    pub async fn close_all(&self) {
        for group in self.open_replicas().await.into_keys() {
            self.close(group).await;
        }
    }

    async fn open(&self, group: GroupKey, replica: u64) -> Result<(), StartError> {
        let tasks = match group {
            GroupKey::Metadata => self.open_metadata(replica).await?,
            GroupKey::Partition(partition) => self.open_partition(partition, replica).await?,
        };
        self.open
            .lock()
            .await
            .insert(group, OpenReplica { replica, tasks });
        Ok(())
    }

    async fn open_metadata(&self, replica: u64) -> Result<Vec<Task>, StartError> {
        let control = &self.view.control;
        let route = control.route();
        let spec = GroupSpec {
            group: METADATA_GROUP,
            replica,
            clock: Arc::clone(route.clock()) as _,
        };
        let opened = self
            .raft
            .open_group(spec, || MetadataMachine(Metadata::new()));
        let group = opened.await?;
        check_cluster(&self.settings, &group)?;
        route.set_replica(Some(group.clone()));
        let nodes = self.settings.founders.iter();
        let new_cluster = NewCluster {
            cluster_id: self.settings.cluster_id,
            partitions: self.settings.partitions,
            replication: self.settings.replication,
            placement: self.founding_placement(),
            level: self
                .settings
                .bootstrapped_at_latest_level
                .then_some(self.settings.bootstrap_level),
            nodes: nodes
                .map(|(node, address)| NodeRecord::storage(*node, address.clone()))
                .collect(),
        };
        let reconciler = Reconciler {
            group: group.clone(),
            view: Arc::clone(&self.view),
        };
        let controller = Controller {
            group: group.clone(),
            view: Arc::clone(&self.view),
            new_cluster,
        };
        let catalogue = (Arc::clone(&self.view.catalogue), group.clone());
        let balancer = ReplicaBalancer {
            view: Arc::clone(&self.view),
            dissemination: Arc::clone(&self.dissemination),
            limits: self.settings.placement.clone(),
        };
        let spreads = SpreadBalancer {
            dissemination: Arc::clone(&self.dissemination),
            is_enabled: self.settings.grow_spreads,
        };
        let raiser = LevelRaiser {
            dissemination: Arc::clone(&self.dissemination),
            auto_finalize: self.settings.auto_finalize,
        };
        let supervisor = self.view.peers.supervisor();
        Ok(vec![
            self.follow_leader(route, group),
            supervisor.spawn_restarting("catalogue", catalogue, async |(catalogue, group)| {
                catalogue.follow(group).await
            }),
            supervisor.spawn_restarting("reconciler", reconciler, Reconciler::run),
            supervisor.spawn_restarting("redrives", self.view.clone(), supervise_redrives),
            supervisor.spawn_restarting("handovers", self.view.clone(), supervise_handovers),
            supervisor.spawn_restarting("metadata_leader", controller, Controller::run),
            supervisor.spawn_restarting("replica_balancer", balancer, ReplicaBalancer::run),
            supervisor.spawn_restarting("spread_scaler", spreads, SpreadBalancer::run),
            supervisor.spawn_restarting("format_level", raiser, LevelRaiser::run),
        ])
    }

    async fn open_partition(
        &self,
        partition: PartitionId,
        replica: u64,
    ) -> Result<Vec<Task>, StartError> {
        let route = self
            .view
            .router
            .route(partition)
            .ok_or(StartError::NoSuchPartition(partition.0))?;
        let spec = GroupSpec {
            group: route.group(),
            replica,
            clock: Arc::clone(route.clock()) as _,
        };
        let observer = self.observer.clone();
        let catalogue = Arc::clone(&self.view.catalogue);
        let descriptors = move || catalogue.descriptors_on(partition);
        let machine = move || {
            let descriptors = Arc::new(descriptors.clone());
            PartitionMachine(Partition::new(partition), observer.clone(), descriptors)
        };
        let group = self.raft.open_group(spec, machine).await?;
        let parts = LeaderTaskParts {
            partition,
            group: group.clone(),
            raft: Arc::clone(&self.raft),
            clock: Arc::clone(route.clock()),
            view: Arc::clone(&self.view),
            notifier: self.dissemination.notifier.clone(),
            limits: self.settings.limits,
        };
        let restart = (parts.clone(), Arc::clone(route));
        // The first is started here, so that the handle exists when this returns.
        let first = hikyaku_tasks::Mutex::new(Some(LeaderTask::new(parts, route)));
        let run = move |(parts, route): (LeaderTaskParts, Arc<GroupRoute<_>>)| {
            let first = first.lock().take();
            first
                .unwrap_or_else(|| LeaderTask::new(parts, &route))
                .run()
        };
        let supervisor = self.view.peers.supervisor();
        Ok(vec![
            supervisor.spawn_restarting("partition_leader", restart, run),
            self.follow_leader(route, group),
        ])
    }

    fn follow_leader<H: Clone + Send + Sync + 'static, M: Machine>(
        &self,
        route: &Arc<GroupRoute<H>>,
        group: Group<M>,
    ) -> Task {
        let state = (
            Arc::clone(route),
            group,
            self.dissemination.notifier.clone(),
        );
        let supervisor = self.view.peers.supervisor();
        supervisor.spawn_restarting("leader_route", state, |(route, group, notifier)| {
            route.follow(group, notifier)
        })
    }
}

/// Checks that the metadata on the volume belong to the cluster of the volume.
fn check_cluster(
    settings: &NodeSettings,
    metadata: &Group<MetadataMachine>,
) -> Result<(), StartError> {
    let Some(cluster) = metadata.with_machine(|machine| machine.0.cluster().cloned()) else {
        return Ok(());
    };
    let expected = settings.copy_of.unwrap_or(settings.cluster_id);
    if cluster.cluster_id != expected {
        return Err(StartError::OtherCluster(OtherCluster {
            own: expected,
            other: cluster.cluster_id,
        }));
    }
    // With another number of partitions this node would not serve all queues.
    if cluster.partitions != settings.partitions {
        return Err(StartError::Partitions {
            founded: cluster.partitions,
            configured: settings.partitions,
        });
    }
    Ok(())
}
