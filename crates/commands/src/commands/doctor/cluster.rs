//! The cluster as a node sees it: versions, quorum, leaders, disks and replicas.

use super::report::Report;
use crate::output::names;
use hikyaku_admin::status::{is_member, problems};
use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::Role;
use std::collections::BTreeSet;

/// Adds the problems of a cluster, or that it has none.
pub fn check(survey: &wire::Survey, report: &mut Report) {
    let members = survey.nodes.iter().filter(|node| is_member(node));
    let answer = members.filter(|node| node.answers);
    let releases: BTreeSet<&str> = answer.clone().map(|node| &*node.release).collect();
    let releases: Vec<&str> = releases
        .into_iter()
        .map(|it| {
            if it.is_empty() {
                "an older version"
            } else {
                it
            }
        })
        .collect();
    match &*releases {
        [] => {}
        [one] => report.good("versions", format!("all nodes run {one}")),
        several => report.fault(
            "versions",
            format!(
                "nodes run different versions ({}): complete the upgrade; `hikyaku version` lists the version of \
                 each node",
                several.join(", ")
            ),
        ),
    }
    let before = report.faults();
    for problem in problems(survey) {
        report.fault("cluster", problem);
    }
    // These replicas are not replaced, and their condition has been reported above.
    let diverged = survey
        .conditions
        .iter()
        .filter(|it| it.kind == "diverged_replica");
    let diverged: BTreeSet<u64> = diverged.map(|it| it.node).collect();
    for group in &survey.groups {
        let damaged = group
            .replicas
            .iter()
            .filter(|it| it.role() == Role::Damaged && !diverged.contains(&it.node));
        for replica in damaged {
            let (group, node) = (names::group(group), names::id(replica.node));
            report.fault(
                "replicas",
                format!(
                    "the replica of {group} on node {node} is corrupted: it is replaced automatically if a majority \
                     of replicas is healthy; otherwise, start all nodes"
                ),
            );
        }
    }
    if report.faults() == before {
        let (nodes, groups) = (answer.count(), survey.groups.len());
        report.good(
            "cluster",
            format!(
                "{nodes} nodes are reachable, and all {groups} groups have a leader and are fully replicated"
            ),
        );
    }
}
