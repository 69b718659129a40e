//! A tenant's rate limit and load across nodes and a router.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_cluster::{Node, RequestClass};
use hikyaku_metadata::{DEFAULT_PLAN_NAME, Limit, SetPlan, TenantId};
use hikyaku_test_node::Wires;
use hikyaku_test_support::wait::{Wait, retry, until};
use tokio::time::sleep;

use super::routers::router;
use super::support::{cluster, disks, stop_all};

const TENANT: TenantId = TenantId::DEFAULT;

/// Offers the nodes 100, 200, 300 and 400 sends per second, and counts those that they admit.
async fn flood(nodes: &[Arc<Node>], seconds: u32) -> usize {
    let mut admitted = 0;
    for _ in 0..seconds * 100 {
        for (node, count) in nodes.iter().zip(1..) {
            let sends = (0..count).map(|_| node.admit_request(TENANT, RequestClass::Send, 10));
            admitted += sends.filter(Result::is_ok).count();
        }
        sleep(Duration::from_millis(10)).await;
    }
    admitted
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn nodes_and_a_router_share_a_rate_limit_and_know_the_load() {
    let wires = Wires::default();
    let mut nodes = cluster(&wires, &disks()).await;
    let finalize = async || nodes[0].finalize(false).await.map_err(retry);
    Wait::for_secs(60).poll(finalize).await.expect("finalized");
    nodes.push(router(&wires).await);
    for node in &nodes {
        node.count_connections_with(|_| 2);
    }
    let plan = SetPlan {
        name: DEFAULT_PLAN_NAME.to_owned(),
        limits: Some([(Limit::RequestsPerSecond, 100)].into_iter().collect()),
    };
    flood(&nodes, 1).await;
    nodes[0].set_plan(plan).await.expect("the plan is valid");
    flood(&nodes, 2).await;
    let admitted = flood(&nodes, 8).await;
    assert!((720..=880).contains(&admitted), "{admitted}");
    for node in &nodes {
        let load = node.tenant_load(TENANT).await.expect("there is a leader");
        assert!(
            (90.0..110.0).contains(&load.requests_per_second),
            "{load:?}"
        );
        assert_eq!(load.connections, 8);
    }
    stop_all(nodes).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn nodes_without_clients_learn_whether_another_tenant_is_active() {
    let wires = Wires::default();
    let nodes = cluster(&wires, &disks()).await;
    let router = router(&wires).await;
    let other = TenantId::from_random(1);
    for (active, expected) in [(TENANT, false), (other, true), (TENANT, false)] {
        let admitted = router.admit_request(active, RequestClass::Send, 10);
        admitted.expect("there is no limit");
        let knows = |node: &Arc<Node>| node.is_contended(TENANT) == expected;
        until("every node knows", || nodes.iter().all(knows)).await;
    }
    stop_all(nodes.into_iter().chain([router])).await;
}
