//! The part of `/metrics/tenants` that gives the tenants' names. All other series have only their ids.

use std::collections::BTreeSet;

use hikyaku_cluster::Node;
use hikyaku_metadata::{DEFAULT_TENANT_NAME, TenantId};
use hikyaku_prometheus::write_family;

/// One series for each tenant that has a series on this page and still exists. Each family of the page chooses its own
/// tenants, so only the page has them all.
pub(crate) fn of_page(node: &Node, page: &str) -> String {
    let tenants = page.lines().filter_map(|line| {
        let (_, rest) = line.split_once("{tenant=\"")?;
        let (id, _) = rest.split_once('"')?;
        TenantId::parse(id).ok()
    });
    let series = BTreeSet::from_iter(tenants)
        .into_iter()
        .filter_map(|tenant| {
            // The default tenant may have no record.
            let name = match tenant {
                TenantId::DEFAULT => DEFAULT_TENANT_NAME.to_owned(),
                tenant => node.catalogue().tenant(tenant)?.name.clone(),
            };
            // `Debug` quotes a name as Prometheus does.
            Some((format!("tenant=\"{tenant}\",name={name:?}"), 1))
        });
    let mut names = String::new();
    let help = "Always 1; the labels are the id and the name of a tenant.";
    write_family(&mut names, ("gauge", "hikyaku_tenant_info", help), series);
    names
}
