//! Starts the parts of a node in order, and stops them in reverse.
//!
//! Start: the ports of clients and operators (first, so that a port in use is found before anything is opened), the volume
//! and the node's id, the log with its recovery, the replicas; then clients are served. Stop: clients are sent to other nodes,
//! the replicas write their last checkpoints, the log gets its closing mark.

use crate::blocking::blocking;
use crate::config::Config;
use crate::credentials::access_keys::AccessFiles;
use crate::credentials::issuers::HttpIssuers;
use crate::credentials::reload::Reloader;
use crate::credentials::sealing_keys::SealingFile;
use crate::credentials::tls::Certificate;
use crate::credentials::transit::Transit;
use crate::error::RunError;
use crate::fault_layer;
use crate::listeners::clients::{ClientListener, Tls};
use crate::listeners::operators::OperatorListener;
use crate::listeners::peers::PeerNetwork;
use crate::process_resources::start_sampling;
use crate::saved_series::SavedSeries;
use crate::shutdown::{Shutdown, StopReason, stop_requested};
use crate::startup::{self, LocalTenant, StartupHook};
use crate::storage_metrics;
use crate::traces::Exporter;
use crate::volume::catalogue_store;
use crate::volume::completeness;
use crate::volume::level_marker::LevelMarker;
use crate::volume::membership::{Membership, retry_while_full};
use crate::volume::node_id;
use crate::volume::permissions;
use crate::volume::time_notes::VolumeTime;
use hikyaku_cluster::{
    Clock, Entropy, Founded, Founding, FoundingSettings, KnownCluster, MemoryCopy, Node, NodeParts,
    NodeSettings, PartitionLimits, PeerWallClock, StartError, SystemClock, SystemEntropy,
    WrappingKeys, find_cluster,
};
use hikyaku_gateway::StartupGate;
use hikyaku_metadata::{JoinNode, PlacementLimits};
use hikyaku_raft::{FoundingPeers, Identity, Net, Peers, Process, RaftNode, certificate_name};
use hikyaku_records::{Metering, Records};
use hikyaku_storage::{Disk, Log, LogConfig, OpenError, RealDisk, Work, quarantine};
use std::future::Future;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{oneshot, watch};

/// Directory of the catalogue's copy in the volume. It may be deleted while the node does not run.
const CATALOGUE_DIR: &str = "catalogue.sled";

/// Runs a node until `stop_signal` completes, then stops it in order.
pub async fn run(
    config: Config,
    stop_signal: impl Future<Output = ()> + Send + 'static,
) -> Result<(), RunError> {
    let (_, reloads) = watch::channel(0);
    run_reloading(config, stop_signal, reloads, None).await
}

