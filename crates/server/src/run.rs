//! Assembles a node, for production and the simulation: starts its parts in order, and stops them in reverse.
//!
//! Start: the ports of clients and operators (first, so that a port in use is found before anything is opened), the volume
//! and the node's id, the log with its recovery, the replicas; then clients are served. Stop: clients are sent to other nodes,
//! the replicas write their last checkpoints, the log gets its closing mark.

use crate::config::Config;
use crate::credentials::access_keys::AccessFiles;
use crate::credentials::reload::Reloader;
use crate::credentials::sealing_keys::SealingFile;
use crate::credentials::tls::Certificate;
use crate::credentials::transit::Transit;
use crate::error::RunError;
use crate::listeners::clients::{ClientListener, Tls};
use crate::listeners::operators::OperatorListener;
use crate::listeners::peers::PeerNetwork;
use crate::platform::{OperatingSystem, Platform};
use crate::saved_series::{SavedSeries, warn_of_unclean_shutdown};
use crate::shutdown::{Shutdown, StopReason, stop_requested};
use crate::startup::{LocalTenant, StartupHook};
use crate::storage_metrics;
use crate::traces::Exporter;
use crate::volume::level_marker::LevelMarker;
use crate::volume::membership::retry_while_full;
use crate::volume::storage::Storage;
use crate::volume::time_notes::VolumeTime;
use futures_util::future::{BoxFuture, OptionFuture};
use hikyaku_cluster::{
    Clock, Founded, Founding, KnownCluster, MemoryCopy, Node, NodeParts, NodeSettings,
    PartitionLimits, StartError, SystemEntropy, WrappingKeys, find_cluster,
};
use hikyaku_gateway::StartupGate;
use hikyaku_metadata::{JoinNode, PlacementLimits};
use hikyaku_raft::{FoundingPeers, Identity, Net, Peers, certificate_name};
use hikyaku_records::Sampling;
use hikyaku_records::{Metering, Records};
use hikyaku_tasks::Task;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{oneshot, watch};

/// Runs a node until `stop_signal` completes, then stops it in order.
pub async fn run(
    config: Config,
    stop_signal: impl Future<Output = ()> + Send + 'static,
) -> Result<(), RunError> {
    let (platform, (_, reloads)) = (Arc::new(OperatingSystem::default()), watch::channel(0));
    run_on(platform, config, stop_signal, reloads, None).await
}

/// The same on a given machine. It reads certificates, sealing keys, the secrets of access keys and the policies of
/// users again each time that `reloads` changes.
///
/// If a critical task fails, it returns at once: a graceful shutdown may need that task, and a crash loses nothing.
pub async fn run_on(
    platform: Arc<dyn Platform>,
    config: Config,
    stop_signal: impl Future<Output = ()> + Send + 'static,
    reloads: watch::Receiver<u64>,
    hook: Option<StartupHook>,
) -> Result<(), RunError> {
    let (supervisor, config) = (platform.supervisor(), Arc::new(config));
    let running = open_ports_and_run(platform, config, Box::pin(stop_signal), reloads, hook);
    tokio::select! {
        ended = Box::pin(running) => ended,
        failure = supervisor.failure() => Err(failure.into()),
    }
}

/// What a node has before it opens its volume.
struct Prepared {
    platform: Arc<dyn Platform>,
    config: Arc<Config>,
    clients: ClientListener,
    net: Arc<dyn Net>,
    clock: Arc<dyn Clock>,
    wrapping: WrappingKeys,
    is_development: bool,
}

async fn open_ports_and_run(
    platform: Arc<dyn Platform>,
    config: Arc<Config>,
    stop_signal: BoxFuture<'static, ()>,
    reloads: watch::Receiver<u64>,
    hook: Option<StartupHook>,
) -> Result<(), RunError> {
    let clock = platform.clock();
    let every = Duration::from_millis(config.tls.reload_ms);
    let mut reloader = Reloader::new(platform.supervisor(), every, reloads);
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
    let mut operators_tls = tls.as_ref().map(|tls| Arc::clone(&tls.admin_port));
    let access = AccessFiles {
        config: Arc::clone(&config),
        sealing: sealing.clone(),
        clock: Arc::clone(&clock),
    };
    let (open_gate, is_open) = watch::channel(false);
    let is_development = hook.is_some();
    let gate = is_development.then(|| StartupGate::new(is_open));
    let clients = ClientListener::open(
        &*platform,
        access,
        tls,
        gate.unwrap_or_default(),
        &mut reloader,
    )?;
    let peer_network = PeerNetwork::open(platform.net(), &config, &clock, &mut reloader)?;
    if let Some(metrics) = peer_network.metrics() {
        clients
            .gateway
            .add_metrics(Arc::new(move |page| metrics.write(page)));
    }
    if let Some(files) = config.admin.files() {
        let certificate = Certificate::of_admin_port(files, Arc::clone(&clock))?;
        operators_tls = Some(Arc::new(certificate.admin_port()?));
        let metrics = certificate.metrics();
        clients
            .gateway
            .add_metrics(Arc::new(move |page| metrics.write(page)));
        reloader.add(certificate);
    }
    let mut operators =
        OperatorListener::open(&*platform, &config, operators_tls, sealing, &clients)?;
    let tenant = LocalTenant {
        gateway: clients.gateway.clone(),
        tenant: config.auth.default_tenant(),
    };
    let startup = OptionFuture::from(hook.map(|hook| hook.start(tenant, open_gate)));
    // A failed setup stops the node gracefully, and a stop cancels the setup.
    let (report_failure, mut failure) = oneshot::channel();
    let stop_signal = async move {
        tokio::select! {
            () = stop_signal => {}
            Some(Err(error)) = startup => drop(report_failure.send(error)),
        }
    };
    let prepared = Prepared {
        platform,
        config,
        clients,
        net: peer_network.net(),
        clock,
        wrapping,
        is_development,
    };
    let ended = Box::pin(run_node(prepared, &mut operators, Box::pin(stop_signal))).await;
    drop(reloader);
    operators.close().await;
    ended?;
    tracing::info!("stopped");
    failure.try_recv().map_or(Ok(()), Err)
}

