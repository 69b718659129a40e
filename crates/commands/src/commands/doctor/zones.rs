//! Whether replicas can be spread over zones. A cluster works without zones, so findings are only warnings.

use super::report::Report;
use hikyaku_admin::status::is_member;
use hikyaku_proto::admin as wire;
use std::collections::{BTreeMap, BTreeSet};

/// Warns if only some nodes have a zone, if none has on Kubernetes, or if one of several zones holds a quorum.
pub fn check(survey: &wire::Survey, report: &mut Report) {
    let nodes = survey.nodes.iter().filter(|it| is_member(it) && it.storage);
    let (without, with): (Vec<_>, Vec<_>) = nodes.partition(|it| it.zone.is_empty());
    let without: Vec<&str> = without.iter().map(|it| &*it.address).collect();
    if !with.is_empty() && !without.is_empty() {
        report.warning(
            "zones",
            format!(
                "only some nodes have a zone, so one zone may hold a quorum: set cluster.zone on {}",
                without.join(", ")
            ),
        );
    } else if without.len() > 1 && without.iter().all(|it| is_pod_address(it)) {
        report.warning(
            "zones",
            "no node has a zone, so replicas are not spread over zones: if this Kubernetes cluster has several, see \
             docs/kubernetes.md",
        );
    } else {
        check_quorums(survey, &with, report);
    }
}

fn check_quorums(survey: &wire::Survey, nodes: &[&wire::Node], report: &mut Report) {
    let zone_of: BTreeMap<u64, &String> =
        nodes.iter().map(|node| (node.node, &node.zone)).collect();
    let zones: BTreeSet<&String> = zone_of.values().copied().collect();
    let has_quorum_in_one_zone = |group: &&wire::Group| {
        let replicas = group.replicas.iter();
        let placed: Vec<&String> = replicas
            .filter(|replica| matches!(replica.role(), wire::Role::Voter | wire::Role::Leaving))
            .filter_map(|replica| zone_of.get(&replica.node).copied())
            .collect();
        let count_in = |zone: &String| placed.iter().filter(|other| **other == zone).count();
        placed.len() > 1 && placed.iter().any(|zone| 2 * count_in(zone) > placed.len())
    };
    let count = survey.groups.iter().filter(has_quorum_in_one_zone).count();
    if zones.len() > 1 && count > 0 {
        report.warning(
            "zones",
            format!(
                "one zone holds the quorum of {count} of {} Raft groups, so they do not survive the loss of that zone: \
                 run nodes in three zones, and let the replicas move",
                survey.groups.len()
            ),
        );
    }
}

/// `POD.SERVICE.NAMESPACE.svc[.DOMAIN]:PORT`.
fn is_pod_address(address: &str) -> bool {
    address.split(['.', ':']).nth(3) == Some("svc")
}
