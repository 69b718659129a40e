//! Keyed timers through leaders and followers. No task fires them here.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use hikyaku_cluster::{CallError, Node, is_ciphertext};
use hikyaku_delivery::PublishError;
use hikyaku_metadata::{QueueRecord, SourceKind, TenantId};
use hikyaku_queue::{
    AfterTick, Emission, Emit, EmitError, PutTimer, Tick, TickGuard, Timer, TimerCondition,
    TimerError,
};
use hikyaku_storage::SimDisk;
use hikyaku_test_node::delivery_of;
use tokio::time::{sleep, timeout};

use super::encryption;
use super::support::{cluster_with, hosted};

const PAST_MS: u64 = 1_000;
const FUTURE_MS: u64 = 7_000_000_000_000;

async fn group(node: &Node) -> Arc<QueueRecord> {
    let group = node.source_for_write(SourceKind::ScheduleGroup, TenantId::DEFAULT, "default");
    group.await.expect("created")
}

/// Its definition is its key.
async fn create(
    node: &Arc<Node>,
    group: &QueueRecord,
    key: &str,
    at_ms: u64,
) -> Result<Result<(), TimerError>, CallError> {
    let put = PutTimer {
        key: key.to_owned(),
        condition: TimerCondition::Absent,
        size_bytes: 0,
        is_enabled: true,
        next: Some(Tick::at(at_ms)),
        last_tick_ms: None,
    };
    delivery_of(node)
        .put_timer(group, put, key.to_owned().into())
        .await
}

async fn fire(
    node: &Arc<Node>,
    group: &QueueRecord,
    timer: &Timer,
) -> Result<Vec<Result<(), EmitError>>, PublishError> {
    let guard = TickGuard {
        key: timer.key.to_string(),
        version: timer.version,
        tick_ms: PAST_MS,
        then: AfterTick::Delete,
    };
    let event = Emission {
        guard: Some(guard),
        body_sizes: vec![4],
        ..Emission::default()
    };
    let emit = Emit {
        events: vec![event],
        backlog_max: 1,
        is_current: false,
    };
    delivery_of(node)
        .emit(
            group,
            group.timer_partition(&timer.key),
            (emit, vec![Bytes::from("tick")]),
            false,
        )
        .await
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn every_node_reads_and_lists_what_another_has_written() {
    let nodes = cluster_with(|_| {}).await;
    let group = group(&nodes[0]).await;
    let keys: Vec<String> = (10..30).map(|number| format!("key-{number}")).collect();
    for key in keys.iter().map(String::as_str).chain(["other"]) {
        assert_eq!(create(&nodes[0], &group, key, FUTURE_MS).await, Ok(Ok(())));
    }
    for node in &nodes {
        assert_eq!(
            create(node, &group, "other", FUTURE_MS).await,
            Ok(Err(TimerError::Exists))
        );
        let mut listed = Vec::new();
        for has_more in [true, true, false] {
            let after = listed.len().checked_sub(1).map(|last| keys[last].as_str());
            let list = delivery_of(node)
                .list_timers(&group, "key-", after, None, 7)
                .await
                .expect("listed");
            assert_eq!(list.has_more, has_more);
            listed.extend(list.timers.into_iter().map(|stored| stored.definition));
        }
        assert_eq!(listed, keys);
    }
    assert_eq!(
        delivery_of(&nodes[1])
            .delete_timer(&group, "other", TimerCondition::Any)
            .await,
        Ok(Ok(()))
    );
    assert!(
        delivery_of(&nodes[2])
            .timer(&group, "other")
            .await
            .expect("read")
            .is_none()
    );
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn only_a_due_tick_wakes_its_leader_and_counts_as_late() {
    let nodes = cluster_with(|_| {}).await;
    let group = group(&nodes[0]).await;
    for (key, at_ms, leaders) in [("waiting", FUTURE_MS, 0), ("due", PAST_MS, 1)] {
        assert_eq!(create(&nodes[0], &group, key, at_ms).await, Ok(Ok(())));
        let waits = nodes.iter().map(async |node| {
            timeout(Duration::from_secs(5), delivery_of(node).wait_for_ticks()).await
        });
        assert_eq!(join_all(waits).await.iter().flatten().count(), leaders);
        let late = nodes
            .iter()
            .filter(|node| delivery_of(node).tick_statistics().lateness_ms > 0);
        assert_eq!(late.count(), leaders);
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn timers_that_fill_the_memory_budget_still_fire_once() {
    let nodes = cluster_with(|settings| settings.memory_bytes = 64 << 10).await;
    let (node, group) = (&nodes[0], group(&nodes[0]).await);
    let mut result = create(node, &group, "first", PAST_MS).await;
    for number in 0..500 {
        if result.is_err() {
            break;
        }
        sleep(Duration::from_millis(50)).await;
        result = create(node, &group, &format!("{number:0>64}"), PAST_MS).await;
    }
    sleep(Duration::from_secs(2)).await;
    assert_eq!(
        create(node, &group, "first", PAST_MS).await,
        Err(CallError::MemoryFull)
    );
    let timer = delivery_of(node)
        .timer(&group, "first")
        .await
        .expect("read")
        .expect("created")
        .timer;
    assert_eq!(fire(node, &group, &timer).await, Ok(vec![Ok(())]));
    assert_eq!(
        fire(&nodes[1], &group, &timer).await,
        Ok(vec![Err(EmitError::Stale)])
    );
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn definitions_and_ticks_are_encrypted() {
    let node = encryption::start(&Arc::new(SimDisk::new(1)), &Arc::default()).await;
    let group = group(&node).await;
    assert_eq!(create(&node, &group, "secret", PAST_MS).await, Ok(Ok(())));
    let stored = delivery_of(&node)
        .timer(&group, "secret")
        .await
        .expect("read")
        .expect("created");
    assert_eq!(stored.definition, "secret");
    assert_eq!(fire(&node, &group, &stored.timer).await, Ok(vec![Ok(())]));
    let partition = hosted(&node, group.timer_partition("secret"));
    let mut names = [stored.timer.version; 2];
    names[1].index = partition.applied_index();
    let bodies = partition
        .read_published(names.into_iter(), usize::MAX)
        .await;
    assert_eq!(
        bodies
            .iter()
            .filter(|(_, body)| is_ciphertext(body))
            .count(),
        2
    );
}
