//! A tenant's limits on requests and connections hold across all nodes, and the others take over the share of one that fails.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use hikyaku_chaos::workload::Dial;
use hikyaku_cluster::RequestClass;
use hikyaku_metadata::{CreateTenant, GroupKey, Limit, ProvisionTenant, SettingsPatch, TenantId};
use tokio::time::sleep;

use crate::access_keys::{self, signed};
use crate::queues::Dialer;
use crate::runner::Outcome;
use crate::scenarios::driver::{Driver, EVENTUALLY};
use crate::site::{Topology, host};
use crate::tenants::Load;

const PER_SECOND: u64 = 100;

/// Between two requests to one node, which alone gets more than the limit.
const PAUSE: Duration = Duration::from_millis(5);

/// Long enough for one node to report, and for another to get the totals.
const REPORTING: Duration = Duration::from_secs(2);

/// Long enough for a report to expire, and for the debt of the first bursts to be paid.
const SETTLING: Duration = Duration::from_secs(8);
const MEASURED: Duration = Duration::from_secs(5);

pub fn run(seed: u64) -> Outcome {
    let topology = Topology {
        requires_signatures: true,
        ..Topology::THREE_REPLICAS
    };
    let mut cluster = Driver::new(seed, topology);
    cluster.site.tenants.set_load(Load::Idle);
    let router = topology.router();
    let tenant = access_keys::tenants().next().expect("there are keys");
    let provision = ProvisionTenant {
        create: CreateTenant {
            tenant,
            name: "throttled".to_owned(),
        },
        patch: SettingsPatch {
            limits: BTreeMap::from([
                (Limit::RequestsPerSecond, Some(PER_SECOND)),
                (Limit::Connections, Some(1)),
            ]),
            ..SettingsPatch::default()
        },
    };
    cluster.call(router, async move |node, _| {
        node.provision_tenant(provision).await.ok()
    });
    let admitted = Arc::<AtomicU64>::default();
    for number in cluster.running() {
        let admitted = Arc::clone(&admitted);
        cluster.call(number, async move |node, _| {
            node.read_barrier().await.ok()?;
            tokio::task::spawn_local(async move {
                loop {
                    let result = node.admit_request(tenant, RequestClass::Send, 0);
                    admitted.fetch_add(result.is_ok().into(), Ordering::Relaxed);
                    sleep(PAUSE).await;
                }
            });
            Some(())
        });
    }
    assert!(
        connect(&mut cluster, router, tenant),
        "the first connection is rejected"
    );
    cluster.run_for(REPORTING);
    assert!(
        !connect(&mut cluster, 1, tenant),
        "a connection to another node exceeds the limit"
    );
    cluster.kill(router);
    expect_rate(&mut cluster, &admitted, "a router");
    assert!(
        connect(&mut cluster, 2, tenant),
        "the connection to a lost router still counts"
    );

    let (leader, followers) = cluster.roles(GroupKey::Metadata);
    cluster.kill(leader);
    cluster.wait("election", EVENTUALLY, |cluster| {
        let elected = followers
            .iter()
            .find_map(|number| cluster.node(*number).control().leads().map(drop));
        elected.ok_or_else(|| "the metadata has no leader".to_owned())
    });
    expect_rate(&mut cluster, &admitted, "the metadata leader");
    cluster.start(leader);
    cluster.finish()
}

/// Whether a machine admits a new connection, which then stays open.
fn connect(cluster: &mut Driver, number: u64, tenant: TenantId) -> bool {
    cluster.call(number, async move |_, _| {
        let mut connection = Dialer::new(&[host(number)]).dial().await.ok()?;
        let request = signed(tenant, Some("ListQueues"), "{}".into());
        let (head, _) = connection.exchange(request).await.ok()?;
        let is_admitted = head.status.is_success();
        if is_admitted {
            tokio::task::spawn_local(async move {
                sleep(EVENTUALLY).await;
                drop(connection);
            });
        }
        Some(is_admitted)
    })
}

fn expect_rate(cluster: &mut Driver, admitted: &AtomicU64, lost: &str) {
    cluster.run_for(SETTLING);
    admitted.store(0, Ordering::Relaxed);
    cluster.run_for(MEASURED);
    let per_second = admitted.load(Ordering::Relaxed) / MEASURED.as_secs();
    cluster.note(&format!("{per_second} requests per second"));
    assert!(
        per_second.abs_diff(PER_SECOND) <= PER_SECOND / 10,
        "{per_second} requests per second instead of {PER_SECOND} after the loss of {lost}"
    );
}
