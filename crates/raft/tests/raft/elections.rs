//! Elections and leaders with slow disks and partial connectivity.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hikyaku_proto::node as wire;
use hikyaku_proto::node::peer_answer::Answer;
use hikyaku_proto::node::peer_client::PeerClient;
use hikyaku_raft::{Group, Net};
use hikyaku_storage::{GroupId, LogConfig, SimDisk};
use hikyaku_test_node::{LinkState, Wires, address};
use hyper_util::rt::TokioIo;
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::Endpoint;

use crate::support::{Member, Setup, Sum, add, add_with, leader_of, until};

const SLOW_FLUSH: Duration = Duration::from_secs(2);

/// Election timeouts are random, so each test runs several independent groups.
const GROUPS: u64 = 8;

/// Nodes that all vote in every group. Node 1 leads at first.
struct Cluster {
    setup: Setup,
    disks: Vec<Arc<SimDisk>>,
    members: Vec<Member>,
}

impl Cluster {
    async fn start(nodes: u64) -> Self {
        Self::start_with(nodes, Setup::default().storage).await
    }

    async fn start_with(nodes: u64, storage: LogConfig) -> Self {
        let setup = Setup {
            nodes,
            storage,
            groups: GROUPS,
            ..Setup::default()
        };
        let disks: Vec<_> = (1..=nodes)
            .map(|seed| Arc::new(SimDisk::new(seed)))
            .collect();
        let members = setup.start_all(&disks).await;
        sleep(Duration::from_secs(2)).await;
        for group in &members[0].groups {
            let voters = (1..=nodes).map(|node| (node, node)).collect();
            group.found(voters).await.expect("bootstrapped");
            until("node 1 leads", || group.leadership().serving).await;
        }
        sleep(Duration::from_secs(2)).await;
        Self {
            setup,
            disks,
            members,
        }
    }

    fn slow_down(&self, nodes: &[usize]) {
        for node in nodes {
            self.disks[node - 1].set_flush_time(SLOW_FLUSH);
        }
    }

    fn cut(&self, node: u64, others: impl IntoIterator<Item = u64>) {
        for other in others {
            self.setup.wires.between(node, other, LinkState::Drops);
        }
    }

    /// The term of each group on node 3.
    fn terms(&self) -> Vec<u64> {
        let groups = self.members[2].groups.iter();
        groups.map(|group| group.leadership().term).collect()
    }

