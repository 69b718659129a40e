//! Finds the problems of a cluster, and describes them with what to do about each.

use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::{NodeState, Role};

use super::{conditions, names};

/// The problems of a cluster. Moves of replicas under way are none. A lost quorum is one problem, which
/// stands for its symptoms.
pub fn problems(survey: &wire::Survey) -> Vec<String> {
    let lost = groups_without_quorum(survey);
    let damaged = groups_with_damaged_majority(survey);
    let is_lost = |partition| {
        lost.iter()
            .chain(&damaged)
            .any(|group| group.partition == partition)
    };
    let mut problems = Vec::new();
    if !lost.is_empty() {
        problems.push(quorum_loss(survey, &lost));
    }
    if !damaged.is_empty() {
        problems.push(damaged_majority(survey, &damaged));
    }
    if !survey.current && !is_lost(None) {
        let advice = match down(survey).next() {
            Some(_) => "start the nodes that are down until a majority is reachable",
            None => "all nodes are running, so if this lasts, check their logs",
        };
        let node = names::id(survey.answered_by);
        problems.push(format!(
            "the metadata leader did not respond, so this status is the last known state on node {node}: {advice}"
        ));
    }
    let members = survey.nodes.iter().filter(|node| is_member(node));
    if lost.is_empty() {
        problems.extend(members.clone().filter_map(|node| silence(survey, node)));
    }
    problems.extend(causes(survey).map(|it| conditions::describe(survey, it)));
    problems.extend(members.clone().filter_map(fullness));
    problems.extend(members.filter_map(|node| blocked_departure(survey, node)));
    for node in &survey.nodes {
        let behind = node.lags.iter().filter(|it| !is_lost(it.partition));
        // The advice for a lag is a restart, which would need the same disk.
        if !conditions::has_stalled_disk(survey, node.node) {
            problems.extend(behind.map(|lag| lags(node, lag)));
        }
    }
    let wanted = wanted_replicas(survey);
    for group in survey.groups.iter().filter(|it| !is_lost(it.partition)) {
        let name = names::group(group);
        if group.leader.is_none() {
            let voters = group.replicas.iter().filter(|it| votes(it));
            let answer = voters.clone().filter(|it| answers(survey, it.node)).count();
            let all = voters.count();
            problems.push(format!(
                "{name} has no leader: {answer} of its {all} replicas are reachable"
            ));
        }
        let voters = group.replicas.iter().filter(|it| votes(it)).count();
        if voters < wanted {
            problems.push(format!("{name} has {voters} of {wanted} replicas"));
        }
    }
    for backup in &survey.unfinished_restores {
        problems.push(format!(
            "the restore of backup {backup} is unfinished, so its queues are closed and backups are incomplete: unless it \
             is still running, repeat its command with `--backup {backup}`, or run `hikyaku backup abandon`"
        ));
    }
    problems
}

/// How many more nodes may fail, whichever they are, while every group still accepts messages. A replica counts as failed
/// if it lags or is corrupted, or if its node is unreachable, has a full disk or reports a condition that impairs it.
pub fn may_fail(survey: &wire::Survey) -> usize {
    if survey.groups.iter().any(|it| it.leader.is_none()) {
        return 0;
    }
    let impaired = causes(survey).filter(|it| conditions::reduces_fault_tolerance(it));
    let impaired: Vec<u64> = impaired.map(|it| it.node).collect();
    let spare = |group: &wire::Group| {
        let voters = group.replicas.iter().filter(|it| votes(it));
        let able =
            voters.filter(|it| stores(survey, group, it.node) && !impaired.contains(&it.node));
        able.count().saturating_sub(quorum(group))
    };
    survey.groups.iter().map(spare).min().unwrap_or(0)
}

/// Whether the node is a member of the cluster.
pub fn is_member(node: &wire::Node) -> bool {
    node.state() != NodeState::Decommissioned
}

/// How many groups have a replica that joins, leaves or is to be replaced.
pub fn moving(survey: &wire::Survey) -> usize {
    let moves = |group: &&wire::Group| group.replicas.iter().any(|it| it.role() != Role::Voter);
    survey.groups.iter().filter(moves).count()
}