/// The same, and reads certificates, sealing keys, the secrets of access keys and the policies of users again each time
/// that `reloads` changes.
pub async fn run_reloading(
    config: Config,
    stop_signal: impl Future<Output = ()> + Send + 'static,
    reloads: watch::Receiver<u64>,
    hook: Option<StartupHook>,
) -> Result<(), RunError> {
    let clock = fault_layer::wrap_clock(Arc::new(SystemClock::new()));
    let every = Duration::from_millis(config.tls.reload_ms);
    let mut reloader = Reloader::new(every, reloads);
    let sealing_file = config.auth.sealing_key_file.as_deref();
    let sealing_file = sealing_file.map(SealingFile::open).transpose()?;
    let sealing = sealing_file.as_ref().map(SealingFile::keys);
    sealing_file.into_iter().for_each(|it| reloader.add(it));
    let wrapping = WrappingKeys {
        sealing: sealing.clone(),
        service: Transit::open(&config.encryption.transit)?.map(|it| Arc::new(it) as _),
        on_bootstrap: config.encryption.on_bootstrap,
    };
    let tls = config.tls.files();
    let tls = tls.map(|files| Tls::open(files, &clock)).transpose()?;
    let mut operators_tls = tls.as_ref().map(Tls::admin_port);
    let access = AccessFiles {
        config: Arc::new(config.clone()),
        sealing: sealing.clone(),
        clock: Arc::clone(&clock),
    };
    let (open_gate, is_open) = watch::channel(false);
    let gate = hook.is_some().then(|| StartupGate::new(is_open));
    let clients =
        ClientListener::open(access, tls, gate.unwrap_or_default(), &mut reloader).await?;
    let peer_network = PeerNetwork::open(&config, &clock, &mut reloader)?;
    if let Some(metrics) = peer_network.metrics() {
        clients.add_metrics(Arc::new(move |page| metrics.write(page)));
    }
    if let Some(files) = config.admin.files() {
        let certificate = Certificate::of_admin_port(files, Arc::clone(&clock))?;
        operators_tls = Some(Arc::new(certificate.admin_port()?));
        let metrics = certificate.metrics();
        clients.add_metrics(Arc::new(move |page| metrics.write(page)));
        reloader.add(certificate);
    }
    let operators = OperatorListener::open(&config, operators_tls, sealing, &clients);
    let mut operators = operators.await?;
    let tenant = LocalTenant {
        gateway: clients.gateway(),
        tenant: config.auth.default_tenant(),
    };
    let setup = hook.map(|hook| hook(clients.address(), tenant));
    let startup = startup::complete(setup, clients.gateway(), open_gate);
    // A failed setup stops the node gracefully, and a stop cancels the setup.
    let (report_failure, mut failure) = oneshot::channel();
    let stop_signal = async move {
        tokio::select! {
            () = stop_signal => {}
            Err(error) = startup => drop(report_failure.send(error)),
        }
    };
    let ended = if config.roles.storage {
        run_storage(
            config,
            clients,
            &mut operators,
            peer_network.net(),
            clock,
            wrapping,
            stop_signal,
        )
        .await
    } else {
        run_router(
            config,
            clients,
            &mut operators,
            peer_network.net(),
            clock,
            wrapping,
            stop_signal,
        )
        .await
    };
    reloader.close().await;
    operators.close().await;
    ended?;
    tracing::info!("stopped");
    failure.try_recv().map_or(Ok(()), Err)
}

/// Runs a node without a volume, which only forwards requests. It has a new id at every start.
async fn run_router(
    config: Config,
    clients: ClientListener,
    operators: &mut OperatorListener,
    net: Arc<dyn Net>,
    clock: Arc<dyn Clock>,
    wrapping: WrappingKeys,
    stop_signal: impl Future<Output = ()> + Send + 'static,
) -> Result<(), RunError> {
    let entropy: Arc<dyn Entropy> = Arc::new(SystemEntropy);
    let id = entropy.draw_nonzero_u64();
    let traces = Exporter::start(&config, id, &clients)?;
    let known: Vec<String> = config
        .cluster
        .peers
        .iter()
        .map(|peer| peer.0.clone())
        .collect();
    let founding_peers = FoundingPeers::new(Arc::clone(&net));
    let mut stop_signal = Box::pin(stop_signal);
    let stop_times = config.limits.stop_times();
    let found = tokio::select! {
        found = find_cluster(&founding_peers, &known, |status| clients.set_startup_status(status)) => found,
        reason = stop_requested(&mut stop_signal, operators.stop_orders()) => {
            let mut shutdown = Shutdown::start(reason, stop_times.at_once());
            clients.close(&mut shutdown).await;
            return shutdown.finish().map_err(RunError::Refused);
        }
    };
    let identity = Identity::new(id);
    let peers = Peers::new(net, identity, []);
    set_members(&peers, &found, &config);
    let parts = NodeParts {
        peers,
        replicas: None,
        clock,
        entropy,
        catalogue: Arc::new(MemoryCopy::default()),
        time_notes: None,
        wrapping,
        observer: None,
    };
    let settings = node_settings(&config, id, found.cluster, false);
    let node = Node::start(settings, parts).await?;
    let records = Records::start(Arc::clone(&node));
    let metering = Metering::start(Arc::clone(&records));
    let sampling = start_sampling(&records, &config, clients.gateway(), None);
    let mut delivering = hikyaku_delivery::start(&clients.set_node(&records));
    operators.set_node(&records);
    let reason = stop_requested(stop_signal, operators.stop_orders()).await;
    let mut shutdown = Shutdown::start(reason, stop_times);
    clients.close(&mut shutdown).await;
    delivering.shutdown().await;
    tokio::join!(metering.stop(), sampling.stop());
    shutdown.transfer_leaderships(&node).await;
    records.close_audit_log().await;
    node.stop().await;
    traces.stop().await;
    shutdown.finish().map_err(RunError::Refused)
}

