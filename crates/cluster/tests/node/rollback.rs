//! State that a forced recovery or a restore from disk images turns back: no id is reused, and no message is lost or
//! delivered to another tenant.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use hikyaku_cluster::{Node, RecoveryOrder, Rollback};
use hikyaku_metadata::{
    AccessKeyState, Attributes, ChangeAccessKey, Command, CreateAccessKey, GroupKey,
    LOST_AND_FOUND, NodeState, QueueRecord, ReplicaDamaged, ReplicaId, ReplicaRemoved, Reply,
    SealedSecret, SetAttributes, SetNodeState, TenantId,
};
use hikyaku_queue::PartitionId;
use hikyaku_raft::RaftNode;
use hikyaku_storage::SimDisk;
use hikyaku_test_node::{NodeBuilder, Wires, address};
use tokio::time::sleep;

use super::membership::{join, wait_until_placed, wait_until_replicated, wait_until_spread};
use super::routers::router;
use super::support::{
    Expect, bodies, cluster, disks, lose, message, new_queue, ordered, queue, send,
    start_with_raft, up_to,
};

pub const SETTLE: Duration = Duration::from_secs(20);

pub struct Cluster {
    pub wires: Wires,
    pub nodes: BTreeMap<u64, Arc<Node>>,
    pub disks: BTreeMap<u64, Arc<SimDisk>>,
}

impl Cluster {
    pub async fn of(size: u64) -> Self {
        let (wires, disks) = (Wires::default(), disks());
        let nodes = (1..).zip(cluster(&wires, &disks).await).collect();
        let disks = (1..).zip(disks).collect();
        let mut cluster = Self {
            wires,
            nodes,
            disks,
        };
        for node in 4..=size {
            cluster.start(node, SimDisk::new(node)).await;
        }
        wait_until_spread(cluster.any(), size as usize).await;
        sleep(SETTLE).await;
        cluster
    }

    pub fn any(&self) -> &Node {
        self.nodes.values().next().expect("a node runs")
    }

    pub fn hosts(&self, group: GroupKey) -> Vec<u64> {
        let replicas = self.any().catalogue().replicas(group).expect("placed");
        replicas.members.values().map(|it| it.node).collect()
    }

    pub async fn set_state(&self, node: u64, state: NodeState) {
        let set = Command::SetNodeState(SetNodeState { node, state });
        let reply = self.any().control().execute(set).await.expect("executed");
        assert!(matches!(reply, Reply::NodeStateSet(Ok(_))), "{reply:?}");
    }

    /// Stops a node and returns an image of its disk.
    pub async fn stop(&mut self, node: u64) -> SimDisk {
        lose(&self.wires, self.nodes.remove(&node).expect("runs")).await;
        self.disks[&node].image()
    }

    pub async fn start(&mut self, node: u64, disk: SimDisk) {
        let disk = Arc::new(disk);
        self.nodes
            .insert(node, join(&self.wires, node, &disk).await);
        self.disks.insert(node, disk);
    }

    pub async fn restart_with_raft(&mut self, node: u64) -> Arc<RaftNode> {
        let disk = Arc::new(self.stop(node).await);
        let builder = NodeBuilder::member(&self.wires, node, &disk).announcing(&address(node));
        let (started, raft) = start_with_raft(builder, None).await;
        self.nodes.insert(node, started);
        self.disks.insert(node, disk);
        raft
    }

    /// Loses all replicas of the metadata but one that missed the latest changes, and recovers.
    async fn recover_from(&mut self, survivor: u64, image: SimDisk) -> Rollback {
        sleep(Duration::from_secs(2)).await;
        let hosts = self.hosts(GroupKey::Metadata).into_iter();
        let lost: BTreeSet<u64> = hosts.filter(|node| *node != survivor).collect();
        for node in &lost {
            self.stop(*node).await;
        }
        self.start(survivor, image).await;
        sleep(SETTLE).await;
        let order = RecoveryOrder {
            lost,
            start_empty: false,
            plan_only: false,
        };
        let recovered = self.nodes[&survivor].recover(&order).await;
        recovered
            .expect("recovered")
            .remove(0)
            .rollback
            .expect("reported")
    }

    /// Stops all nodes, and starts them from `images` or else from their own disks.
    async fn restore(&mut self, mut images: BTreeMap<u64, SimDisk>) {
        for node in self.nodes.keys().copied().collect::<Vec<_>>() {
            let current = self.stop(node).await;
            images.entry(node).or_insert(current);
        }
        for (node, image) in images {
            self.start(node, image).await;
        }
    }