/// The groups that have no majority because nodes are down; none while each of them still has a leader, which shows that
/// only the reporting node cannot reach the others.
pub(crate) fn groups_without_quorum(survey: &wire::Survey) -> Vec<&wire::Group> {
    let lacks_quorum = |group: &&wire::Group| {
        let voters = group.replicas.iter().filter(|it| votes(it));
        let up = voters.clone().filter(|it| answers(survey, it.node)).count();
        up < quorum(group) && up < voters.count()
    };
    let groups: Vec<_> = survey.groups.iter().filter(lacks_quorum).collect();
    if groups.iter().all(|it| it.leader.is_some()) {
        return Vec::new();
    }
    groups
}

/// The groups that have no leader, and would have no majority of intact replicas even if all nodes were running.
fn groups_with_damaged_majority(survey: &wire::Survey) -> Vec<&wire::Group> {
    let is_damaged = |group: &&wire::Group| {
        let voters = group.replicas.iter().filter(|replica| votes(replica));
        group.leader.is_none() && voters.count() < quorum(group)
    };
    survey.groups.iter().filter(is_damaged).collect()
}

fn damaged_majority(survey: &wire::Survey, damaged: &[&wire::Group]) -> String {
    format!(
        "too few intact replicas are left of {}: if this lasts while all nodes run, `hikyaku cluster recover` resumes from \
         the most complete replicas, without the writes that all of them have lost",
        group_names(survey, damaged)
    )
}

fn group_names(survey: &wire::Survey, lost: &[&wire::Group]) -> String {
    let partitions = lost.iter().filter(|it| it.partition.is_some()).count();
    let all = survey.groups.iter().filter_map(|it| it.partition).count();
    match lost {
        [only] => names::group(only),
        _ if partitions < lost.len() => {
            format!("the metadata and {partitions} of {all} partitions")
        }
        _ => format!("{partitions} of {all} partitions"),
    }
}

fn quorum_loss(survey: &wire::Survey, lost: &[&wire::Group]) -> String {
    let groups = group_names(survey, lost);
    let (nodes, flags): (Vec<_>, Vec<_>) = down(survey)
        .map(|node| {
            let id = names::id(node.node);
            (format!("{id} at {}", node.address), format!("--lost {id}"))
        })
        .unzip();
    format!(
        "quorum is lost for {groups} (unreachable nodes: {}): start or reconnect these nodes; if their volumes are \
         permanently lost, begin with `hikyaku cluster recover {} --dry-run`, and keep any routers running, since \
         only they may know the latest revocations",
        nodes.join(", "),
        flags.join(" ")
    )
}

fn down(survey: &wire::Survey) -> impl Iterator<Item = &wire::Node> {
    survey
        .nodes
        .iter()
        .filter(|it| is_member(it) && !it.answers)
}

/// The conditions that no other problem explains.
fn causes(survey: &wire::Survey) -> impl Iterator<Item = &wire::Condition> {
    let node_down = down(survey).next().is_some();
    let quorum_lost = !groups_without_quorum(survey).is_empty()
        || !groups_with_damaged_majority(survey).is_empty();
    let all = survey.conditions.iter();
    all.filter(move |it| !conditions::is_symptom(it, node_down, quorum_lost))
}

/// The size of a majority. A corrupted or stale replica cannot vote, but stays a member until it is removed.
fn quorum(group: &wire::Group) -> usize {
    let is_counted = |it: &&wire::Replica| votes(it) || it.role() == Role::Damaged;
    group.replicas.iter().filter(is_counted).count() / 2 + 1
}

fn silence(survey: &wire::Survey, node: &wire::Node) -> Option<String> {
    if node.answers {
        return None;
    }
    let (id, address) = (names::id(node.node), &node.address);
    let others = survey.nodes.iter().filter(|other| other.node != node.node);
    let mut others = others.filter(|other| keeps_replicas(other));
    let has_room = others.clone().count() >= wanted_replicas(survey);
    let is_zone_silent = !node.zone.is_empty()
        && !others
            .clone()
            .any(|other| other.answers && other.zone == node.zone);
    let advice = if others.any(|other| other.answers && other.address == *address) {
        "a new node has its address; to complete the replacement now,"
    } else if node.replicas == 0 {
        "it holds no replicas; if it is permanently lost,"
    } else if has_room && is_zone_silent && keeps_replicas(node) {
        "start it; its whole zone is unreachable, so its replicas are not rebuilt where that would give another zone a \
         quorum; if it is permanently lost, first start a replacement in its zone or a new one, then"
    } else if has_room {
        "start it (if it lost its volume, it rejoins as a new node); if it is permanently lost,"
    } else {
        "start it; if it is permanently lost, first start a replacement with an empty volume, then"
    };
    Some(format!(
        "node {id} at {address} is unreachable: {advice} run `hikyaku node decommission {id}`"
    ))
}

