//! The schedule groups and schedules of all tenants.

use hikyaku_delivery::StoredTimer;
use hikyaku_metadata::{QueueRecord, SourceChange, SourceKind};
use hikyaku_queue::TimerCondition;
use serde_json::{Value, json};

use crate::harness::TestServer;

async fn schedules(server: &TestServer, group: &QueueRecord) -> Vec<StoredTimer> {
    let list = server
        .delivery
        .list_timers(group, "", None, None, 1_000)
        .await
        .unwrap();
    assert!(!list.has_more);
    list.timers
}

/// All groups with their tags, and the versions of their schedules.
pub async fn snapshot(server: &TestServer) -> Value {
    let mut resources = Vec::new();
    for group in server
        .node
        .catalogue()
        .all_sources(SourceKind::ScheduleGroup)
    {
        resources.push(json!([group.own_name(), group.tags]));
        for StoredTimer { timer, .. } in schedules(server, &group).await {
            resources.push(json!([&*timer.key, timer.version.index]));
        }
    }
    resources.into()
}

/// Deletes all schedules, and all groups but the default ones.
pub async fn clear(server: &TestServer) {
    let node = &server.node;
    for group in node.catalogue().all_sources(SourceKind::ScheduleGroup) {
        if group.own_name() != "default" {
            node.change_source(group.descriptor.id, SourceChange::Remove)
                .await
                .unwrap();
            continue;
        }
        for stored in schedules(server, &group).await {
            let deleted =
                server
                    .delivery
                    .delete_timer(&group, &stored.timer.key, TimerCondition::Any);
            deleted.await.unwrap().unwrap();
        }
    }
}
