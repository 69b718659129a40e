//! Opens what a storage node keeps in its volume, and listens for peers.

use std::sync::Arc;

use hikyaku_cluster::{
    CatalogueCopy, Clock, Entropy, Founding, FoundingSettings, METADATA_GROUP, PeerWallClock,
    SystemEntropy, WrappingKeys,
};
use hikyaku_raft::{Identity, Net, Peers, Process, RaftNode, salvage_as_stale};
use hikyaku_storage::{Disk, Log, LogConfig, OpenError, Salvage, Work, restore_quarantined_log};
use hikyaku_tasks::{Task, blocking};
use tokio::sync::watch;

use super::membership::Membership;
use super::startup_probe::StartupProbe;
use super::{completeness, node_id};
use crate::config::Config;
use crate::error::RunError;
use crate::platform::Platform;

/// The open volume of a storage node. Its replicas are not open yet.
pub(crate) struct Storage {
    pub disk: Arc<dyn Disk>,
    pub membership: Arc<Membership>,
    pub founding: Arc<Founding>,
    pub log: Log,
    pub catalogue: Arc<dyn CatalogueCopy>,
    pub raft: Arc<RaftNode>,
    /// Runs until the node has started. A simulated disk cannot block, and has none.
    pub startup_probe: Option<Task>,
}

/// Opens the log of a node.
struct LogOpener {
    disk: Arc<dyn Disk>,
    config: LogConfig,
    work: Work,
    node: u64,
    has_peers: bool,
}

impl Storage {
    /// Gives a new volume an id, and recovers the log of an old one.
    pub async fn open(
        platform: &Arc<dyn Platform>,
        config: &Arc<Config>,
        net: Arc<dyn Net>,
        clock: Arc<dyn Clock>,
        status: watch::Sender<String>,
        wrapping: &WrappingKeys,
    ) -> Result<Self, RunError> {
        let unusable = |source| RunError::Volume {
            path: config.data_dir.clone(),
            source,
        };
        let (disk, work) = platform.open_disk(config).map_err(unusable)?;
        let startup_probe = (work == Work::Thread).then(|| {
            let disk = Arc::clone(&disk);
            let probe = StartupProbe { disk, status };
            platform
                .supervisor()
                .spawn_restarting("startup_probe", probe, StartupProbe::run)
        });
        completeness::check_files(&*disk).map_err(unusable)?;
        let node = node_id::of_volume(&*disk, || platform.new_node_id())?;
        let membership = Arc::new(Membership::new(Arc::clone(&disk)));
        if membership.is_copy().map_err(RunError::Membership)? {
            return Err(RunError::Copy);
        }
        let (cluster, process) = (&config.cluster, SystemEntropy.draw_nonzero_u64());
        let settings = FoundingSettings {
            node,
            address: cluster.address().map(|own| own.0).unwrap_or_default(),
            peers: cluster.peers.iter().map(|peer| peer.0.clone()).collect(),
            partitions: cluster.partitions,
            replication: cluster.replication.into(),
            encrypts: wrapping.encrypts_new_cluster(),
            process,
        };
        let founding = Founding::open(settings, membership.clone(), Arc::new(SystemEntropy));
        let founding = Arc::new(founding.map_err(RunError::Membership)?);
        let opener = LogOpener {
            disk: Arc::clone(&disk),
            config: config.storage.clone(),
            work,
            node,
            has_peers: cluster.peers.len() > 1,
        };
        let log = blocking(move || opener.open()).await?;
        completeness::check_membership(&membership, !log.groups().is_empty()).map_err(unusable)?;
        let (opener, settings) = (Arc::clone(platform), Arc::clone(config));
        let catalogue = blocking(move || opener.open_catalogue(&settings)).await?;

        let identity = match cluster.address() {
            Some(address) => Identity::new(node).in_process(Process {
                id: process,
                address: address.0,
            }),
            None => Identity::new(node),
        };
        let peers = Peers::supervised(platform.supervisor(), net, identity, []);
        let wall_clock = Arc::new(PeerWallClock(clock));
        let raft = Arc::new(RaftNode::new(
            config.raft.clone(),
            log.clone(),
            peers,
            wall_clock,
            work,
        )?);
        if let Some(address) = cluster.peer_listen {
            let listening = raft.serve(address.to_string(), founding.clone()).await;
            listening.map_err(|source| RunError::ListenForPeers { address, source })?;
            tracing::info!(%address, "listening for peers");
        }
        Ok(Self {
            disk,
            membership,
            founding,
            log,
            catalogue,
            raft,
            startup_probe,
        })
    }
}

impl LogOpener {
    /// A log that may have lost votes or entries is salvaged first, which makes its replicas stale. Blocks.
    fn open(&self) -> Result<Log, RunError> {
        restore_quarantined_log(&self.disk, &self.config)?;
        let open = || Log::open(Arc::clone(&self.disk), self.config.clone(), self.work);
        let damage = match open() {
            Err(damage @ OpenError::Damaged { .. }) => damage,
            opened => return Ok(opened?),
        };
        let failed = |source| RunError::Salvage { source };
        let salvage = Salvage::read(Arc::clone(&self.disk), &self.config)?;
        let replicas = salvage.replicas().map_err(failed)?;
        let has_metadata = replicas
            .iter()
            .any(|replica| replica.group.0 == METADATA_GROUP && replica.state.last.is_some());
        if !has_metadata && !self.has_peers {
            // No recovery could succeed, so the volume stays as it is.
            return Err(damage.into());
        }
        salvage_as_stale(salvage, self.node).map_err(failed)?;
        tracing::error!(%damage, "salvaged the corrupted log; this node's replicas are stale and do not vote");
        let log = open()?;
        log.count_salvaged(&damage);
        Ok(log)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hikyaku_storage::SimDisk;

    #[tokio::test(crate = "seeded")]
    async fn a_log_without_metadata_is_salvaged_only_with_peers_and_its_damage_is_counted() {
        let disk = SimDisk::new(1);
        let opener = |has_peers| LogOpener {
            disk: Arc::new(disk.clone()),
            config: LogConfig::small(),
            work: Work::Thread,
            node: 1,
            has_peers,
        };
        let log = opener(true).open().unwrap();
        assert_eq!(log.stats().damage.total(), 0);
        log.close().await;
        let newest = disk.files().into_iter().filter(|it| it.ends_with(".seg"));
        let newest = newest.max().unwrap();
        // In the head of its first batch, which was durable.
        disk.flip_bit(&newest, 520, 0);
        assert!(opener(false).open().is_err());
        let log = opener(true).open().unwrap();
        assert_eq!(log.stats().damage.costly(), 1);
        log.close().await;
    }
}