fn fullness(node: &wire::Node) -> Option<String> {
    let space = node.space.filter(|it| node.answers && it.refuses_sends)?;
    let name = names::id_and_address(node);
    let free = names::size(space.free_bytes);
    Some(format!(
        "the disk of node {name} has only {free} free and accepts no new messages: receive and delete messages, \
         or expand the disk"
    ))
}

/// A drain or decommission that lacks nodes: it was accepted during a repair, or before a cordon or a higher replication factor.
fn blocked_departure(survey: &wire::Survey, node: &wire::Node) -> Option<String> {
    let is_on =
        |group: &wire::Group, node: u64| group.replicas.iter().any(|replica| replica.node == node);
    let places = |group: &wire::Group| {
        let others = survey.nodes.iter().filter(|other| keeps_replicas(other));
        others
            .filter(|other| other.state() == NodeState::Active || is_on(group, other.node))
            .count()
    };
    if !node.answers || keeps_replicas(node) {
        return None;
    }
    let groups = survey.groups.iter().filter(|group| is_on(group, node.node));
    let (others, replication) = (groups.map(places).min()?, survey.replication as usize);
    (others < replication).then(|| {
        let id = names::id(node.node);
        format!(
            "node {id} cannot move its replicas away, since the other nodes can hold only {others} of {replication}: add or uncordon \
             another node, lower the replication factor, or run `hikyaku node uncordon {id}`"
        )
    })
}

fn lags(node: &wire::Node, lag: &wire::Lag) -> String {
    let (id, entries) = (names::id(node.node), lag.entries);
    let group = names::group_of(lag.partition);
    format!(
        "{group} on node {id} is {entries} entries behind: if the lag does not decrease, check the node's log and \
         restart it"
    )
}

fn answers(survey: &wire::Survey, node: u64) -> bool {
    survey.nodes.iter().any(|it| it.node == node && it.answers)
}

/// Whether a node's replica can acknowledge a new message now.
fn stores(survey: &wire::Survey, group: &wire::Group, node: u64) -> bool {
    let lags = |node: &wire::Node| node.lags.iter().any(|it| it.partition == group.partition);
    let is_full = |node: &wire::Node| node.space.is_some_and(|it| it.refuses_sends);
    let mut nodes = survey.nodes.iter();
    nodes.any(|it| it.node == node && it.answers && !is_full(it) && !lags(it))
}

/// The configured number of replicas, limited by the number of nodes that take replicas.
fn wanted_replicas(survey: &wire::Survey) -> usize {
    let nodes = survey.nodes.iter().filter(|node| keeps_replicas(node));
    nodes.count().min(survey.replication as usize)
}

fn keeps_replicas(node: &wire::Node) -> bool {
    node.storage && matches!(node.state(), NodeState::Active | NodeState::Cordoned)
}

