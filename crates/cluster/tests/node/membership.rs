//! Nodes that join and leave: replicas move to them and away, and no message is lost.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use hikyaku_cluster::Node;
use hikyaku_metadata::{
    Command, GroupKey, JoinNodeError, NodeState, Reply, Role, SetNodeState, SetReplication,
};
use hikyaku_proto::node as wire;
use hikyaku_queue::PartitionId;
use hikyaku_storage::SimDisk;
use hikyaku_test_node::{NodeBuilder, Wires, address};
use hikyaku_test_support::wait::Wait;
use tokio::time::{Instant, sleep};

use super::failover::metadata_leader;
use super::support::{Expect, bodies, cluster, disks, lose, lose_all, message, queue, send, up_to};

/// How long moves may take, in the test's time.
const TIME_LIMIT: Duration = Duration::from_secs(600);
const MOVES: Wait = Wait::for_secs(TIME_LIMIT.as_secs()).every_ms(200);

/// Longer than a dead node counts as alive, and shorter than a move waits for one.
const WITHOUT_STUCK_MOVE: Duration = Duration::from_secs(40);

pub async fn join(wires: &Wires, node: u64, disk: &Arc<SimDisk>) -> Arc<Node> {
    NodeBuilder::member(wires, node, disk)
        .announcing(&address(node))
        .start()
        .await
}

/// The nodes of each group as `node` sees them, once no move is under way; `None` before.
fn placement(node: &Node) -> Option<Vec<BTreeSet<u64>>> {
    let cluster = node.catalogue().cluster()?;
    let partitions = (0..cluster.partitions).map(|it| GroupKey::Partition(PartitionId(it)));
    let groups = [GroupKey::Metadata].into_iter().chain(partitions);
    let nodes = groups.map(|group| {
        let replicas = node.catalogue().replicas(group)?;
        let members = replicas.members.values();
        let voting = members.clone().all(|member| member.role == Role::Voter);
        voting.then(|| members.map(|member| member.node).collect())
    });
    nodes.collect()
}

pub async fn wait_until_placed(node: &Node, what: &str, good: impl Fn(&[BTreeSet<u64>]) -> bool) {
    let is_placed = async || Ok(placement(node).is_some_and(|groups| good(&groups)));
    let moved = MOVES.until(what, is_placed).await;
    assert!(moved.is_ok(), "not {what}: {:?}", placement(node));
}

/// Waits until every group is on exactly these nodes.
pub async fn wait_until_on(node: &Node, hosts: impl IntoIterator<Item = u64>) {
    let hosts = BTreeSet::from_iter(hosts);
    let are_there = |groups: &[BTreeSet<u64>]| groups.iter().all(|nodes| *nodes == hosts);
    wait_until_placed(node, &format!("on {hosts:?}"), are_there).await;
}

/// Waits until every group has three replicas.
pub async fn wait_until_replicated(node: &Node) {
    wait_until_placed(node, "replicated", have_three_replicas).await;
}

/// The same, and until so many nodes have one.
pub async fn wait_until_spread(node: &Node, count: usize) {
    wait_until_placed(node, &format!("spread over {count}"), |groups| {
        let used: BTreeSet<&u64> = groups.iter().flatten().collect();
        have_three_replicas(groups) && used.len() == count
    })
    .await;
}

fn have_three_replicas(groups: &[BTreeSet<u64>]) -> bool {
    groups.iter().all(|nodes| nodes.len() == 3)
}

/// Waits until `node` knows that the state of another node is `good`.
pub async fn wait_for_record(node: &Node, of: u64, good: impl Fn(NodeState) -> bool) {
    let state = || Some(node.catalogue().cluster()?.node(of)?.state);
    let is_good = async || Ok(state().is_some_and(&good));
    let known = MOVES.until("a state", is_good).await;
    assert!(known.is_ok(), "node {of} never gets there");
}