    fn images(&self, nodes: &[u64]) -> BTreeMap<u64, SimDisk> {
        nodes
            .iter()
            .map(|node| (*node, self.disks[node].image()))
            .collect()
    }

    /// Whether a queue's messages are also on a node without metadata.
    fn outlives_metadata(&self, queue: &QueueRecord) -> bool {
        let hosts = self.hosts(GroupKey::Partition(queue.descriptor.spread[0]));
        hosts
            .iter()
            .any(|node| !self.hosts(GroupKey::Metadata).contains(node))
    }
}

/// Creates eight queues of a tenant.
async fn queues_of(node: &Node, tenant: u64) -> Vec<Arc<QueueRecord>> {
    let mut queues = Vec::new();
    for number in 0..8 {
        let create = new_queue(TenantId::from_random(tenant), &format!("q{number}"));
        let id = node.create_queue(create).await.expect("created");
        queues.push(node.catalogue().get(id).expect("in the catalogue"));
    }
    queues
}

/// Sends a message to each of eight new queues. Returns the queues that outlive the nodes of the metadata.
async fn fill_queues(cluster: &Cluster) -> Vec<Arc<QueueRecord>> {
    let mut queues = queues_of(cluster.any(), 1).await;
    for queue in &queues {
        send(cluster.any(), queue, vec![message(1)]).await;
    }
    queues.retain(|queue| cluster.outlives_metadata(queue));
    assert!(!queues.is_empty());
    queues
}

async fn assert_new_queues_are_fresh(node: &Node, old: &[Arc<QueueRecord>]) {
    for queue in queues_of(node, 2).await {
        assert!(
            node.received(&queue, up_to(10)).await.is_empty(),
            "another tenant's message"
        );
        assert!(
            old.iter()
                .all(|old| old.descriptor.id < queue.descriptor.id)
        );
    }
}

async fn create_key(node: &Node, key: &str) {
    let create = CreateAccessKey {
        tenant: TenantId::DEFAULT,
        key: key.to_owned(),
        sealed: SealedSecret {
            key: 1,
            bytes: vec![1; 32],
        },
        description: String::new(),
    };
    node.create_access_key(create).await.expect("created");
}

async fn delete_key(node: &Node, key: &str) {
    let delete = ChangeAccessKey {
        key: key.to_owned(),
        state: None,
    };
    node.change_access_key(delete).await.expect("deleted");
}

fn accepts(node: &Node, key: &str) -> bool {
    let owner = node.catalogue().owner_of_key(key);
    node.has_recent_catalogue()
        && owner.is_some_and(|it| it.keys[key].state == AccessKeyState::Active)
}

