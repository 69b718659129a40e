//! Whether replicas can be spread over zones. A cluster works without zones, so findings are only warnings.

use super::report::Report;
use hikyaku_admin::status::is_member;
use hikyaku_proto::admin as wire;

/// Warns if only some nodes have a zone, or none has on Kubernetes.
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
    }
}

/// `POD.SERVICE.NAMESPACE.svc[.DOMAIN]:PORT`.
fn is_pod_address(address: &str) -> bool {
    address.split(['.', ':']).nth(3) == Some("svc")
}
