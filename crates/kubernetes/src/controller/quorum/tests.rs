//! Verdicts on small clusters.

use super::*;
use crate::controller::admin::{Admin, AdminClient};
use crate::controller::identity::tests::MemoryStore;
use crate::controller::jobs::{RETRY_LIMIT, check_upgrade};

/// Healthy nodes of 0.14.1, and groups with replicas on the given ones.
fn cluster(nodes: u64, groups: &[&[u64]]) -> Membership {
    let node = |node| wire::Node {
        node,
        address: format!("q-{node}.q-nodes.default.svc:9325"),
        state: wire::NodeState::Active.into(),
        storage: true,
        answers: true,
        release: "0.14.1 (f18d087)".to_owned(),
        ..wire::Node::default()
    };
    let replica = |&node: &u64| wire::Replica {
        replica: node,
        node,
        role: Role::Voter.into(),
    };
    let group = |(nodes, partition): (&&[u64], u32)| wire::Group {
        partition: Some(partition),
        replicas: nodes.iter().map(replica).collect(),
        ..wire::Group::default()
    };
    let survey = wire::Survey {
        nodes: (0..nodes).map(node).collect(),
        groups: groups.iter().zip(0..).map(group).collect(),
        replication: 3,
        current: true,
        ..wire::Survey::default()
    };
    Membership::new(survey, "q")
}

fn three() -> Membership {
    cluster(3, &[&[0, 1, 2]])
}

/// Ready pods, with the times of their deletion.
fn pods(deleted_at: [Option<i64>; 3]) -> Vec<NodePod> {
    let pod = |(deleted_at, ordinal)| NodePod {
        ordinal,
        is_ready: true,
        deleted_at,
        ..NodePod::default()
    };
    deleted_at.into_iter().zip(0..).map(pod).collect()
}

fn lag(cluster: &mut Membership, node: usize) {
    cluster.survey.nodes[node].lags.push(wire::Lag {
        partition: Some(0),
        entries: 9,
    });
}

#[track_caller]
fn assert_needed(verdict: Verdict, cause: &str) {
    let names_it = matches!(&verdict, Verdict::Needed(reason) if reason.ends_with(cause));
    assert!(names_it, "{verdict:?}");
}

#[test]
fn a_node_is_needed_while_another_is_down_behind_damaged_or_joining() {
    let mut cluster = three();
    assert_eq!(by_replicas(&cluster, &[], 2), Verdict::Spare);
    lag(&mut cluster, 0);
    assert_needed(by_replicas(&cluster, &[], 2), "q-0 has not caught up");
    cluster.survey.groups[0].replicas[0].set_role(Role::Damaged);
    assert_needed(by_replicas(&cluster, &[], 2), "q-0 has damaged replicas");
    cluster.survey.nodes[0].answers = false;
    assert_needed(by_replicas(&cluster, &[], 2), "q-0 is unreachable");
    assert_eq!(by_replicas(&cluster, &[], 0), Verdict::Spare);
    cluster.survey.groups[0].replicas[0].set_role(Role::Joining);
    assert_needed(by_replicas(&cluster, &[], 2), "still being copied");
}

#[test]
fn of_five_nodes_only_those_that_share_a_group_with_the_missing_one_are_needed() {
    let mut cluster = cluster(5, &[&[0, 1, 2], &[2, 3, 4]]);
    cluster.survey.nodes[0].answers = false;
    assert_eq!(by_replicas(&cluster, &[], 4), Verdict::Spare);
    assert_needed(
        by_replicas(&cluster, &[], 2),
        "1 of 2 Raft groups: q-0 is unreachable",
    );
}

#[test]
fn exactly_one_of_the_pods_that_terminate_together_may_stop() {
    for times in 0..27 {
        let pods = pods([times % 3, times / 3 % 3, times / 9].map(Some));
        let verdicts = [0, 1, 2].map(|ordinal| {
            [
                by_replicas(&three(), &pods, ordinal),
                by_readiness("q", 3, &pods, ordinal),
            ]
        });
        let verdicts = verdicts.as_flattened();
        assert!(!verdicts.contains(&Verdict::Useless), "{pods:?}");
        let spare = verdicts
            .chunks(2)
            .filter(|pair| pair.contains(&Verdict::Spare));
        assert_eq!(spare.count(), 1, "{pods:?}");
    }
}

