//! Opens what a storage node keeps in its volume, and listens for peers.

use std::sync::Arc;

use hikyaku_cluster::{
    CatalogueCopy, Clock, Entropy, Founding, FoundingSettings, PeerWallClock, SystemEntropy,
};
use hikyaku_raft::{Identity, Net, Peers, Process, RaftNode};
use hikyaku_storage::{Disk, Log, LogConfig, OpenError, Work, quarantine};
use hikyaku_tasks::blocking;

use super::membership::Membership;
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
}

impl Storage {
    /// Gives a new volume an id, and recovers the log of an old one.
    pub async fn open(
        platform: &Arc<dyn Platform>,
        config: &Arc<Config>,
        net: Arc<dyn Net>,
        clock: Arc<dyn Clock>,
    ) -> Result<Self, RunError> {
        let unusable = |source| RunError::Volume {
            path: config.data_dir.clone(),
            source,
        };
        let (disk, work) = platform.open_disk(config).map_err(unusable)?;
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
            process,
        };
        let founding = Founding::open(settings, membership.clone(), Arc::new(SystemEntropy));
        let founding = Arc::new(founding.map_err(RunError::Membership)?);
        // A node without peers cannot get lost replicas back from others.
        let others = cluster.peers.len() > 1;
        let (volume, storage) = (Arc::clone(&disk), config.storage.clone());
        let log = blocking(move || open_log(&volume, &storage, work, others)).await?;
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
        }
        Ok(Self {
            disk,
            membership,
            founding,
            log,
            catalogue,
            raft,
        })
    }
}

/// Opens the log. If it is damaged where votes or entries may have been lost, and other nodes have replicas (`others`), it is
/// quarantined: this node's replicas are lost, and the cluster places new ones here.
fn open_log(
    disk: &Arc<dyn Disk>,
    storage: &LogConfig,
    work: Work,
    others: bool,
) -> Result<Log, RunError> {
    let open = || Log::open(Arc::clone(disk), storage.clone(), work);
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

#[cfg(test)]
mod tests {
    use super::*;
    use hikyaku_storage::SimDisk;

    #[tokio::test(crate = "seeded")]
    async fn damage_that_set_a_log_aside_is_counted() {
        let disk = SimDisk::new(1);
        let storage = LogConfig::small();
        let shared: Arc<dyn Disk> = Arc::new(disk.clone());
        let log = open_log(&shared, &storage, Work::Thread, true).unwrap();
        assert_eq!(log.stats().damage.total(), 0);
        log.close().await;
        let newest = disk.files().into_iter().filter(|it| it.ends_with(".seg"));
        let newest = newest.max().unwrap();
        // In the head of its first batch, which was durable.
        disk.flip_bit(&newest, 520, 0);
        assert!(open_log(&shared, &storage, Work::Thread, false).is_err());
        let log = open_log(&shared, &storage, Work::Thread, true).unwrap();
        assert_eq!(log.stats().damage.costly(), 1);
        log.close().await;
    }
}
