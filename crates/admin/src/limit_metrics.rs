//! The part of `/metrics/tenants` about limits.
//!
//! Only the metadata leader has series for limits and their use, since it has the totals of the cluster. Every node
//! counts its own rejections. Each family has at most `top` series.

use hikyaku_cluster::{LimitUsage, Node};
use hikyaku_metadata::{Limit, TenantId};
use hikyaku_prometheus::write_family;

/// The metrics of one tenant, or of all.
pub(crate) async fn page(node: &Node, only: Option<TenantId>, top: usize) -> String {
    let is_wanted = |tenant: TenantId| only.is_none_or(|only| only == tenant);
    let mut usage = node.limit_usage().await;
    usage.retain(|it| is_wanted(it.tenant));
    let mut rejections = node.limit_rejections().latest_first();
    rejections.retain(|(tenant, ..)| is_wanted(*tenant));
    render(usage, &rejections, top)
}

/// Writes the limits that are closest to being reached, and the first of the rejections.
fn render(mut usage: Vec<LimitUsage>, rejections: &[(TenantId, Limit, u64)], top: usize) -> String {
    let ratio = |it: &LimitUsage| it.used / it.value.max(1) as f64;
    usage.sort_by(|one, other| ratio(other).total_cmp(&ratio(one)));
    usage.truncate(top);
    let labels = |tenant: TenantId, limit: Limit| format!("tenant=\"{tenant}\",limit=\"{limit}\"");
    let mut page = String::new();
    let help =
        "Value of a tenant's limit, whether its own or its plan's; only on the metadata leader.";
    let values = usage
        .iter()
        .map(|it| (labels(it.tenant, it.limit), it.value));
    write_family(&mut page, ("gauge", "hikyaku_tenant_limit", help), values);
    let help = "Use of a tenant's limit across the cluster; only on the metadata leader.";
    let used = usage
        .iter()
        .map(|it| (labels(it.tenant, it.limit), it.used));
    write_family(
        &mut page,
        ("gauge", "hikyaku_tenant_limit_usage", help),
        used,
    );
    let name = "hikyaku_tenant_limit_rejections_total";
    let help = "Requests and batch entries that this node rejected because of a tenant's limit.";
    let counts = rejections.iter().copied().take(top);
    let counts = counts.map(|(tenant, limit, count)| (labels(tenant, limit), count));
    write_family(&mut page, ("counter", name, help), counts);
    page
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limits_closest_to_being_reached_have_series() {
        let tenant = TenantId::DEFAULT;
        let usage = |limit, value, used| LimitUsage {
            tenant,
            limit,
            value,
            used,
        };
        let usage = vec![
            usage(Limit::StoredBytes, 1_000, 500.0),
            usage(Limit::Queues, 0, 0.0),
            usage(Limit::RequestsPerSecond, 10, 9.5),
        ];
        let rejections = [(tenant, Limit::Connections, 3), (tenant, Limit::Queues, 9)];
        let page = render(usage, &rejections, 1);
        let series: Vec<&str> = page.lines().filter(|it| !it.starts_with('#')).collect();
        assert_eq!(
            series,
            [
                r#"hikyaku_tenant_limit{tenant="000000000000",limit="requests_per_second"} 10"#,
                r#"hikyaku_tenant_limit_usage{tenant="000000000000",limit="requests_per_second"} 9.5"#,
                r#"hikyaku_tenant_limit_rejections_total{tenant="000000000000",limit="connections"} 3"#,
            ]
        );
    }
}
