//! Background work that has stalled for one tenant or partition delays no other.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use hikyaku_cluster::Node;
use hikyaku_metadata::{
    Attributes, CreateTenant, GroupKey, QueueRecord, RuleChange, RuleKey, SetAttributes,
    SourceKind, TenantId,
};
use hikyaku_storage::SimDisk;
use hikyaku_test_node::{Wires, delivery_of};
use hikyaku_test_support::wait::{Wait, until};
use tokio::time::{Instant, sleep};

use super::encryption::{self, Service};
use super::journals::finalized;
use super::support::{disks, lose, queue, start_founders};

async fn default_bus(node: &Node, tenant: TenantId) -> Arc<QueueRecord> {
    let bus = node.source_for_write(SourceKind::Bus, tenant, "default");
    bus.await.expect("created")
}

async fn put_yearly_rule(node: &Node, bus: &QueueRecord, name: &str) {
    let key = RuleKey {
        bus: bus.descriptor.id,
        name: name.to_owned(),
    };
    let put = RuleChange::Put {
        definition: String::new(),
        schedule: Some("cron(0 0 1 1 ? *)".to_owned()),
        is_enabled: true,
        tags: BTreeMap::new(),
    };
    node.change_rule(key, put).await.expect("put");
}

fn set_retention(queue: &QueueRecord, hours: u64) -> SetAttributes {
    SetAttributes {
        queue: queue.descriptor.id,
        attributes: Attributes {
            retention_ms: Some(hours * 3_600_000),
            ..Attributes::default()
        },
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_slow_bus_delays_no_scheduled_rule_of_another_tenant() {
    let service = Arc::<Service>::default();
    let node = encryption::start(&Arc::new(SimDisk::new(1)), &service).await;
    finalized(&node).await;
    let delivery = Arc::new(delivery_of(&node));
    let _tasks = hikyaku_delivery::start(&delivery);
    let has_timers = async |bus: &QueueRecord, count: usize, limit_seconds: u64| {
        let has_all = async || Ok(delivery.rule_timers(bus).await?.len() == count);
        let wait = Wait::for_secs(limit_seconds);
        wait.until("each rule has its timer", has_all).await.is_ok()
    };
    let healthy = default_bus(&node, TenantId::DEFAULT).await;
    put_yearly_rule(&node, &healthy, "1").await;
    assert!(has_timers(&healthy, 1, 3).await);

    // A timer is encrypted, and only the new tenant still needs the key service for that.
    service.delay_seconds.store(100, Ordering::Relaxed);
    let tenant = TenantId::from_random(1);
    let name = "slow".to_owned();
    let created = node.create_tenant(CreateTenant { tenant, name });
    created.await.expect("the name is free");
    let slow = default_bus(&node, tenant).await;
    put_yearly_rule(&node, &slow, "1").await;
    for count in 2..=8 {
        sleep(Duration::from_secs(7)).await;
        put_yearly_rule(&node, &healthy, &count.to_string()).await;
        assert!(has_timers(&healthy, count, 3).await, "rule {count}");
    }
    assert!(!delivery.has_rule_timers(&slow));

    service.delay_seconds.store(0, Ordering::Relaxed);
    assert!(has_timers(&slow, 1, 200).await);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_unavailable_partition_delays_no_change_of_a_queue_elsewhere() {
    let wires = Wires::default();
    let nodes = start_founders(&wires, &disks(), |mut builder| {
        builder.settings.partitions = 3;
        builder.settings.replication = 1;
        builder
    })
    .await;
    until("ready", || nodes.iter().all(|node| node.is_ready())).await;
    until("a leader", || {
        nodes.iter().any(|node| node.control().leads().is_some())
    })
    .await;
    let leader = nodes.iter().find(|node| node.control().leads().is_some());
    let leader = leader.expect("elected");
    finalized(leader).await;
    let is_on = |node: &Node, queue: &QueueRecord| {
        let group = GroupKey::Partition(queue.descriptor.spread[0]);
        let hosted = leader.catalogue().replicas_on(node.id());
        hosted.contains_key(&group)
    };
    let mut queues = Vec::new();
    for number in 0..6 {
        queues.push(queue(leader, &format!("queue-{number}"), false).await);
    }
    let healthy = queues.iter().find(|queue| is_on(leader, queue));
    let healthy = healthy.expect("queues are spread over the nodes");
    for node in nodes.iter().filter(|node| node.id() != leader.id()) {
        lose(&wires, node).await;
    }
    let stranded = queues.iter().find(|queue| !is_on(leader, queue));
    let change = set_retention(stranded.expect("queues are spread over the nodes"), 1);
    let changed = leader.control().execute(change).await;
    changed.expect("the metadata has a leader").expect("set");

    let started = Instant::now();
    for hours in 1..=5 {
        let change = set_retention(healthy, hours);
        leader.set_attributes(change).await.expect("set");
    }
    let took = started.elapsed();
    assert!(took < Duration::from_millis(500), "{took:?}");
}