fn votes(replica: &wire::Replica) -> bool {
    matches!(replica.role(), Role::Voter | Role::Leaving)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(node: u64, state: NodeState) -> wire::Node {
        wire::Node {
            node,
            address: format!("node-{node}:1"),
            storage: true,
            state: state.into(),
            answers: true,
            replicas: 2,
            ..wire::Node::default()
        }
    }

    fn group(partition: u32, nodes: &[u64]) -> wire::Group {
        let replica = |node: &u64| wire::Replica {
            replica: *node,
            node: *node,
            role: Role::Voter.into(),
        };
        wire::Group {
            partition: Some(partition),
            leader: nodes.first().copied(),
            term: 1,
            replicas: nodes.iter().map(replica).collect(),
        }
    }

    /// A cluster of three nodes without problems.
    fn healthy() -> wire::Survey {
        wire::Survey {
            answered_by: 1,
            cluster_id: vec![7; 16].into(),
            replication: 3,
            current: true,
            nodes: (1..=3).map(|it| node(it, NodeState::Active)).collect(),
            groups: vec![group(0, &[1, 2, 3]), group(1, &[2, 3, 1])],
            ..wire::Survey::default()
        }
    }

    #[test]
    fn a_complete_cluster_and_a_single_node_have_no_problems() {
        assert_eq!(problems(&healthy()), Vec::<String>::new());
        let mut alone = healthy();
        alone.nodes.truncate(1);
        alone.groups = vec![group(0, &[1])];
        assert_eq!(problems(&alone), Vec::<String>::new());
    }

    #[test]
    fn a_leaving_node_is_a_problem_while_too_few_others_can_take_its_replicas() {
        for state in [NodeState::Draining, NodeState::Decommissioning] {
            let mut survey = healthy();
            survey.nodes[2].set_state(state);
            survey.nodes.push(node(4, NodeState::Cordoned));
            let found = problems(&survey).concat();
            assert!(found.contains("can hold only 2 of 3"), "{found}");

            survey.nodes[3].set_state(NodeState::Active);
            assert_eq!(problems(&survey), Vec::<String>::new());
        }
    }

    #[test]
    fn a_decommissioned_node_is_no_problem() {
        let mut survey = healthy();
        let mut gone = node(4, NodeState::Decommissioned);
        gone.answers = false;
        survey.nodes.push(gone);
        assert_eq!(problems(&survey), Vec::<String>::new());
    }

    #[test]
    fn advises_a_replacement_first_while_replicas_have_nowhere_to_go() {
        let advice = |survey: &wire::Survey| problems(survey).concat();
        let mut survey = healthy();
        survey.nodes[2].answers = false;
        assert!(advice(&survey).contains("first start a replacement"));
        survey.nodes.push(node(4, NodeState::Active));
        assert!(advice(&survey).contains("permanently lost, run `hikyaku node decommission"));
        survey.nodes[3].address = "node-3:1".to_owned();
        assert!(advice(&survey).contains("a new node has its address"));
    }

    #[test]
    fn says_why_the_replicas_of_a_silent_zone_are_not_rebuilt() {
        let mut survey = healthy();
        survey.nodes.push(node(4, NodeState::Active));
        for (node, zone) in survey.nodes.iter_mut().zip(["a", "b", "c", "a"]) {
            node.zone = zone.to_owned();
        }
        survey.nodes[2].answers = false;
        assert!(problems(&survey).concat().contains("not rebuilt"));
        survey.nodes[3].zone = "c".to_owned();
        assert!(!problems(&survey).concat().contains("not rebuilt"));
    }

    #[test]
    fn a_full_disk_is_a_problem_and_counts_as_a_failed_node() {
        let mut survey = healthy();
        assert_eq!(may_fail(&survey), 1);
        survey.nodes[1].space = Some(wire::DiskSpace {
            free_bytes: 300 << 20,
            refuses_sends: true,
        });
        assert_eq!(may_fail(&survey), 0);
        let described = problems(&survey);
        assert_eq!(described.len(), 1, "{described:?}");
        let expected = "the disk of node 0000000000000002 at node-2:1 has only 300.0 MiB free";
        assert!(described[0].starts_with(expected), "{described:?}");
        survey.nodes[2].answers = false;
        assert_eq!(may_fail(&survey), 0);
    }

    #[test]
    fn the_group_with_the_fewest_spare_replicas_limits_how_many_nodes_may_fail() {
        let mut survey = healthy();
        survey
            .nodes
            .extend((4..=5).map(|it| node(it, NodeState::Active)));
        survey.groups = vec![group(0, &[1, 2, 3, 4, 5])];
        assert_eq!(may_fail(&survey), 2);
        survey.groups.push(group(1, &[1, 2, 3]));
        assert_eq!(may_fail(&survey), 1);
        survey.groups.push(group(2, &[5]));
        assert_eq!(may_fail(&survey), 0);
    }

    fn condition(node: u64, kind: &str) -> wire::Condition {
        wire::Condition {
            node,
            kind: kind.to_owned(),
            detail: "detail".to_owned(),
        }
    }

    #[test]
    fn a_condition_is_a_problem_and_may_reduce_fault_tolerance() {
        for (node, kind, reporter, tolerated) in [
            (2, "stale_volume", "node", 0),
            (2, "diverged_replica", "node", 0),
            (2, "inbound_unreachable", "node", 0),
            (2, "peer_unreachable", "node", 0),
            (2, "memory_exhausted", "node", 0),
            (2, "disk_stalled", "node", 0),
            (2, "of_a_later_release", "node", 0),
            (2, "join_stalled", "node", 1),
            (9, "peer_unreachable", "router", 1),
        ] {
            let mut survey = healthy();
            survey.conditions.push(condition(node, kind));
            let [problem] = problems(&survey).try_into().unwrap();
            assert!(
                problem.starts_with(&format!("{reporter} {node:016x}")),
                "{problem}"
            );
            assert!(problem.contains(&format!("{kind} (detail): ")), "{problem}");
            assert_eq!(may_fail(&survey), tolerated, "{kind}");
        }
    }

    #[test]
    fn only_the_stale_replicas_of_a_volume_count_towards_a_recovery() {
        let mut survey = healthy();
        survey.groups[0].leader = None;
        survey.conditions = vec![condition(1, "stale_volume"), condition(2, "stale_volume")];
        for (replica, advises_recovery) in [(0, false), (1, true)] {
            survey.groups[0].replicas[replica].set_role(Role::Damaged);
            let text = problems(&survey).join("; ");
            assert_eq!(
                text.contains("too few intact replicas"),
                advises_recovery,
                "{text}"
            );
        }
    }

    #[test]
    fn a_lag_behind_a_stalled_disk_is_no_separate_problem() {
        let mut survey = healthy();
        survey.nodes[1].lags.push(wire::Lag {
            partition: Some(0),
            entries: 12,
        });
        survey.conditions.push(condition(2, "disk_stalled"));
        let [problem] = problems(&survey).try_into().unwrap();
        assert!(problem.contains("disk_stalled"), "{problem}");
    }

    #[test]
    fn lagging_and_corrupted_replicas_and_leaderless_groups_tolerate_no_failure() {
        let mut survey = healthy();
        survey
            .nodes
            .extend((4..=5).map(|it| node(it, NodeState::Active)));
        survey.groups = vec![group(0, &[1, 2, 3, 4, 5])];
        survey.nodes[4].lags.push(wire::Lag {
            partition: Some(0),
            entries: 12,
        });
        assert_eq!(may_fail(&survey), 1);
        survey.groups[0].replicas[3].set_role(Role::Damaged);
        survey.groups[0].replicas[4].set_role(Role::Damaged);
        assert_eq!(may_fail(&survey), 0);
        let mut survey = healthy();
        survey.groups[0].leader = None;
        assert_eq!(may_fail(&survey), 0);
    }

    #[test]
    fn a_lost_quorum_is_one_problem_that_names_recovery() {
        let mut survey = healthy();
        survey.current = false;
        survey.groups = (0..33).map(|it| group(it, &[1, 2, 3])).collect();
        survey.groups[0].partition = None;
        // The survivor has not yet noticed that it lost the last group.
        for group in &mut survey.groups[..32] {
            group.leader = None;
        }
        survey.nodes[1].answers = false;
        survey.nodes[2].answers = false;
        survey.conditions = vec![
            condition(1, "peer_unreachable"),
            condition(9, "catalogue_stale"),
        ];
        let [problem] = problems(&survey).try_into().unwrap();
        for part in [
            "quorum is lost for the metadata and 32 of 32 partitions",
            "`hikyaku cluster recover --lost 0000000000000002 --lost 0000000000000003 --dry-run`",
            "keep any routers running",
        ] {
            assert!(problem.contains(part), "{problem}");
        }
    }

    #[test]
    fn each_problem_is_described_with_what_to_do() {
        let mut survey = healthy();
        survey.current = false;
        survey.nodes[2].answers = false;
        survey.nodes[1].lags.push(wire::Lag {
            partition: None,
            entries: 12,
        });
        survey.groups[0].leader = None;
        survey.groups[1].replicas.pop();
        let expected = [
            "the metadata leader did not respond, so this status is the last known state on node 0000000000000001",
            "node 0000000000000003 at node-3:1 is unreachable: start it",
            "metadata on node 0000000000000002 is 12 entries behind",
            "partition 0 has no leader: 2 of its 3 replicas are reachable",
            "partition 1 has 2 of 3 replicas",
        ];
        let described = problems(&survey);
        assert_eq!(described.len(), expected.len(), "{described:?}");
        for (described, expected) in described.iter().zip(expected) {
            assert!(
                described.starts_with(expected),
                "{described:?} is not {expected:?}"
            );
        }
    }
}
