//! The audit log: intents and outcomes, paging, floods of rejections and of changes, and an unavailable journal.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_cluster::Node;
use hikyaku_metadata::{Limit, SetPlan, UNLIMITED};
use hikyaku_records::{
    AUDIT_OK, AuditActor, AuditError, AuditQuery, AuditRecord, AuditRule, AuditTrail, Records,
};
use hikyaku_storage::{LogConfig, SimDisk};
use hikyaku_test_node::{NodeBuilder, PausedClock, Wires};
use tokio::time::Instant;

use super::journals::finalized;
use super::support::{cluster, disks, records, start, start_ready};
use hikyaku_test_support::wait::until;

fn trail(log: &Arc<Records>, tenant: &str, action: &str) -> AuditTrail {
    let actor = AuditActor {
        tenant: Some(tenant.to_owned()),
        ..AuditActor::default()
    };
    AuditTrail::new(log, AuditRecord::new(actor, action))
}

async fn run(log: &Arc<Records>, tenant: &str, action: &str, outcome: &str) {
    let mut trail = trail(log, tenant, action);
    trail.begin(AuditRule::Buffered).await.expect("begun");
    trail.finish(outcome).await;
}

/// The actions and outcomes of a tenant, read in pages of `limit`.
async fn list(log: &Records, tenant: &str, limit: usize) -> Vec<String> {
    let mut query = AuditQuery {
        range_ms: 0..u64::MAX,
        cursor: None,
        limit,
    };
    let mut listed = Vec::new();
    loop {
        let page = log.read_audit_log(&query, |it| it.tenant.as_deref() == Some(tenant));
        let page = page.await.expect("read");
        let show = |it: AuditRecord| format!("{} {}", it.action, it.outcome.unwrap_or_default());
        listed.extend(page.records.into_iter().map(show));
        query.cursor = page.next;
        if page.next.is_none() {
            return listed;
        }
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn concurrent_requests_are_listed_once_each_with_their_outcomes() {
    let node = start(&Arc::new(SimDisk::new(1))).await;
    finalized(&node).await;
    let log = records(&node);
    let mut interrupted = trail(&log, "a", "first");
    let begun = interrupted.begin(AuditRule::Stored).await;
    begun.expect("stored");
    drop(interrupted);
    let actions: Vec<String> = (0..20).map(|number| number.to_string()).collect();
    join_all(actions.iter().map(|it| run(&log, "a", it, AUDIT_OK))).await;
    run(&log, "b", "other", AUDIT_OK).await;
    let finished = actions.iter().map(|it| format!("{it} Ok"));
    let expected: Vec<String> = ["first ".to_owned()].into_iter().chain(finished).collect();
    for limit in [1, 7, 100] {
        assert_eq!(list(&log, "a", limit).await, expected);
    }
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_flood_of_rejections_hides_no_change_and_no_other_tenant() {
    let node = start(&Arc::new(SimDisk::new(1))).await;
    finalized(&node).await;
    let log = records(&node);
    for _ in 0..400 {
        trail(&log, "a", "denied").finish_now("AccessDenied");
        run(&log, "a", "rejected", "OverLimit").await;
    }
    run(&log, "a", "change", AUDIT_OK).await;
    run(&log, "b", "rejected", "OverLimit").await;
    let listed = list(&log, "a", 1_000).await;
    let dropped = log.audit_stats().dropped_rate_limit as usize;
    assert!((100..=200).contains(&dropped), "{dropped}");
    assert_eq!(listed.len() + dropped, 801);
    assert_eq!(listed.last().expect("not empty"), "change Ok");
    assert_eq!(list(&log, "b", 1_000).await, ["rejected OverLimit"]);
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_record_is_found_at_its_time_although_the_cluster_held_an_earlier_time() {
    let node = start(&Arc::new(SimDisk::new(1))).await;
    finalized(&node).await;
    let log = records(&node);
    run(&log, "a", "before", AUDIT_OK).await;
    PausedClock::set_ahead(Duration::from_hours(9));
    let query = AuditQuery {
        range_ms: node.clock().wall_ms()..u64::MAX,
        cursor: None,
        limit: 10,
    };
    run(&log, "a", "during", AUDIT_OK).await;
    let page = log.read_audit_log(&query, |_| true).await.expect("read");
    let actions: Vec<String> = page
        .records
        .into_iter()
        .map(|record| record.action)
        .collect();
    assert_eq!(actions, ["during"]);
    node.stop().await;
}

const FLOODING: &str = "000000000000";
const DETAIL_BYTES: usize = 8_000;

/// A node with room for large entries, whose tenants have a storage limit of 1 MiB.
async fn limited_node() -> Arc<Node> {
    let mut builder = NodeBuilder::standalone(&Arc::new(SimDisk::new(1)));
    builder.log = LogConfig {
        segment_bytes: 8 << 20,
        max_entry_bytes: 2 << 20,
        max_batch_bytes: 2 << 20,
        purge_budget_bytes: 64 << 20,
        ..builder.log
    };
    let node = start_ready(builder).await;
    finalized(&node).await;
    set_storage_limit(&node, 1 << 20).await;
    node
}

async fn set_storage_limit(node: &Node, bytes: u64) {
    let plan = SetPlan {
        name: "default".to_owned(),
        limits: Some([(Limit::StoredBytes, bytes)].into_iter().collect()),
    };
    node.set_plan(plan).await.expect("set");
}

/// Begins a large change of [`FLOODING`]'s resources, whose client then disconnects. `None` is an unsigned caller.
async fn begin_change(
    log: &Arc<Records>,
    caller: Option<&str>,
    rule: AuditRule,
) -> Result<(), AuditError> {
    let mut trail = trail(log, FLOODING, "change");
    trail.record.actor.tenant = caller.map(str::to_owned);
    trail.record.set_detail("policy", "x".repeat(DETAIL_BYTES));
    trail.begin(rule).await
}

/// More changes than a quota of 512 KiB holds.
const FLOOD: usize = 70;

/// The number of records of [`FLOODING`] after a shutdown of the log, and of the requests that they stand for.
async fn records_and_requests(log: &Records) -> (usize, usize) {
    log.close_audit_log().await;
    let query = AuditQuery {
        range_ms: 0..u64::MAX,
        cursor: None,
        limit: 1_000,
    };
    let page = log.read_audit_log(&query, |record| record.tenant.as_deref() == Some(FLOODING));
    let listed = page.await.expect("read").records;
    let counts = listed.iter().map(|record| {
        let count = record.details.get("count");
        count.map_or(1, |count| count.parse::<usize>().expect("a number"))
    });
    (listed.len(), counts.sum())
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_flood_of_additions_throttles_only_its_action_and_tenant_until_the_limit_is_raised() {
    let node = limited_node().await;
    let log = records(&node);
    log.set_audit_quota_min(0);
    let mut admitted = 0;
    for _ in 0..FLOOD {
        let begun = begin_change(&log, Some(FLOODING), AuditRule::Buffered).await;
        admitted += usize::from(begun.is_ok());
    }
    assert!((31..=33).contains(&admitted), "{admitted}");
    run(&log, FLOODING, "other", AUDIT_OK).await;
    run(&log, "000000000001", "change", AUDIT_OK).await;
    for (limit, expected) in [
        (1 << 20, Err(AuditError::OverQuota)),
        (2 << 20, Ok(())),
        (UNLIMITED, Ok(())),
    ] {
        set_storage_limit(&node, limit).await;
        let begun = begin_change(&log, Some(FLOODING), AuditRule::Stored).await;
        assert_eq!(begun, expected);
    }
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn beyond_the_quota_revocations_and_unsigned_changes_run_and_are_counted() {
    for (caller, rule) in [
        (Some(FLOODING), AuditRule::Always),
        (Some(FLOODING), AuditRule::StoredOrCounted),
        (None, AuditRule::Buffered),
    ] {
        let node = limited_node().await;
        let log = records(&node);
        log.set_audit_quota_min(0);
        for _ in 0..FLOOD {
            assert_eq!(begin_change(&log, caller, rule).await, Ok(()));
        }
        let (stored, requests) = records_and_requests(&log).await;
        assert!(stored <= 35, "{stored}");
        assert_eq!(requests, FLOOD);
        node.stop().await;
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_change_that_finds_the_buffer_full_is_counted() {
    const REQUESTS: usize = 600;
    let node = limited_node().await;
    let log = records(&node);
    // The writer cannot run during this loop.
    for _ in 0..REQUESTS {
        let mut trail = trail(&log, FLOODING, "change");
        trail.record.set_detail("policy", "x".repeat(DETAIL_BYTES));
        trail.finish_now(AUDIT_OK);
    }
    let (stored, requests) = records_and_requests(&log).await;
    assert!(stored < REQUESTS, "the buffer was never full");
    assert_eq!(requests, REQUESTS);
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn without_a_quorum_only_requests_that_grant_access_are_rejected() {
    let (wires, disks) = (Wires::default(), disks());
    let nodes = cluster(&wires, &disks).await;
    let node = &nodes[0];
    finalized(node).await;
    let log = &records(node);
    run(log, "a", "before", AUDIT_OK).await;
    nodes[1].stop().await;
    nodes[2].stop().await;

    let mut grant = trail(log, "a", "grant");
    let begun = grant.begin(AuditRule::Stored).await;
    assert_eq!(begun, Err(AuditError::Unavailable));
    grant.finish("Unavailable").await;
    let began = Instant::now();
    run(log, "a", "during", AUDIT_OK).await;
    assert_eq!(began.elapsed(), Duration::ZERO);
    let stats = log.audit_stats();
    assert_eq!((stats.pending, stats.delayed), (2, 1));

    let second = NodeBuilder::member(&wires, 2, &disks[1]).start().await;
    until("all is stored", || log.audit_stats().pending == 0).await;
    let expected = ["before Ok", "grant Unavailable", "during Ok"];
    assert_eq!(list(&records(&second), "a", 100).await, expected);
    second.stop().await;
    node.stop().await;
}