#[test]
fn nothing_waits_for_ever_where_a_restart_costs_nothing_more() {
    assert_eq!(by_replicas(&cluster(1, &[&[0]]), &[], 0), Verdict::Spare);
    assert_eq!(by_readiness("q", 1, &[], 0), Verdict::Spare);
    assert_eq!(by_readiness("q", 3, &[], 0), Verdict::Useless);
    let mut cluster = three();
    lag(&mut cluster, 0);
    let behind_a_waiting_pod = pods([Some(2), None, Some(1)]);
    assert_eq!(
        by_replicas(&cluster, &behind_a_waiting_pod, 0),
        Verdict::Useless
    );
    cluster.survey.nodes[0].answers = false;
    cluster.survey.nodes[1].answers = false;
    assert_eq!(by_replicas(&cluster, &[], 2), Verdict::Useless);
}

#[test]
fn a_useless_node_stops_only_if_that_lasts() {
    let (mut patience, start) = (Patience::default(), Instant::now());
    assert!(!patience.allows(&Verdict::Useless, Duration::ZERO, start));
    assert!(!patience.allows(&Verdict::Needed(String::new()), Duration::ZERO, start));
    assert!(!patience.allows(&Verdict::Useless, Duration::ZERO, start + USELESS_FOR));
    assert!(patience.allows(&Verdict::Useless, Duration::ZERO, start + 2 * USELESS_FOR));
}

#[test]
fn an_upgrade_is_held_only_for_old_nodes_above_a_missing_one() {
    let mut cluster = three();
    cluster.survey.nodes[2].answers = false;
    assert_eq!(of_old_nodes(&cluster), Verdict::Spare);
    cluster.survey.nodes[2].answers = true;
    cluster.survey.nodes[0].answers = false;
    assert_needed(of_old_nodes(&cluster), "q-0 is unreachable");
    cluster.survey.nodes[1].release = "0.16.0".to_owned();
    cluster.survey.nodes[2].release = "1.0.0 (0123abc)".to_owned();
    assert_eq!(of_old_nodes(&cluster), Verdict::Spare);
}

#[test]
fn a_node_that_is_behind_in_one_group_stops_before_the_pods_that_wait_for_it() {
    let mut cluster = cluster(3, &[&[0, 1, 2], &[0, 1, 2]]);
    lag(&mut cluster, 0);
    for second in [None, Some(2)] {
        let pods = pods([Some(3), second, Some(1)]);
        assert_needed(by_replicas(&cluster, &pods, 2), "q-0 has not caught up");
        assert_eq!(by_replicas(&cluster, &pods, 0), Verdict::Useless);
    }
    cluster.survey.nodes[1].answers = false;
    let pods = pods([Some(3), None, Some(1)]);
    assert!(by_replicas(&cluster, &pods, 0).is_needed());
}

#[test]
fn without_credentials_an_upgrade_is_held_while_exactly_one_port_is_closed() {
    let verdict =
        |open: [bool; 3]| by_connections(&[("a", open[0]), ("b", open[1]), ("c", open[2])]);
    assert_eq!(verdict([true; 3]), Verdict::Spare);
    assert_needed(verdict([false, true, true]), "a accepts no connections");
    assert_eq!(verdict([true, false, false]), Verdict::Useless);
    assert_eq!(by_connections(&[("a", false)]), Verdict::Useless);
}

fn rejected(status: u16) -> ApiError {
    ApiError::Rejected {
        status,
        message: String::new(),
    }
}

