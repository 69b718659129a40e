//! Faults of a cluster that answers.

use super::{assert_problem, problems};
use crate::fake;
use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::{NodeState, Role};

/// Three nodes without problems, and a partition with replicas on all of them.
fn healthy() -> wire::Survey {
    let node = |node| wire::Node {
        node,
        address: format!("node-{node}:1"),
        storage: true,
        state: NodeState::Active.into(),
        answers: true,
        replicas: 1,
        release: "1.0.0".to_owned(),
        ..wire::Node::default()
    };
    let replica = |node| wire::Replica {
        replica: node,
        node,
        role: Role::Voter.into(),
    };
    wire::Survey {
        answered_by: 1,
        cluster_id: vec![7; 16].into(),
        replication: 3,
        current: true,
        nodes: (1..=3).map(node).collect(),
        groups: vec![wire::Group {
            partition: Some(0),
            leader: Some(1),
            term: 1,
            replicas: (1..=3).map(replica).collect(),
        }],
        ..wire::Survey::default()
    }
}

/// The problems of the cluster after a change.
fn problems_after(change: impl FnOnce(&mut wire::Survey)) -> Vec<String> {
    let mut survey = healthy();
    change(&mut survey);
    problems(&["--admin", &fake::cluster(survey, None)], &[])
}

#[test]
fn nothing_is_wrong_with_a_healthy_cluster() {
    assert_eq!(problems_after(|_| {}), [""; 0]);
}

#[test]
fn a_clock_that_is_off() {
    let date = Some("Sat, 01 Jan 2000 00:00:00 GMT");
    let found = problems(&["--admin", &fake::cluster(healthy(), date)], &[]);
    assert_problem(
        &found,
        "clock: this machine's clock is ",
        "seconds ahead of the server's",
    );
}

#[test]
fn different_versions() {
    let found = problems_after(|survey| survey.nodes[1].release = "1.1.0".to_owned());
    assert_problem(
        &found,
        "versions: nodes run different versions (1.0.0, 1.1.0)",
        "complete the upgrade",
    );
}

#[test]
fn a_lost_quorum_while_all_nodes_run() {
    let found = problems_after(|survey| survey.current = false);
    assert_problem(
        &found,
        "cluster: the metadata leader did not respond",
        "all nodes are running",
    );
}

#[test]
fn a_partition_without_a_leader() {
    let found = problems_after(|survey| survey.groups[0].leader = None);
    assert_problem(
        &found,
        "cluster: partition 0 has no leader",
        "3 of its 3 replicas are reachable",
    );
}

#[test]
fn a_full_disk() {
    let found = problems_after(|survey| {
        survey.nodes[2].space = Some(wire::DiskSpace {
            free_bytes: 1 << 20,
            refuses_sends: true,
        });
    });
    assert_problem(
        &found,
        "cluster: the disk of node 0000000000000003",
        "expand the disk",
    );
}

#[test]
fn a_replica_that_is_behind() {
    let found = problems_after(|survey| {
        survey.nodes[1].lags.push(wire::Lag {
            partition: Some(0),
            entries: 12,
        });
    });
    assert_problem(
        &found,
        "cluster: partition 0 on node 0000000000000002 is 12 entries behind",
        "log",
    );
}

#[test]
fn a_damaged_replica() {
    let found = problems_after(|survey| survey.groups[0].replicas[2].set_role(Role::Damaged));
    let damaged = found.iter().filter(|it| it.starts_with("replicas: "));
    let damaged: Vec<String> = damaged.cloned().collect();
    assert_problem(
        &damaged,
        "replicas: the replica of partition 0 on node 0000000000000003 is corrupted",
        "start all nodes",
    );
}

#[test]
fn a_condition_of_a_router() {
    let found = problems_after(|survey| {
        survey.conditions.push(wire::Condition {
            node: 9,
            kind: "catalogue_stale".to_owned(),
            detail: "at revision 7".to_owned(),
        });
    });
    assert_problem(
        &found,
        "cluster: router 0000000000000009 reports catalogue_stale (at revision 7)",
        "check its connection",
    );
}

#[test]
fn missing_zones_are_a_warning() {
    let doctor = |domain: &str, zones: [&str; 3]| {
        let mut survey = healthy();
        for (node, zone) in survey.nodes.iter_mut().zip(zones) {
            node.address = format!("q-{}{domain}:1", node.node);
            node.zone = zone.to_owned();
        }
        let output = crate::run(&["doctor", "--admin", &fake::cluster(survey, None)], &[]);
        assert_eq!(output.code, 0);
        output.shown
    };
    let pods = ".q-nodes.default.svc.cluster.local";
    assert!(doctor(pods, [""; 3]).contains("warning: no node has a zone"));
    assert!(doctor("", ["a", "", "b"]).contains("set cluster.zone on q-2:1"));
    assert!(doctor("", ["a", "a", "b"]).contains("one zone holds the quorum"));
    assert!(!doctor("", ["a"; 3]).contains("zone"));
    assert!(!doctor(pods, ["a", "b", "c"]).contains("zone"));
    assert!(!doctor("", [""; 3]).contains("zone"));
}