async fn run_storage(
    config: Config,
    clients: ClientListener,
    operators: &mut OperatorListener,
    net: Arc<dyn Net>,
    clock: Arc<dyn Clock>,
    wrapping: WrappingKeys,
    stop_signal: impl Future<Output = ()> + Send + 'static,
) -> Result<(), RunError> {
    let entropy: Arc<dyn Entropy> = Arc::new(SystemEntropy);
    warn_without_zone(&config);
    let disk = fault_layer::wrap_disk(open_volume(&config.data_dir)?);
    let incomplete = |source| RunError::Volume {
        path: config.data_dir.clone(),
        source,
    };
    completeness::check_files(&*disk).map_err(incomplete)?;
    let id = node_id::of_volume(&*disk, &*entropy)?;
    let traces = Exporter::start(&config, id, &clients)?;
    let membership = Arc::new(Membership::new(Arc::clone(&disk)));
    if membership.is_copy().map_err(RunError::Membership)? {
        return Err(RunError::Copy);
    }
    let process = entropy.draw_nonzero_u64();
    let founding = Arc::new(founding(&config, id, process, &membership, &entropy)?);
    let mut level_marker = LevelMarker::new(Arc::clone(&disk));
    let time_notes = VolumeTime::new(Arc::clone(&disk));
    let storage = config.storage.clone();
    // A node without peers cannot get lost replicas back from others.
    let others = config.cluster.peers.len() > 1 && !founding.founds_groups();
    let log = blocking(move || open_log(&disk, &storage, others)).await?;
    completeness::check_membership(&membership, !log.groups().is_empty()).map_err(incomplete)?;
    let shown = log.clone();
    clients.add_metrics(Arc::new(move |page| {
        storage_metrics::write(&shown.stats(), page);
    }));
    let directory = config.data_dir.join(CATALOGUE_DIR);
    let catalogue = blocking(move || catalogue_store::open(&directory)).await?;

    let identity = match config.cluster.address() {
        Some(address) => Identity::new(id).in_process(Process {
            id: process,
            address: address.0,
        }),
        None => Identity::new(id),
    };
    let peers = Peers::new(Arc::clone(&net), identity, []);
    let told = Arc::new(PeerWallClock(Arc::clone(&clock)));
    let raft = RaftNode::new(config.raft.clone(), log.clone(), peers, told, Work::Thread)?;
    if let Some(address) = config.cluster.peer_listen {
        let listening = raft.serve(address.to_string(), Arc::clone(&founding) as _);
        let failed = |source| RunError::ListenForPeers { address, source };
        listening.await.map_err(failed)?;
    }
    operators.set_founding(&founding);
    clients.set_startup_status("waiting for cluster bootstrap".to_owned());
    let mut stop_signal = Box::pin(stop_signal);
    let founding_peers = FoundingPeers::new(net);
    let stop_times = config.limits.stop_times();
    let found = tokio::select! {
        found = founding.join_or_found(&founding_peers, |status| clients.set_startup_status(status)) => {
            found.map_err(RunError::Membership)?
        }
        reason = stop_requested(&mut stop_signal, operators.stop_orders()) => {
            let mut shutdown = Shutdown::start(reason, stop_times.at_once());
            clients.close(&mut shutdown).await;
            raft.stop().await;
            log.close().await;
            return shutdown.finish().map_err(RunError::Refused);
        }
    };
    set_members(raft.peers(), &found, &config);
    let settings = NodeSettings {
        bootstrapped_at_latest_level: membership
            .resume_bootstrap(founding.founds_groups())
            .map_err(RunError::Membership)?,
        ..node_settings(&config, id, found.cluster, founding.founds_groups())
    };
    let parts = NodeParts {
        peers: raft.peers().clone(),
        replicas: Some(Arc::new(raft)),
        clock,
        entropy,
        catalogue,
        time_notes: Some(Arc::new(time_notes)),
        wrapping,
        observer: None,
    };
    let started = Node::start(settings, parts).await;
    if let Err(StartError::Copied { .. }) = &started {
        membership.mark_copy().map_err(RunError::Membership)?;
    }
    let node = started?;
    founding.set_node(&node);
    node.start_issuer_fetcher(Arc::new(HttpIssuers::from_environment()));
    let records = Records::start(Arc::clone(&node));
    let metering = Metering::start(Arc::clone(&records));
    let series = SavedSeries::load(Arc::clone(&records), &config.data_dir);
    let sampling = start_sampling(&records, &config, clients.gateway(), Some(log.clone()));
    let mut delivering = hikyaku_delivery::start(&clients.set_node(&records));
    operators.set_node(&records);
    let groups_founded = async {
        node.groups_founded().await;
        match retry_while_full(|| founding.groups_founded()).await {
            Ok(()) => std::future::pending().await,
            Err(error) => RunError::Membership(error),
        }
    };
    let reason = tokio::select! {
        reason = stop_requested(stop_signal, operators.stop_orders()) => reason,
        refusal = node.refused() => StopReason::Refused(refusal),
        never = level_marker.follow(&node) => match never {},
        error = groups_founded => return Err(error),
    };
    let mut shutdown = Shutdown::start(reason, stop_times);
    clients.close(&mut shutdown).await;
    delivering.shutdown().await;
    tokio::join!(metering.stop(), sampling.stop());
    shutdown.transfer_leaderships(&node).await;
    records.close_audit_log().await;
    node.stop().await;
    level_marker.update(&node).await;
    log.close().await;
    series.save().await;
    traces.stop().await;
    shutdown.finish().map_err(RunError::Refused)
}

