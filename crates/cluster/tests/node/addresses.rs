//! Clusters whose members moved since the founding, and clusters on copies of volumes.

use std::io;
use std::sync::{Arc, Mutex};

use hikyaku_cluster::{
    Entropy, Founded, Founding, FoundingSettings, FoundingStage, FoundingVolume, KnownCluster,
    MemoryCopy, Node, StartError, find_cluster,
};
use hikyaku_metadata::{Command, NodeState, SetNodeState};
use hikyaku_raft::{FoundingPeers, Identity, Peers, Process};
use hikyaku_storage::{Disk, SimDisk};
use hikyaku_test_node::{NodeBuilder, Wires};
use hikyaku_test_support::wait::until;

use super::support::{Expect, bodies, find_queue, message, queue, send, stop_all, up_to};

const OLD: [&str; 3] = ["old-1", "old-2", "old-3"];
const NEW: [&str; 3] = ["new-1", "new-2", "new-3"];

/// The founding stage that a node has stored.
struct Volume(Mutex<FoundingStage>);

impl FoundingVolume for Volume {
    fn load(&self) -> io::Result<FoundingStage> {
        Ok(self.0.lock().expect("no panic").clone())
    }

    fn store(&self, stage: &FoundingStage) -> io::Result<()> {
        *self.0.lock().expect("no panic") = stage.clone();
        Ok(())
    }
}

/// What a node leaves behind when it stops.
struct Kept {
    node: u64,
    disk: Arc<SimDisk>,
    catalogue: Arc<MemoryCopy>,
    volume: Arc<Volume>,
}

impl Kept {
    fn new(node: u64) -> Self {
        Self::at(node, FoundingStage::Empty)
    }

    fn at(node: u64, stage: FoundingStage) -> Self {
        Self {
            node,
            disk: Arc::new(SimDisk::new(node)),
            catalogue: Arc::default(),
            volume: Arc::new(Volume(Mutex::new(stage))),
        }
    }

    /// A copy of the volume. The node must not run meanwhile.
    fn copy(&self) -> Self {
        let copy = SimDisk::new(self.node + 100);
        for path in self.disk.files() {
            for (end, _) in path.match_indices('/') {
                copy.create_dir(&path[..end]).expect("room");
            }
            let bytes = self.disk.content(&path).expect("it was listed");
            let file = copy.create(&path).expect("room");
            file.allocate(bytes.len() as u64).expect("room");
            copy.overwrite(&path, 0, &bytes);
        }
        Self {
            node: self.node,
            disk: Arc::new(copy),
            // The store of the catalogue may be lost at any time.
            catalogue: Arc::default(),
            volume: Arc::new(Volume(Mutex::new(self.volume.load().expect("kept")))),
        }
    }

    /// As `hikyaku volume new-cluster` does.
    fn join_new_cluster(&self, cluster_id: u128) {
        let FoundingStage::Member { cluster, .. } = self.volume.load().expect("kept") else {
            panic!("it is a member");
        };
        let cluster = Founded {
            copy_of: Some(cluster.cluster_id),
            cluster_id,
            ..cluster
        };
        let stage = FoundingStage::Member {
            cluster,
            groups_founded: true,
        };
        self.volume.store(&stage).expect("kept");
    }

    /// Starts the node like the server does.
    async fn start(
        &self,
        wires: &Wires,
        address: &str,
        contacts: &[&str],
    ) -> Result<Arc<Node>, StartError> {
        let entropy: Arc<dyn Entropy> = Arc::new(seeded::fill_bytes);
        let process = entropy.draw_nonzero_u64();
        let contacts: Vec<String> = contacts.iter().map(ToString::to_string).collect();
        let founding = FoundingSettings {
            node: self.node,
            address: address.to_owned(),
            peers: contacts.clone(),
            partitions: 2,
            replication: 3,
            encrypts: false,
            process,
        };
        let volume = Arc::clone(&self.volume);
        let founding = Founding::open(founding, volume, Arc::clone(&entropy));
        let founding = Arc::new(founding.expect("kept"));
        let identity = Identity::new(self.node).in_process(Process {
            id: process,
            address: address.to_owned(),
        });
        let mut builder = NodeBuilder::founder(wires, self.node, &self.disk).announcing(address);
        builder.peers = Peers::new(Arc::new(wires.clone()), identity, []);
        builder.catalogue = Arc::clone(&self.catalogue) as _;
        let raft = builder.open_replicas().expect("it has a disk");
        let listening = raft.serve(address.to_owned(), Arc::clone(&founding) as _);
        listening.await.expect("listens");
        let looks = FoundingPeers::new(Arc::new(wires.clone()));
        let found = founding.join_or_found(&looks, drop).await.expect("kept");
        enter(&mut builder, found, contacts);
        builder.settings.founds_groups = founding.founds_groups();
        let node = builder.start_on(Some(raft)).await?;
        founding.set_node(&node);
        let founded = Arc::clone(&node);
        tokio::spawn(async move {
            founded.groups_founded().await;
            founding.groups_founded().expect("kept");
        });
        Ok(node)
    }
}