    /// The simulated time until every group has a leader other than node 1. Each must then commit an entry.
    async fn failover(&self) -> Duration {
        let started = Instant::now();
        let leaders = || {
            let groups = self.members[1..].iter().flat_map(|it| &it.groups);
            groups.filter(|group| group.leadership().serving)
        };
        until("new leaders", || leaders().count() as u64 == GROUPS).await;
        let elapsed = started.elapsed();
        sleep(SLOW_FLUSH).await;
        for group in leaders().collect::<Vec<_>>() {
            let added = timeout(5 * SLOW_FLUSH, add(group, 2)).await;
            added.expect("committed").expect("still the leader");
        }
        elapsed
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_leader_is_elected_while_flushes_take_two_seconds() {
    for (nodes, slow) in [
        (3, &[2, 3][..]),
        (3, &[3]),
        (5, &[2, 3, 4, 5]),
        (5, &[4, 5]),
    ] {
        let cluster = Cluster::start(nodes).await;
        cluster.slow_down(slow);
        cluster.cut(1, 2..=nodes);
        let elapsed = cluster.failover().await;
        assert!(elapsed < 25 * SLOW_FLUSH, "{slow:?}: {elapsed:?}");
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_unreachable_leader_is_replaced_in_one_term_within_a_second() {
    for nodes in [3, 5] {
        for phase_ms in [0, 70, 140] {
            let cluster = Cluster::start(nodes).await;
            sleep(Duration::from_millis(phase_ms)).await;
            let expected: Vec<u64> = cluster.terms().iter().map(|term| term + 1).collect();
            cluster.cut(1, 2..=nodes);
            let elapsed = cluster.failover().await;
            assert!(elapsed.as_millis() < 800, "{nodes} nodes: {elapsed:?}");
            assert_eq!(cluster.terms(), expected);
        }
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn failovers_are_quick_again_soon_after_slow_links_have_recovered() {
    let cluster = Cluster::start(3).await;
    for (state, seconds) in [
        (LinkState::Slow(Duration::from_millis(100)), 3),
        (LinkState::Slow(Duration::from_millis(400)), 8),
        (LinkState::Up, 5),
    ] {
        cluster.setup.set_links(1, state);
        sleep(Duration::from_secs(seconds)).await;
    }
    let leads = |group: &Group<Sum>| group.leadership().serving;
    assert!(cluster.members[0].groups.iter().all(leads));
    cluster.cut(1, [2, 3]);
    let elapsed = cluster.failover().await;
    assert!(elapsed.as_millis() < 800, "{elapsed:?}");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_leader_that_receives_nothing_is_replaced_although_its_entries_arrive() {
    let cluster = Cluster::start(3).await;
    for follower in [2, 3] {
        cluster.setup.wires.one_way(follower, 1, LinkState::Drops);
    }
    let propose = async {
        for group in cluster.members[0].groups.iter().cycle().take(200) {
            let head = 2_u64.to_be_bytes().to_vec();
            drop(group.submit(head.into(), Vec::new()).await);
            sleep(Duration::from_millis(7)).await;
        }
    };
    let (elapsed, ()) = tokio::join!(cluster.failover(), propose);
    assert!(elapsed.as_millis() < 1_200, "{elapsed:?}");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn survivors_with_a_slow_link_elect_a_leader_in_one_term() {
    for delay in [140, 360].map(Duration::from_millis) {
        let cluster = Cluster::start(3).await;
        cluster.setup.wires.between(2, 3, LinkState::Slow(delay));
        let expected: Vec<u64> = cluster.terms().iter().map(|term| term + 1).collect();
        cluster.cut(1, [2, 3]);
        cluster.failover().await;
        sleep(Duration::from_secs(20)).await;
        assert_eq!(cluster.terms(), expected, "{delay:?}");
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn leaders_keep_their_terms_and_commit_while_round_trips_grow_beyond_a_second() {
    let cluster = Cluster::start(3).await;
    let before = cluster.terms();
    for delay in [100, 250, 600].map(Duration::from_millis) {
        for (one, other) in [(1, 2), (1, 3), (2, 3)] {
            cluster
                .setup
                .wires
                .between(one, other, LinkState::Slow(delay));
        }
        for group in &cluster.members[0].groups {
            sleep(Duration::from_secs(2)).await;
            add(group, 2).await.expect("still the leader");
        }
    }
    assert_eq!(cluster.terms(), before);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn restarted_nodes_take_part_again_while_round_trips_exceed_a_second() {
    let mut cluster = Cluster::start(3).await;
    for (one, other) in [(1, 2), (1, 3), (2, 3)] {
        let slow = LinkState::Slow(Duration::from_millis(600));
        cluster.setup.wires.between(one, other, slow);
    }
    sleep(Duration::from_secs(20)).await;
    for node in [3, 2] {
        cluster.members.remove(node - 1).node.stop().await;
        let restarted = cluster.setup.start(node as u64, &cluster.disks[node - 1]);
        cluster.members.insert(node - 1, restarted.await);
        sleep(Duration::from_secs(30)).await;
    }
    for group in 0..GROUPS as usize {
        let leader = leader_of(&cluster.members, group).await;
        let added = add(&cluster.members[leader].groups[group], 2);
        timeout(Duration::from_secs(10), added)
            .await
            .unwrap()
            .unwrap();
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_slow_follower_supports_a_leader_that_it_once_suspected() {
    let cluster = Cluster::start(3).await;
    let (before, wires) = (cluster.terms(), &cluster.setup.wires);
    cluster.cut(1, [3]);
    sleep(Duration::from_secs(3)).await;
    for delay in [1, 100, 250, 500].map(Duration::from_millis) {
        wires.between(1, 3, LinkState::Slow(delay));
        sleep(Duration::from_secs(10)).await;
    }
    cluster.cut(1, [2]);
    sleep(Duration::from_secs(10)).await;
    assert_eq!(cluster.terms(), before);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_leader_whose_successor_fails_is_replaced_before_its_lease_expires() {
    let cluster = Cluster::start(3).await;
    cluster.cut(2, [1, 3]);
    for group in &cluster.members[0].groups {
        group.transfer_leader(2).await.expect("requested");
    }
    let elapsed = cluster.failover().await;
    assert!(elapsed.as_millis() < 3_000, "{elapsed:?}");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_leader_that_exits_is_replaced_in_one_term_without_an_election_timeout() {
    for (nodes, lagging) in [(3, None), (3, Some(2)), (3, Some(3)), (5, Some(2))] {
        let cluster = Cluster::start(nodes).await;
        let wires = &cluster.setup.wires;
        if let Some(lagging) = lagging {
            wires.between(1, lagging, LinkState::Slow(Duration::from_millis(50)));
            for group in &cluster.members[0].groups {
                add(group, 2).await.expect("committed");
            }
            wires.between(1, lagging, LinkState::Up);
        }
        let before = cluster.terms();
        for other in 2..=nodes {
            wires.reject(1, other);
            wires.reject(other, 1);
        }
        let elapsed = cluster.failover().await;
        assert!(
            elapsed.as_millis() < 300,
            "{nodes}, {lagging:?}: {elapsed:?}"
        );
        let expected: Vec<u64> = before.iter().map(|term| term + 1).collect();
        assert_eq!(cluster.terms(), expected);
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn closed_connections_cause_no_election_while_a_majority_can_hear_the_leader() {
    let faults: [fn(&Wires); 4] = [
        |wires| {
            [(1, 2), (1, 3), (2, 1), (3, 1)]
                .into_iter()
                .for_each(|(from, to)| wires.reset(from, to))
        },
        |wires| {
            [(1, 2), (2, 1)]
                .into_iter()
                .for_each(|(from, to)| wires.reject(from, to))
        },
        |wires| [2, 3].into_iter().for_each(|from| wires.reject(from, 1)),
        |wires| {
            for other in [2, 3] {
                wires.between(1, other, LinkState::Slow(Duration::from_millis(100)));
                wires.reset(1, other);
            }
        },
    ];
    for (number, fault) in faults.into_iter().enumerate() {
        let cluster = Cluster::start(3).await;
        let before = cluster.terms();
        // Each round meets heartbeats and probes in another phase.
        for _ in 0..20 {
            fault(&cluster.setup.wires);
            sleep(Duration::from_millis(3_030)).await;
        }
        assert_eq!(cluster.terms(), before, "fault {number}");
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_leader_commits_and_purges_without_losing_its_term_while_flushes_take_two_seconds() {
    let storage = LogConfig {
        purge_budget_bytes: 128 << 10,
        ..Setup::default().storage
    };
    let cluster = Cluster::start_with(3, storage).await;
    cluster.slow_down(&[1, 2, 3]);
    let leader = &cluster.members[0];
    let before = leader.groups[0].leadership();
    let body = Bytes::from(vec![7; 12 << 10]);
    for _ in 0..4 * cluster.setup.storage.purge_budget_bytes / body.len() as u64 {
        let added = add_with(&leader.groups[0], 2, body.clone());
        let added = timeout(5 * SLOW_FLUSH, added).await;
        added.expect("committed").expect("still the leader");
    }
    assert!(leader.log.group(GroupId(1)).state().last_purged.is_some());
    assert_eq!(leader.groups[0].leadership(), before);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_connected_majority_replaces_a_leader_that_reaches_only_one_follower() {
    for (slow, limit_s) in [(&[][..], 10), (&[2, 3, 4], 50)] {
        let cluster = Cluster::start(5).await;
        cluster.slow_down(slow);
        cluster.cut(5, 1..=4);
        cluster.cut(1, [3, 4]);
        // In these groups only node 2 has the longest log, so no other can win.
        for group in cluster.members[0].groups.iter().step_by(2) {
            let head = 2_u64.to_be_bytes().to_vec();
            drop(group.submit(head.into(), Vec::new()).await);
        }
        let elapsed = cluster.failover().await;
        assert!(elapsed.as_secs() < limit_s, "{slow:?}: {elapsed:?}");
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_commit_index_from_a_later_term_than_the_vote_is_rejected() {
    let cluster = Cluster::start(3).await;
    let follower = &cluster.members[1].groups[0];
    let term = follower.leadership().term;
    let index = follower.watch_applied().borrow().index;
    let id = |term, index| Some(wire::LogId { term, index });
    let data = wire::Data {
        head: 2_u64.to_be_bytes().to_vec().into(),
        bodies: Vec::new(),
    };
    let append = wire::Append {
        vote: Some(wire::Vote {
            term,
            replica: 1,
            committed: true,
        }),
        prev: id(term, index),
        entries: vec![wire::Entry {
            id: id(term, index + 1),
            payload: Some(wire::entry::Payload::Data(data)),
        }],
        // A later leader has committed another entry at this index.
        leader_commit: id(term + 1, index + 1),
        ..wire::Append::default()
    };
    let response = append_to_node_2(&cluster.setup, append).await;
    sleep(Duration::from_millis(100)).await;
    assert_eq!(follower.with_machine(|sum| sum.total), 0);
    assert!(
        matches!(&response, Answer::Failure(it) if it.detail.contains("commit index")),
        "{response:?}"
    );
}

async fn append_to_node_2(setup: &Setup, append: wire::Append) -> Answer {
    let plug = setup.wires.used_by(1);
    let connector = tower::service_fn(move |_| {
        let connecting = plug.connect(address(2));
        async { connecting.await.map(TokioIo::new) }
    });
    let channel = Endpoint::from_static("http://node-2").connect_with_connector_lazy(connector);
    let requests = wire::Requests {
        requests: vec![wire::PeerRequest {
            sequence: 1,
            group: 1,
            target: 2,
            request: Some(wire::peer_request::Request::Append(append)),
        }],
        ..wire::Requests::default()
    };
    let mut request = tonic::Request::new(futures_util::stream::iter([requests]));
    for (name, value) in [
        ("hikyaku-protocol", 1),
        ("hikyaku-sender", 1),
        ("hikyaku-receiver", 2),
    ] {
        request.metadata_mut().insert(name, value.into());
    }
    let mut client = PeerClient::new(channel);
    let mut responses = client.append(request).await.expect("opened").into_inner();
    let mut batch = responses.message().await.expect("read").expect("a batch");
    batch.answers.remove(0).answer.expect("a response")
}