fn reported(rollback: &Rollback, name: &str) -> Option<&'static str> {
    let mut records = rollback.records.iter();
    records
        .find(|(it, _)| it.name == name)
        .map(|(_, state)| *state)
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn queues_that_a_recovery_lost_return_to_their_tenant_and_no_other() {
    let mut cluster = Cluster::of(5).await;
    let survivor = cluster.hosts(GroupKey::Metadata)[0];
    let image = cluster.stop(survivor).await;
    let lost = fill_queues(&cluster).await;
    let revision = cluster.any().catalogue().revision();
    let rollback = cluster.recover_from(survivor, image).await;
    let node = cluster.any();
    assert_new_queues_are_fresh(node, &lost).await;
    for queue in &lost {
        let restored = node
            .catalogue()
            .find(queue.tenant, &queue.name)
            .expect("restored");
        assert!(restored.revision > revision);
        assert_eq!(bodies(&node.received(&restored, up_to(10)).await), [1]);
        assert_eq!(reported(&rollback, &queue.name), Some("present"));
    }
    wait_until_replicated(node).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn messages_without_a_known_owner_go_to_lost_and_found_after_a_restore() {
    let mut cluster = Cluster::of(5).await;
    let images = cluster.images(&cluster.hosts(GroupKey::Metadata));
    let lost = fill_queues(&cluster).await;
    sleep(SETTLE).await;
    // The catalogue copies of these nodes do not outlive a restart.
    cluster.restore(images).await;
    let node = cluster.any();
    assert_new_queues_are_fresh(node, &lost).await;
    for queue in &lost {
        let orphan = node.catalogue().get(queue.descriptor.id).expect("adopted");
        let owner = node.catalogue().tenant(orphan.tenant).expect("created");
        assert_eq!((owner.name.as_str(), owner.keys.len()), (LOST_AND_FOUND, 0));
        assert_eq!(bodies(&node.received(&orphan, up_to(10)).await), [1]);
    }
    sleep(SETTLE).await;
    let status = node.cluster_status().await.expect("known");
    assert!(
        status
            .conditions
            .iter()
            .any(|it| it.kind == "orphaned_messages")
    );
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_purge_takes_effect_after_descriptor_versions_were_lost() {
    let mut cluster = Cluster::of(5).await;
    let queue = fill_queues(&cluster).await.remove(0).descriptor.id;
    sleep(SETTLE).await;
    let survivor = cluster.hosts(GroupKey::Metadata)[0];
    let image = cluster.stop(survivor).await;
    for seconds in 1..=40 {
        let visibility_timeout_ms = Some(seconds * 1_000);
        let attributes = Attributes {
            visibility_timeout_ms,
            ..Attributes::default()
        };
        let set = SetAttributes { queue, attributes };
        cluster.any().set_attributes(set).await.expect("set");
    }
    cluster.recover_from(survivor, image).await;
    let node = cluster.any();
    let record = node.catalogue().get(queue).expect("known");
    assert_eq!(record.descriptor.visibility_timeout_ms, 40_000);
    assert_eq!(node.counts(&record).await.expect("counted").visible, 1);
    node.purge_queue(queue).await.expect("purged");
    assert!(node.received(&record, up_to(10)).await.is_empty());
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn replicas_that_moved_in_the_lost_history_are_kept() {
    let mut cluster = Cluster::of(6).await;
    let metadata = cluster.hosts(GroupKey::Metadata);
    // A partition with a majority on nodes that are not restored.
    let mut queues = fill_queues(&cluster).await.into_iter();
    let found = queues.find_map(|queue| {
        let group = GroupKey::Partition(queue.descriptor.spread[0]);
        let mut others = cluster
            .hosts(group)
            .into_iter()
            .filter(|it| !metadata.contains(it));
        Some((queue, group, [others.next()?, others.next()?]))
    });
    let (queue, group, drained) = found.expect("three nodes have replicas of two partitions");
    sleep(SETTLE).await;
    let images = cluster.images(&metadata);
    for node in 1..=6 {
        cluster.set_state(node, NodeState::Cordoned).await;
    }
    for node in [7, 8] {
        cluster.start(node, SimDisk::new(node)).await;
    }
    sleep(SETTLE).await;
    for node in drained {
        cluster.set_state(node, NodeState::Draining).await;
    }
    wait_until_placed(cluster.any(), "drained", |groups| {
        groups.iter().flatten().all(|node| !drained.contains(node))
    })
    .await;
    send(cluster.any(), &queue, vec![message(2)]).await;
    sleep(SETTLE).await;
    cluster.restore(images).await;
    sleep(SETTLE * 3).await;
    assert_eq!(
        bodies(&cluster.any().received(&queue, up_to(10)).await),
        [1, 2]
    );
    let replicas = cluster.any().catalogue().replicas(group).expect("placed");
    assert!(!replicas.is_lost(), "{replicas:?}");
}

/// A node would open that replica empty, although the partition counts on its votes.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_removed_replica_from_the_bootstrap_is_not_listed_again_as_a_lost_voter() {
    let mut cluster = Cluster::of(3).await;
    let group = GroupKey::Partition(PartitionId(0));
    let replica = ReplicaId(1);
    cluster.stop(1).await;
    sleep(SETTLE).await;
    let control = cluster.any().control();
    let damaged = control.execute(ReplicaDamaged { group, replica }).await;
    damaged.expect("executed").expect("accepted");
    let catalogue = cluster.any().catalogue();
    let removed = ReplicaRemoved {
        group,
        replica,
        version: catalogue.replicas(group).expect("placed").version,
    };
    let removed = control.execute(removed).await;
    removed.expect("executed").expect("accepted");

    cluster.restore(BTreeMap::new()).await;
    sleep(SETTLE).await;
    let replicas = cluster.any().catalogue().replicas(group).expect("placed");
    assert!(!replicas.members.contains_key(&replica), "{replicas:?}");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_router_follows_recovered_metadata_and_keeps_a_key_revoked() {
    let mut cluster = Cluster::of(3).await;
    let router = router(&cluster.wires).await;
    create_key(&router, "KEPT").await;
    create_key(&router, "REVOKED").await;
    sleep(SETTLE).await;
    let image = cluster.stop(1).await;
    delete_key(&router, "REVOKED").await;
    let lost = queues_of(&router, 1).await;
    let rollback = cluster.recover_from(1, image).await;
    assert_eq!(reported(&rollback, "KEPT"), Some("enabled"));
    assert_eq!(reported(&rollback, "REVOKED"), Some("disabled"));
    assert_eq!(rollback.later_queues, 8);
    for node in [&router, cluster.any()] {
        assert!(accepts(node, "KEPT") && !accepts(node, "REVOKED"));
        assert_eq!(node.catalogue().queue_count(), 0);
    }
    assert_new_queues_are_fresh(&router, &lost).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_router_follows_a_cluster_that_was_restored_under_it() {
    let mut cluster = Cluster::of(3).await;
    let router = router(&cluster.wires).await;
    create_key(&router, "REVOKED").await;
    sleep(SETTLE).await;
    let images = cluster.images(&[1, 2, 3]);
    for _ in 0..3 {
        // Raises the terms that the router knows.
        cluster.restore(BTreeMap::new()).await;
        sleep(SETTLE).await;
    }
    delete_key(&router, "REVOKED").await;
    let lost = queues_of(&router, 1).await;
    cluster.restore(images).await;
    sleep(SETTLE).await;
    assert!(router.is_ready());
    assert_eq!(router.catalogue().queue_count(), 0);
    assert!(!accepts(&router, "REVOKED") && !accepts(cluster.any(), "REVOKED"));
    assert_new_queues_are_fresh(&router, &lost).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn receipt_handles_and_sequence_numbers_of_lost_messages_are_not_reused() {
    let mut cluster = Cluster::of(3).await;
    let standard = queue(cluster.any(), "q", false).await;
    let fifo = queue(cluster.any(), "q.fifo", true).await;
    sleep(SETTLE).await;
    let image = cluster.stop(1).await;
    let traffic = async |node: &Node| {
        let mut sequences = Vec::new();
        for number in 0..10 {
            send(node, &standard, vec![message(number)]).await;
        }
        for number in 0..10 {
            sequences.push(send(node, &fifo, vec![ordered("g", number)]).await[0].sequence);
        }
        (node.received(&standard, up_to(10)).await, sequences)
    };
    let (lost, before) = traffic(cluster.any()).await;
    cluster.recover_from(1, image).await;
    let (_, after) = traffic(cluster.any()).await;
    assert!(before[9] < after[0]);
    let handles: Vec<&str> = lost.iter().map(|it| it.receipt_handle.as_str()).collect();
    cluster.any().delete(&standard, &handles).await;
    cluster.restore(BTreeMap::new()).await;
    sleep(SETTLE * 3).await;
    assert_eq!(cluster.any().received(&standard, up_to(10)).await.len(), 10);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn receipt_handles_from_before_a_restore_do_not_touch_new_messages() {
    for (name, fifo) in [("q", false), ("q.fifo", true)] {
        let mut cluster = Cluster::of(3).await;
        let queue = queue(cluster.any(), name, fifo).await;
        sleep(SETTLE).await;
        let images = cluster.images(&[1, 2, 3]);
        let traffic = async |node: &Node| {
            for number in 0..10 {
                let message = match fifo {
                    true => ordered("g", number),
                    false => message(number),
                };
                send(node, &queue, vec![message]).await;
            }
            node.received(&queue, up_to(10)).await
        };
        let lost = traffic(cluster.any()).await;
        cluster.restore(images).await;
        sleep(SETTLE).await;
        let node = cluster.any();
        assert_eq!(traffic(node).await.len(), 10);
        let handles: Vec<&str> = lost.iter().map(|it| it.receipt_handle.as_str()).collect();
        let changes: Vec<_> = handles.iter().map(|it| (*it, 3_600_000)).collect();
        let changed = node.change_visibility(&queue, &changes).await;
        node.delete(&queue, &handles).await;
        sleep(SETTLE * 3).await;
        assert_eq!(node.received(&queue, up_to(10)).await.len(), 10, "{name}");
        assert!(changed.iter().all(Result::is_err), "{changed:?}");
    }
}
