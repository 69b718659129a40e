//! Event buses and schedule groups across nodes and a router, and the limit on schedules.

use std::time::Duration;

use hikyaku_cluster::{ControlError, Node};
use hikyaku_metadata::{
    Change, ChangeError, Conditional, CreateSource, EventError, Limit, SetPlan, SourceChange,
    SourceKind, TenantId,
};
use hikyaku_queue::{PutTimer, TimerCondition};
use hikyaku_test_node::Wires;
use hikyaku_test_node::delivery_of;
use tokio::time::sleep;

use super::routers::router;
use super::support::{cluster, disks, stop_all};

const TENANT: TenantId = TenantId::DEFAULT;
const GROUP: SourceKind = SourceKind::ScheduleGroup;

fn limit_schedules(limit: u64) -> Conditional {
    let plan = SetPlan {
        name: "default".to_owned(),
        limits: Some([(Limit::Schedules, limit)].into_iter().collect()),
    };
    Conditional {
        changes: vec![Change::SetPlan(plan)],
        ..Conditional::default()
    }
}

/// The state machine would give other errors, so these commands were not logged.
pub async fn check_before_finalizing(node: &Node) {
    let removed = node
        .change_source(hikyaku_queue::QueueId(99), SourceChange::Remove)
        .await;
    assert_eq!(
        removed,
        Err(ControlError::Refused(EventError::NotFinalized))
    );
    let error = ChangeError::LimitNotFinalized(Limit::Schedules);
    assert_eq!(
        node.change(limit_schedules(1)).await,
        Err(ControlError::Refused(error))
    );
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_limit_on_schedules_covers_all_groups_and_partitions() {
    let wires = Wires::default();
    let nodes = cluster(&wires, &disks()).await;
    sleep(Duration::from_secs(10)).await;
    let router = router(&wires).await;
    nodes[0]
        .change(limit_schedules(12))
        .await
        .expect("is finalized");
    let other = nodes[0]
        .create_source(CreateSource::new(GROUP, TENANT, "other"))
        .await
        .expect("is new");
    let (one, another) = tokio::join!(
        nodes[1].source_for_write(GROUP, TENANT, "default"),
        router.source_for_write(GROUP, TENANT, "default")
    );
    assert_eq!(one.expect("is created"), another.expect("is created"));

    for (number, name) in (0..12_u32).zip(["default", "other"].into_iter().cycle()) {
        assert!(router.admit_schedule(TENANT).await.is_ok());
        let group = router
            .source_for_write(GROUP, TENANT, name)
            .await
            .expect("exists");
        let put = PutTimer {
            key: number.to_string(),
            condition: TimerCondition::Absent,
            size_bytes: 0,
            is_enabled: false,
            next: None,
            last_tick_ms: None,
        };
        assert_eq!(
            delivery_of(&router)
                .put_timer(&group, put, "definition".into())
                .await,
            Ok(Ok(()))
        );
    }
    assert_eq!(router.admit_schedule(TENANT).await.err(), Some(12));
    let catalogue = router.catalogue();
    assert!(catalogue.list(TENANT, "", None, 9).is_empty());
    assert_eq!(
        (catalogue.limited_count_of(TENANT), catalogue.topic_totals()),
        (0, (0, 0))
    );

    router
        .change_source(other, SourceChange::Remove)
        .await
        .expect("exists");
    assert_eq!(router.schedule_count_of(TENANT).await, 6);
    stop_all(nodes.into_iter().chain([router])).await;
}