/// Sets the addresses of the other nodes and, with TLS, the names that their certificates must have. Later the metadata keep
/// both up to date.
fn set_members(peers: &Peers, found: &KnownCluster, config: &Config) {
    let encrypted = config.cluster.tls.files().is_some();
    let own = peers.identity().node();
    for member in found.members.iter().filter(|member| member.node != own) {
        peers.set_address(member.node, member.address.clone());
        let name = member.certificate_name.as_deref();
        let name = name.or_else(|| certificate_name(&member.address));
        if let Some(name) = name.filter(|_| encrypted) {
            peers.pin(member.node, name);
        }
    }
}

/// Kubernetes before 1.35 does not label pods with their zone, so a variable taken from that label is silently empty.
fn warn_without_zone(config: &Config) {
    let on_kubernetes = std::env::var_os("KUBERNETES_SERVICE_HOST").is_some();
    if on_kubernetes && config.cluster.peers.len() > 1 && config.cluster.zone.is_none() {
        tracing::warn!(
            "cluster.zone is not set, so replicas are not spread across zones; if this Kubernetes cluster has several \
             zones, see docs/kubernetes.md"
        );
    }
}

fn open_volume(path: &Path) -> Result<Arc<dyn Disk>, RunError> {
    let failed = |source| RunError::Volume {
        path: path.to_owned(),
        source,
    };
    permissions::create_private(path).map_err(failed)?;
    Ok(Arc::new(RealDisk::open(path).map_err(failed)?))
}