fn enter(builder: &mut NodeBuilder, found: KnownCluster, contacts: Vec<String>) {
    for member in found.members {
        builder.peers.set_address(member.node, member.address);
    }
    builder.settings.cluster_id = found.cluster.cluster_id;
    builder.settings.copy_of = found.cluster.copy_of;
    builder.settings.founders = found.cluster.founders;
    builder.settings.contacts = contacts;
}

async fn start_all(
    wires: &Wires,
    kept: &[Kept],
    addresses: &[&str],
    contacts: &[&str],
) -> Vec<Arc<Node>> {
    let starts = kept.iter().zip(addresses);
    let starts = starts.map(|(kept, address)| kept.start(wires, address, contacts));
    let started = futures_util::future::join_all(starts).await;
    let started: Vec<_> = started.into_iter().map(|it| it.expect("starts")).collect();
    for node in &started {
        until("ready", || node.is_ready()).await;
    }
    started
}

async fn start_router(wires: &Wires, contacts: &[&str]) -> Arc<Node> {
    const ROUTER: u64 = 99;
    let contacts: Vec<String> = contacts.iter().map(ToString::to_string).collect();
    let looks = FoundingPeers::new(Arc::new(wires.clone()));
    let found = find_cluster(&looks, &contacts, drop).await;
    let mut builder = NodeBuilder::router(Arc::new(wires.clone()), ROUTER);
    builder.peers = Peers::new(Arc::new(wires.clone()), Identity::new(ROUTER), []);
    enter(&mut builder, found, contacts);
    builder.start().await
}

/// Receives what is in the queue and deletes it.
async fn take(node: &Node) -> Vec<u8> {
    let orders = find_queue(node, "orders").await;
    let received = node.received(&orders, up_to(10)).await;
    for message in &received {
        let deleted = node.delete(&orders, &[&message.receipt_handle]).await;
        assert_eq!(deleted, [Ok(())]);
    }
    bodies(&received)
}