async fn set_state(node: &Node, of: u64, state: NodeState) -> Reply {
    let set = Command::SetNodeState(SetNodeState { node: of, state });
    node.control().execute(set).await.expect("answered")
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn three_nodes_become_five_and_three_again_and_nothing_is_lost() {
    let wires = Wires::default();
    let mut nodes = cluster(&wires, &disks()).await;
    let orders = queue(&nodes[0], "orders", false).await;
    let mut sent = 0;
    let mut load = async |node: &Node| {
        sent += 1;
        send(node, &orders, vec![message(sent)]).await;
    };
    for _ in 0..50 {
        load(&nodes[0]).await;
    }
    let more: Vec<_> = (4..=5).map(|seed| Arc::new(SimDisk::new(seed))).collect();
    for (disk, node) in more.iter().zip(4..) {
        nodes.push(join(&wires, node, disk).await);
    }
    wait_until_spread(&nodes[0], 5).await;
    for node in &nodes {
        load(node).await;
    }
    for node in [4, 5] {
        let reply = set_state(&nodes[0], node, NodeState::Decommissioned).await;
        assert_eq!(reply, Reply::NodeStateSet(Ok(NodeState::Decommissioning)));
    }
    wait_until_on(&nodes[0], [1, 2, 3]).await;
    for node in &nodes {
        load(node).await;
    }
    let mut seen = BTreeSet::new();
    while seen.len() < usize::from(sent) {
        let received = nodes[4].received(&orders, up_to(10)).await;
        assert!(!received.is_empty(), "{} of {sent} are there", seen.len());
        for message in &received {
            assert_eq!(message.receive_count, 1);
        }
        seen.extend(bodies(&received));
    }
    // A decommissioned node cannot come back.
    let gone = nodes.pop().expect("five");
    gone.stop().await;
    let back = join(&wires, 5, &more[1]).await;
    let refused = tokio::time::timeout(TIME_LIMIT, back.refused()).await;
    assert_eq!(refused, Ok(JoinNodeError::Decommissioned(5)));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_late_request_of_a_finished_move_does_not_add_the_removed_replica_again() {
    let wires = Wires::default();
    let mut nodes = cluster(&wires, &disks()).await;
    nodes.push(join(&wires, 4, &Arc::new(SimDisk::new(4))).await);
    wait_until_spread(&nodes[0], 4).await;
    let catalogue = nodes[0].catalogue();
    let group = catalogue.replicas_on(1).into_keys().next_back().unwrap();
    let GroupKey::Partition(partition) = group else {
        panic!("node 1 has no partition");
    };
    let mut requested = catalogue.replicas(group).unwrap().next_voters();
    set_state(&nodes[0], 1, NodeState::Draining).await;
    wait_until_on(&nodes[0], [2, 3, 4]).await;
    let voters = catalogue.replicas(group).unwrap().next_voters();
    requested.extend(voters.clone());

    let placed = requested.into_iter();
    let request = wire::SetVotersRequest {
        group: u64::from(partition.0) + 1,
        voters: placed
            .map(|(replica, node)| wire::Placed { replica, node })
            .collect(),
        budget_ms: 5_000,
    };
    for node in &nodes[1..] {
        let set = nodes[0]
            .peers()
            .set_voters(node.id(), request.clone(), TIME_LIMIT);
        assert!(!set.await.unwrap().done);
        let replica = node.router().partition(partition).unwrap();
        let members = replica.group().members();
        assert!(members.voters.keys().eq(voters.keys()), "{members:?}");
        assert!(members.learners.is_empty(), "{members:?}");
    }
}

/// The nodes that left never answer again, and there are more of them in the end than nodes that stay.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_node_can_be_replaced_again_and_again() {
    let wires = Wires::default();
    let mut nodes = cluster(&wires, &disks()).await;
    queue(&nodes[0], "orders", false).await;
    for new in 4..=9 {
        let disk = Arc::new(SimDisk::new(new));
        nodes.push(join(&wires, new, &disk).await);
        let old = nodes.remove(2);
        wait_for_record(&nodes[0], new, |_| true).await;
        let reply = set_state(&nodes[0], old.id(), NodeState::Decommissioned).await;
        assert_eq!(reply, Reply::NodeStateSet(Ok(NodeState::Decommissioning)));
        wait_until_on(&nodes[0], nodes.iter().map(|node| node.id())).await;
        let has_left = |state| state == NodeState::Decommissioned;
        wait_for_record(&nodes[0], old.id(), has_left).await;
        lose(&wires, &old).await;
    }
}

/// The node's own replicas still count as voters there. Only other nodes can tell it that it was removed.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_node_that_was_removed_while_it_was_away_learns_it() {
    let wires = Wires::default();
    let disks = disks();
    let mut nodes = cluster(&wires, &disks).await;
    queue(&nodes[0], "orders", false).await;
    let disk = Arc::new(SimDisk::new(4));
    nodes.push(join(&wires, 4, &disk).await);
    let leads = |node: &Arc<Node>| node.control().leads().is_some();
    let away = nodes.iter().position(|node| node.id() < 4 && !leads(node));
    let away = nodes.remove(away.expect("one follows"));
    lose(&wires, &away).await;
    set_state(&nodes[0], away.id(), NodeState::Decommissioned).await;
    wait_until_placed(&nodes[0], "without it", |groups| {
        let used: BTreeSet<u64> = groups.iter().flatten().copied().collect();
        !used.contains(&away.id()) && have_three_replicas(groups)
    })
    .await;
    let place = usize::try_from(away.id()).expect("small") - 1;
    let back = join(&wires, away.id(), &disks[place]).await;
    let refused = tokio::time::timeout(TIME_LIMIT, back.refused()).await;
    assert_eq!(refused, Ok(JoinNodeError::Decommissioned(away.id())));
}

