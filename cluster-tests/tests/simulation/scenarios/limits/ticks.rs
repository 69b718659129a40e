//! Ticks that become due around a failover arrive once each, and a suspended tenant's wait for its resumption.

use std::time::Duration;

use anyhow::ensure;
use futures_util::future::join_all;
use hikyaku_metadata::{SetTenantState, SourceKind, TenantState};
use hikyaku_queue::{PutTimer, Tick, TimerCondition};
use hikyaku_scheduler::schedule::Schedule;
use hikyaku_scheduler::target::Target;
use hikyaku_test_node::delivery_of;
use serde_json::json;
use tokio::time::sleep;

use super::fixture::{self, Fixture, Workload, eventually};
use super::ledger::label;
use super::tenant::Tenant;
use crate::access_keys::REGION;
use crate::runner::Outcome;

const WORKLOADS: &[Workload] = &[|fixture| Box::pin(through_a_failover(fixture))];

const QUEUE: &str = "ticks";
const LIMIT_BYTES: u64 = 1 << 20;

/// The one-time schedules of each tenant, and the time between two of them.
const SCHEDULES: usize = 40;
const SPACING_MS: u64 = 100;

pub fn run(seed: u64) -> Outcome {
    fixture::run(seed, WORKLOADS)
}

async fn through_a_failover(fixture: &Fixture) {
    let active = Tenant::create(fixture, "active", LIMIT_BYTES).await;
    let suspended = Tenant::create(fixture, "suspended", LIMIT_BYTES).await;
    let set_state = async |state| {
        let change = SetTenantState {
            tenant: suspended.id,
            state,
        };
        fixture
            .node
            .set_tenant_state(change)
            .await
            .expect("the tenant exists");
    };
    create_schedules(fixture, &suspended, 2_000).await;
    set_state(TenantState::Suspended).await;
    create_schedules(fixture, &active, 0).await;
    sleep(Duration::from_millis(fixture.random_below(2_000) as u64)).await;
    fixture.start_failover().await;
    fixture.await_recovery().await;
    expect_each_once(fixture, &active).await;
    assert_eq!(unfired(fixture, &suspended).await.ok(), Some(SCHEDULES));
    set_state(TenantState::Active).await;
    expect_each_once(fixture, &suspended).await;
}

/// Each sends its number, and is then deleted.
async fn create_schedules(fixture: &Fixture, tenant: &Tenant<'_>, delay_ms: u64) {
    let node = &fixture.node;
    tenant
        .sqs("CreateQueue", &json!({ "QueueName": QUEUE }))
        .await
        .expect("the name is valid");
    let group = node
        .source_for_write(SourceKind::ScheduleGroup, tenant.id, "default")
        .await;
    let group = group.expect("the tenant is active");
    let delivery = delivery_of(&fixture.node);
    let start_ms = node.clock().wall_ms() + delay_ms;
    join_all((0..SCHEDULES).map(async |number| {
        let schedule = Schedule {
            region: REGION.to_owned(),
            expression: "at(1970-01-01T00:00:00)".to_owned(),
            timezone: "UTC".to_owned(),
            deletes_after_completion: true,
            target: Target {
                arn: tenant.arn("sqs", QUEUE),
                input: Some(label(number)),
                ..Target::default()
            },
            ..Schedule::default()
        };
        let put = PutTimer {
            key: number.to_string(),
            condition: TimerCondition::Absent,
            size_bytes: 0,
            is_enabled: true,
            next: Some(Tick::at(start_ms + number as u64 * SPACING_MS)),
            last_tick_ms: None,
        };
        assert_eq!(
            delivery
                .put_timer(&group, put, schedule.encode().into())
                .await,
            Ok(Ok(()))
        );
    }))
    .await;
}

async fn unfired(fixture: &Fixture, tenant: &Tenant<'_>) -> anyhow::Result<usize> {
    let group = fixture
        .node
        .catalogue()
        .source(SourceKind::ScheduleGroup, tenant.id, "default");
    let group = group.expect("it was created through this node");
    Ok(delivery_of(&fixture.node)
        .list_timers(&group, "", None, None, 100)
        .await?
        .timers
        .len())
}

async fn expect_each_once(fixture: &Fixture, tenant: &Tenant<'_>) {
    eventually("ticks are not delivered", async || {
        ensure!(unfired(fixture, tenant).await? == 0);
        let mut replicas = fixture.nodes().flat_map(|node| node.partitions());
        ensure!(replicas.all(|replica| replica.with_outboxes(|outboxes| outboxes.is_empty())));
        Ok(())
    })
    .await;
    let request = json!({ "QueueUrl": QUEUE, "AttributeNames": ["All"] });
    let counts = tenant
        .sqs("GetQueueAttributes", &request)
        .await
        .expect("the queue exists");
    assert_eq!(
        counts["Attributes"]["ApproximateNumberOfMessages"],
        SCHEDULES.to_string()
    );
    tenant
        .expect_consumed(QUEUE, &Vec::from_iter(0..SCHEDULES))
        .await;
}