#[test]
fn pods_that_cannot_read_the_order_stop_one_at_a_time() {
    let together = || Some(pods([Some(1); 3]));
    let up = three().pods_up();
    let delays = |pods: Option<Vec<NodePod>>| {
        [2, 1, 0].map(|ordinal| Patience::default().spare_for(&up, pods.as_deref(), ordinal))
    };
    let staggered = [STAGGER, 2 * STAGGER, 3 * STAGGER];
    assert_eq!(delays(pods_after(&rejected(429), None)), staggered);
    assert_eq!(delays(pods_after(&rejected(401), together())), staggered);
    assert_eq!(
        delays(pods_after(&rejected(403), None)),
        [Duration::ZERO; 3]
    );
    let during_outage = pods_after(&rejected(503), together()).unwrap();
    assert_needed(by_replicas(&three(), &during_outage, 1), "q-2 stops first");
}

#[test]
fn the_delay_of_a_spare_node_restarts_when_another_stops() {
    let (mut patience, start) = (Patience::default(), Instant::now());
    assert!(!patience.allows(&Verdict::Spare, STAGGER, start));
    assert!(!patience.allows(&Verdict::Needed(String::new()), STAGGER, start));
    assert!(!patience.allows(&Verdict::Spare, STAGGER, start + STAGGER));
    assert!(patience.allows(&Verdict::Spare, STAGGER, start + 2 * STAGGER));
}

#[test]
fn a_node_that_has_waited_allows_for_a_later_pod_that_stops_out_of_turn() {
    let (mut patience, up) = (Patience::default(), three().pods_up());
    let pods = pods([Some(2), None, Some(1)]);
    assert_eq!(patience.spare_for(&up, Some(&pods), 2), Duration::ZERO);
    patience.allows(
        &Verdict::Needed(String::new()),
        Duration::ZERO,
        Instant::now(),
    );
    assert_eq!(patience.spare_for(&up, Some(&pods), 2), STAGGER);
    assert_eq!(patience.spare_for(&up, Some(&pods), 0), Duration::ZERO);
}

/// Admin ports whose addresses are indexes of `surveys`.
struct Ports {
    addresses: Vec<String>,
    surveys: Vec<wire::Survey>,
}

fn admin(surveys: Vec<wire::Survey>) -> Admin<Ports> {
    let addresses = (0..surveys.len()).map(|index| index.to_string()).collect();
    Admin::new(Ports { addresses, surveys }, "q")
}

impl AdminClient for Ports {
    type Connection = MemoryStore;

    fn addresses(&self) -> &[String] {
        &self.addresses
    }

    async fn survey(&self, address: &str) -> anyhow::Result<(wire::Survey, MemoryStore)> {
        let survey = self.surveys[address.parse::<usize>()?].clone();
        Ok((survey, MemoryStore::default()))
    }

    async fn set_node_state(_: &mut MemoryStore, _: u64, _: wire::NodeState) -> anyhow::Result<()> {
        anyhow::bail!("a check changes nothing")
    }

    async fn set_blocked(_: &mut MemoryStore, _: String) -> anyhow::Result<()> {
        anyhow::bail!("a check changes nothing")
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_isolated_first_node_does_not_let_an_upgrade_pass() {
    let (mut isolated, mut majority) = (three().survey, three().survey);
    isolated.current = false;
    isolated.nodes[1].answers = false;
    isolated.nodes[2].answers = false;
    majority.nodes[0].answers = false;
    let result = check_upgrade(&admin(vec![isolated.clone(), majority]), |_| {}).await;
    let error = result.unwrap_err().to_string();
    assert!(error.contains("q-0 is unreachable"), "{error}");

    let (start, mut progress) = (Instant::now(), String::new());
    let result = check_upgrade(&admin(vec![isolated]), |line| progress.push_str(line)).await;
    result.unwrap();
    assert!(start.elapsed() >= RETRY_LIMIT);
    assert!(progress.contains("no quorum"), "{progress}");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_repair_of_nodes_that_wait_for_a_quorum_is_not_delayed() {
    let mut survivor = three().survey;
    survivor.current = false;
    survivor.nodes[0].release = "0.16.0 (0000000)".to_owned();
    survivor.nodes[1].answers = false;
    survivor.nodes[2].answers = false;
    let start = Instant::now();
    check_upgrade(&admin(vec![survivor]), |_| {}).await.unwrap();
    assert_eq!(start.elapsed(), Duration::ZERO);
}