/// The voters that the returning node knows have no majority, but the current ones do.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_node_that_missed_a_move_forms_a_quorum_with_the_new_replica() {
    let (wires, disks) = (Wires::default(), disks());
    let mut nodes = cluster(&wires, &disks).await;
    let orders = queue(&nodes[0], "orders", false).await;
    let new = join(&wires, 4, &Arc::new(SimDisk::new(4))).await;
    wait_for_record(&nodes[0], 4, |_| true).await;
    lose(&wires, nodes.remove(0)).await;
    set_state(&nodes[0], 3, NodeState::Draining).await;
    wait_until_on(&nodes[0], [1, 2, 4]).await;
    send(&new, &orders, vec![message(1)]).await;
    lose_all(&wires, nodes).await;

    let back = join(&wires, 1, &disks[0]).await;
    sleep(Duration::from_secs(30)).await;
    assert!(back.is_ready());
    queue(&back, "later", false).await;
    assert_eq!(bodies(&back.received(&orders, up_to(10)).await), [1]);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_drain_does_not_wait_for_a_target_that_has_just_died() {
    // The planner prefers one of them.
    for dead in [4, 5] {
        let wires = Wires::default();
        let mut nodes = cluster(&wires, &disks()).await;
        for node in [4, 5] {
            nodes.push(join(&wires, node, &Arc::new(SimDisk::new(node))).await);
        }
        wait_until_spread(&nodes[0], 5).await;
        let drained = metadata_leader(&nodes) % 3 + 1;
        lose(&wires, nodes.remove(dead - 1)).await;

        let started = Instant::now();
        set_state(&nodes[0], drained, NodeState::Draining).await;
        wait_until_placed(&nodes[0], "drained", |groups| {
            groups.iter().all(|nodes| !nodes.contains(&drained))
        })
        .await;
        let took = started.elapsed();
        assert!(took < WITHOUT_STUCK_MOVE, "without node {dead}: {took:?}");
        lose_all(&wires, nodes).await;
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_lower_replication_removes_the_replicas_of_a_node_that_has_just_died() {
    // The planner prefers to remove the replica of one follower.
    for follower in 0..2 {
        let wires = Wires::default();
        let mut nodes = cluster(&wires, &disks()).await;
        sleep(Duration::from_secs(5)).await;
        let dead = (metadata_leader(&nodes) + follower) % 3;
        lose(&wires, nodes.remove(usize::try_from(dead).expect("small"))).await;

        let started = Instant::now();
        let lower = Command::SetReplication(SetReplication { replication: 2 });
        nodes[0].control().execute(lower).await.expect("answered");
        wait_until_on(&nodes[0], nodes.iter().map(|node| node.id())).await;
        let took = started.elapsed();
        assert!(took < WITHOUT_STUCK_MOVE, "follower {follower}: {took:?}");
        lose_all(&wires, nodes).await;
    }
}