/// Opens the log. If it is damaged where votes or entries may have been lost, and other nodes have replicas (`others`), it is
/// quarantined: this node's replicas are lost, and the cluster places new ones here.
fn open_log(disk: &Arc<dyn Disk>, storage: &LogConfig, others: bool) -> Result<Log, RunError> {
    let open = || Log::open(Arc::clone(disk), storage.clone(), Work::Thread);
    match open() {
        Err(damage @ OpenError::Damaged { .. }) if others => {
            let failed = |source| RunError::SetAside { source };
            let names = quarantine(&**disk).map_err(failed)?;
            tracing::error!(
                %damage, ?names,
                "quarantined the corrupted log; this node's replicas will be rebuilt from other nodes"
            );
            let log = open()?;
            log.count_quarantined(&damage);
            Ok(log)
        }
        opened => Ok(opened?),
    }
}

/// How this node joins or founds a cluster; without peers it founds its own.
fn founding(
    config: &Config,
    node: u64,
    process: u64,
    membership: &Arc<Membership>,
    entropy: &Arc<dyn Entropy>,
) -> Result<Founding, RunError> {
    let cluster = &config.cluster;
    let settings = FoundingSettings {
        node,
        address: cluster.address().map(|own| own.0).unwrap_or_default(),
        peers: cluster.peers.iter().map(|peer| peer.0.clone()).collect(),
        partitions: cluster.partitions,
        replication: cluster.replication.into(),
        process,
    };
    let volume = Arc::clone(membership);
    Founding::open(settings, volume, Arc::clone(entropy)).map_err(RunError::Membership)
}

fn node_settings(
    config: &Config,
    node: u64,
    cluster: Founded,
    founds_groups: bool,
) -> NodeSettings {
    let contacts = config.cluster.peers.iter();
    let contacts = contacts.map(|peer| peer.0.clone());
    NodeSettings {
        node,
        release: config.release.clone(),
        cluster_id: cluster.cluster_id,
        copy_of: cluster.copy_of,
        founders: cluster.founders,
        contacts: contacts.collect(),
        founds_groups,
        bootstrapped_at_latest_level: false,
        partitions: cluster.partitions,
        limits: PartitionLimits::default(),
        memory_bytes: config.limits.memory_bytes,
        announces: config.cluster.address().map(|address| JoinNode {
            node,
            address: address.0,
            zone: config.cluster.zone.clone().unwrap_or_default(),
            certificate_name: config.certificate_name(),
            storage: true,
        }),
        replication: config.cluster.replication,
        placement: placement_limits(config.cluster.replace_after_ms),
        request_budget: Duration::from_millis(config.limits.request_budget_ms),
        election_timeout: config.raft.election_timeout(),
        grow_spreads: config.cluster.grow_queues,
        auto_finalize: config.cluster.auto_finalize,
        cooldown_ms: config.cluster.cooldown_ms,
    }
}

fn placement_limits(replace_after_ms: u64) -> PlacementLimits {
    let usual = PlacementLimits::default();
    PlacementLimits {
        abandon_after_ms: usual.abandon_after_ms.min(replace_after_ms),
        replace_after_ms,
        ..usual
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hikyaku_storage::SimDisk;

    #[tokio::test(crate = "seeded")]
    async fn damage_that_set_a_log_aside_is_counted() {
        let disk = SimDisk::new(1);
        let storage = LogConfig::small();
        let shared: Arc<dyn Disk> = Arc::new(disk.clone());
        let log = open_log(&shared, &storage, true).unwrap();
        assert_eq!(log.stats().damage.total(), 0);
        log.close().await;
        let newest = disk.files().into_iter().filter(|it| it.ends_with(".seg"));
        let newest = newest.max().unwrap();
        // In the head of its first batch, which was durable.
        disk.flip_bit(&newest, 520, 0);
        assert!(open_log(&shared, &storage, false).is_err());
        let log = open_log(&shared, &storage, true).unwrap();
        assert_eq!(log.stats().damage.costly(), 1);
        log.close().await;
    }
}