/// A router has no volume, and a new id at every start. It only forwards requests.
async fn run_node(
    prepared: Prepared,
    operators: &mut OperatorListener,
    mut stop_signal: BoxFuture<'static, ()>,
) -> Result<(), RunError> {
    let Prepared {
        platform,
        config,
        clients,
        net,
        clock,
        wrapping,
        is_development,
    } = prepared;
    let opening = config.roles.storage.then(|| {
        warn_without_zone(&config);
        Storage::open(
            &platform,
            &config,
            Arc::clone(&net),
            Arc::clone(&clock),
            clients.startup_status.clone(),
            &wrapping,
        )
    });
    let storage = OptionFuture::from(opening).await.transpose()?;
    let storage = storage.as_ref();
    let peers = match storage {
        Some(storage) => {
            if !storage.log.groups().is_empty()
                && let Some(file) = platform.series_file(&config)
            {
                warn_of_unclean_shutdown(&file);
            }
            let log = storage.log.clone();
            clients.gateway.add_metrics(Arc::new(move |page| {
                storage_metrics::write(&log.stats(), page)
            }));
            operators.set_founding(&storage.founding);
            storage.raft.peers().clone()
        }
        None => {
            let identity = Identity::new(platform.new_node_id());
            let peers = Peers::supervised(platform.supervisor(), Arc::clone(&net), identity, []);
            peers.set_message_bytes_max(config.raft.message_bytes_max);
            peers
        }
    };
    let id = peers.identity().node();
    let traces = Exporter::start(&config, id, &clients)?;
    let stop_times = config.limits.stop_times();
    let found = tokio::select! {
        found = join_cluster(&config, storage, net, &clients) => found?,
        reason = stop_requested(&mut stop_signal, operators.stop_orders()) => {
            let mut shutdown = Shutdown::start(reason, stop_times.at_once());
            clients.close(&mut shutdown).await;
            if let Some(storage) = storage {
                storage.raft.stop().await;
                storage.log.clone().close().await;
            }
            return shutdown.finish().map_err(RunError::Refused);
        }
    };
    set_members(&peers, &found, &config);
    let parts = NodeParts {
        peers,
        replicas: storage.map(|storage| Arc::clone(&storage.raft)),
        clock,
        entropy: Arc::new(SystemEntropy),
        processor: platform.processor(),
        catalogue: storage.map_or_else(
            || Arc::new(MemoryCopy::default()) as _,
            |storage| Arc::clone(&storage.catalogue),
        ),
        time_notes: storage.map(|storage| Arc::new(VolumeTime::new(storage.disk.clone())) as _),
        wrapping,
        observer: platform.observer(),
    };
    let node = start_node(
        node_settings(&config, id, found.cluster, is_development),
        parts,
        storage,
    )
    .await?;
    let (records, log) = (
        Records::start(Arc::clone(&node)),
        storage.map(|storage| storage.log.clone()),
    );
    let mut series = None;
    if storage.is_some() {
        node.start_issuer_fetcher(platform.issuers());
        series = platform
            .series_file(&config)
            .map(|file| SavedSeries::load(Arc::clone(&records), file));
    }
    let metering = Metering::start(Arc::clone(&records));
    let resources = platform.resources(&config, clients.gateway.clone(), log.clone());
    let sampling = Sampling::start(Arc::clone(&records), resources);
    let delivering = hikyaku_delivery::start(&clients.gateway.set_node(&records));
    tracing::info!(node = format_args!("{id:016x}"), address = %clients.address, "serving");
    operators.set_node(&records);
    platform.started(&records, clients.gateway.clone(), log);

    let mut level_marker = storage.map(|storage| LevelMarker::new(storage.disk.clone()));
    let volume = storage.zip(level_marker.as_mut());
    let volume =
        volume.map(|(storage, marker)| keep_volume_current(&node, &storage.founding, marker));
    let reason = tokio::select! {
        reason = stop_requested(stop_signal, operators.stop_orders()) => reason,
        refusal = node.refused() => StopReason::Refused(refusal),
        Some(error) = OptionFuture::from(volume) => return Err(error),
    };

    let mut shutdown = Shutdown::start(reason, stop_times);
    clients.close(&mut shutdown).await;
    tokio::join!(metering.stop(), sampling.stop());
    shutdown.transfer_leaderships(&node).await;
    // Until now other nodes have forwarded publishes to this leader.
    Task::stop_all(delivering).await;
    records.close_audit_log().await;
    node.stop().await;
    if let Some((storage, mut level_marker)) = storage.zip(level_marker) {
        level_marker.update(&node).await;
        storage.log.clone().close().await;
    }
    OptionFuture::from(series.map(SavedSeries::save)).await;
    traces.stop().await;
    shutdown.finish().map_err(RunError::Refused)
}