fn kept(nodes: std::ops::RangeInclusive<u64>) -> Vec<Kept> {
    nodes.map(Kept::new).collect()
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn newcomers_find_a_cluster_whose_founders_are_all_gone() {
    let wires = Wires::default();
    let founders = kept(1..=3);
    let mut running = start_all(&wires, &founders, &OLD, &OLD).await;
    let orders = queue(&running[0], "orders", false).await;
    send(&running[0], &orders, vec![message(1)]).await;
    let successors = kept(4..=6);
    let successors = start_all(&wires, &successors, &NEW, &OLD).await;
    for founder in 1..=3 {
        let state = NodeState::Decommissioned;
        let leave = Command::SetNodeState(SetNodeState {
            node: founder,
            state,
        });
        successors[0]
            .control()
            .execute(leave)
            .await
            .expect("answered");
        until("decommissioned", || {
            let cluster = successors[0].catalogue().cluster();
            let record = cluster
                .as_ref()
                .and_then(|cluster| cluster.node(founder).cloned());
            record.is_some_and(|record| record.state == state)
        })
        .await;
        running.remove(0).stop().await;
    }
    let router = start_router(&wires, &NEW).await;
    until("the router is ready", || router.is_ready()).await;
    assert_eq!(take(&router).await, [1]);
    let newcomer = Kept::new(7);
    let newcomer = newcomer.start(&wires, "new-7", &NEW).await.expect("starts");
    until("the newcomer is ready", || newcomer.is_ready()).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn one_node_grows_to_three_and_may_go() {
    let wires = Wires::default();
    let mut kept = kept(1..=3);
    // A node that is a cluster by itself has no address.
    let alone = kept[0].start(&wires, "", &[]).await.expect("starts");
    until("ready", || alone.is_ready()).await;
    let orders = queue(&alone, "orders", false).await;
    send(&alone, &orders, vec![message(1)]).await;
    alone.groups_founded().await;
    alone.stop().await;
    let mut three = start_all(&wires, &kept, &NEW, &NEW).await;
    until("three replicas of each group", || {
        let groups = three[2].catalogue().groups();
        groups
            .values()
            .all(|it| it.members.len() == 3 && !it.is_moving())
    })
    .await;
    three.remove(0).stop().await;
    kept.remove(0);
    until("the others go on", || three.iter().all(|it| it.is_ready())).await;
    assert_eq!(take(&three[1]).await, [1]);
}

/// The members that know its old address accept it, and it tells them the new one.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn one_node_moves() {
    let wires = Wires::default();
    let kept = kept(1..=3);
    let mut running = start_all(&wires, &kept, &OLD, &OLD).await;
    queue(&running[0], "orders", false).await;
    running.remove(2).stop().await;
    let moved = kept[2].start(&wires, "new-3", &OLD).await.expect("starts");
    until("ready", || moved.is_ready()).await;
    until("known there", || {
        let cluster = running[0].catalogue().cluster();
        cluster.is_some_and(|it| it.node(3).is_some_and(|it| it.address == "new-3"))
    })
    .await;
    // A majority now needs the node that has moved.
    running.remove(0).stop().await;
    until("a majority", || running[0].is_ready() && moved.is_ready()).await;
    let orders = find_queue(&moved, "orders").await;
    send(&moved, &orders, vec![message(1)]).await;
    let router = start_router(&wires, &["old-2"]).await;
    until("the router is ready", || router.is_ready()).await;
    assert_eq!(take(&router).await, [1]);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_whole_cluster_moves() {
    let wires = Wires::default();
    let kept = kept(1..=3);
    let running = start_all(&wires, &kept, &OLD, &OLD).await;
    let orders = queue(&running[0], "orders", false).await;
    send(&running[0], &orders, vec![message(1)]).await;
    stop_all(running).await;
    let moved = start_all(&wires, &kept, &NEW, &NEW).await;
    assert_eq!(take(&moved[0]).await, [1]);
    until("the new addresses are known", || {
        moved.iter().all(|node| {
            let cluster = node.catalogue().cluster().expect("founded");
            cluster.nodes.iter().all(|it| it.address.starts_with("new"))
        })
    })
    .await;
}

/// The copy and the original have the same nodes, replicas and terms, so neither may accept the other's
/// requests.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_copy_is_a_cluster_of_its_own_or_does_not_start() {
    let wires = Wires::default();
    let kept = kept(1..=3);
    let running = start_all(&wires, &kept, &OLD, &OLD).await;
    let all = queue(&running[0], "orders", false).await;
    send(&running[0], &all, vec![message(1)]).await;
    stop_all(running).await;
    let copies: Vec<Kept> = kept.iter().map(Kept::copy).collect();
    let originals = start_all(&wires, &kept, &OLD, &OLD).await;

    let contacts = [OLD, NEW].concat();
    let started = copies[0].start(&wires, "new-1", &contacts).await;
    let refused = started
        .map(|node| node.id())
        .expect_err("the original runs");
    assert!(
        matches!(&refused, StartError::Copied { node: 1, address } if address == "old-1"),
        "{refused}"
    );

    copies.iter().for_each(|copy| copy.join_new_cluster(0xc0b1));
    let restored = start_all(&wires, &copies, &NEW, &NEW).await;
    assert_eq!(take(&restored[0]).await, [1]);
    let more = find_queue(&restored[1], "orders").await;
    send(&restored[1], &more, vec![message(2)]).await;
    assert_eq!(take(&originals[2]).await, [1], "the original has its own");
    assert!(take(&originals[0]).await.is_empty());
    assert_eq!(take(&restored[2]).await, [2]);
    // A node that joins learns that the metadata have the id of the original cluster.
    let newcomer = Kept::new(4);
    let joined = newcomer.start(&wires, "new-4", &NEW).await.expect("starts");
    until("ready", || joined.is_ready()).await;
    let FoundingStage::Member { cluster, .. } = newcomer.volume.load().expect("kept") else {
        panic!("it is a member");
    };
    assert_eq!(cluster.cluster_id, 0xc0b1);
    assert!(cluster.copy_of.is_some());
}

/// The node that comes first in every group loses its volume right after the cluster was founded.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn groups_are_founded_without_the_node_that_comes_first() {
    let wires = Wires::default();
    let cluster = Founded {
        cluster_id: 9,
        partitions: 2,
        founders: [2, 1, 3]
            .map(|node: u64| (node, format!("old-{node}")))
            .to_vec(),
        copy_of: None,
    };
    let founded = |node| {
        let stage = FoundingStage::Member {
            cluster: cluster.clone(),
            groups_founded: false,
        };
        Kept::at(node, stage)
    };
    let kept = [Kept::new(4), founded(2), founded(3)];
    let running = start_all(&wires, &kept, &OLD, &OLD).await;
    let orders = queue(&running[0], "orders", false).await;
    send(&running[1], &orders, vec![message(1)]).await;
    assert_eq!(take(&running[2]).await, [1]);
    until("noted", || {
        kept.iter().all(|kept| {
            let stage = kept.volume.load().expect("kept");
            matches!(
                stage,
                FoundingStage::Member {
                    groups_founded: true,
                    ..
                }
            )
        })
    })
    .await;
}