/// Finds the cluster. A storage node without one bootstraps it with its peers, or alone if it has none.
async fn join_cluster(
    config: &Config,
    storage: Option<&Storage>,
    net: Arc<dyn Net>,
    clients: &ClientListener,
) -> Result<KnownCluster, RunError> {
    let (peers, report) = (FoundingPeers::new(net), |status| {
        drop(clients.startup_status.send_replace(status))
    });
    let Some(storage) = storage else {
        let known: Vec<_> = config
            .cluster
            .peers
            .iter()
            .map(|peer| peer.0.clone())
            .collect();
        return Ok(find_cluster(&peers, &known, report).await);
    };
    report("waiting for cluster bootstrap".to_owned());
    let found = storage.founding.join_or_found(&peers, report).await;
    found.map_err(RunError::Membership)
}

async fn start_node(
    mut settings: NodeSettings,
    parts: NodeParts,
    storage: Option<&Storage>,
) -> Result<Arc<Node>, RunError> {
    let Some(Storage {
        founding,
        membership,
        log,
        startup_probe,
        ..
    }) = storage
    else {
        return Ok(Node::start(settings, parts).await?);
    };
    // The first replicas of a salvaged log may have voted. The others bootstrap the groups without them, if they are a
    // majority, and then replace them.
    let replicas = settings.founders.len().min(settings.replication.into());
    let has_others = founding.founds_groups() && replicas >= 3;
    if has_others && log.lost_its_records() {
        tracing::warn!(
            "the log was corrupted during cluster bootstrap: if that affects a majority of the nodes, bootstrap the cluster \
             again on empty volumes"
        );
        founding.groups_founded().map_err(RunError::Membership)?;
    }
    settings.founds_groups = founding.founds_groups();
    let resumed = membership.resume_bootstrap(settings.founds_groups);
    settings.bootstrapped_at_latest_level = resumed.map_err(RunError::Membership)?;
    let started = Node::start(settings, parts).await;
    if let Some(probe) = startup_probe {
        probe.cancel();
    }
    match &started {
        Ok(node) => founding.set_node(node),
        Err(StartError::Copied { .. }) => membership.mark_copy().map_err(RunError::Membership)?,
        Err(_) => {}
    }
    Ok(started?)
}

/// Records the end of the bootstrap and each new format level in the volume. Returns only after a failure.
async fn keep_volume_current(
    node: &Node,
    founding: &Founding,
    marker: &mut LevelMarker,
) -> RunError {
    let bootstrap = async {
        node.groups_founded().await;
        retry_while_full(|| founding.groups_founded()).await
    };
    tokio::select! {
        Err(error) = bootstrap => RunError::Membership(error),
        never = marker.follow(node) => match never {},
    }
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

fn node_settings(
    config: &Config,
    node: u64,
    cluster: Founded,
    is_development: bool,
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
        founds_groups: false,
        bootstrapped_at_latest_level: false,
        bootstrap_level: config.cluster.bootstrap_level,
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
        placement: placement_limits(config),
        request_budget: Duration::from_millis(config.limits.request_budget_ms),
        election_timeout: config.raft.election_timeout(),
        grow_spreads: config.cluster.grow_queues,
        auto_finalize: config.cluster.auto_finalize,
        accepts_outages: is_development,
        cooldown_ms: config.cluster.cooldown_ms,
    }
}

fn placement_limits(config: &Config) -> PlacementLimits {
    let replace_after_ms = config.cluster.replace_after_ms;
    let usual = PlacementLimits::default();
    PlacementLimits {
        abandon_after_ms: usual.abandon_after_ms.min(replace_after_ms),
        replace_after_ms,
        leader_zone: config.cluster.leader_zone.clone(),
        ..usual
    }
}
