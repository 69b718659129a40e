//! Background work that has stalled for one tenant or partition delays no other.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use hikyaku_cluster::Node;
use hikyaku_cluster::extension::{Job, JobLimits, Step};
use hikyaku_metadata::{
    Attributes, CreateTenant, GroupKey, QueueRecord, RuleChange, RuleKey, SetAttributes,
    SourceKind, TenantId,
};
use hikyaku_queue::PartitionId;
use hikyaku_storage::SimDisk;
use hikyaku_test_node::{NodeBuilder, Wires, delivery_of};
use hikyaku_test_support::wait::{Wait, until};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use super::encryption::{self, Service};
use super::journals::finalized;
use super::support::{disks, lose, queue, start_founders, start_ready};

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
async fn slow_buses_delay_no_scheduled_rule_of_another_tenant() {
    const SLOW_TENANTS: u64 = 100;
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

    // A timer is encrypted, and only the new tenants still need the key service for that.
    service.delay_seconds.store(100, Ordering::Relaxed);
    let mut slow_buses = Vec::new();
    for number in 1..=SLOW_TENANTS {
        let tenant = TenantId::from_random(number);
        let name = format!("slow-{number}");
        let created = node.create_tenant(CreateTenant { tenant, name });
        created.await.expect("the name is free");
        let slow = default_bus(&node, tenant).await;
        put_yearly_rule(&node, &slow, "1").await;
        slow_buses.push(slow);
    }
    for count in 2..=8 {
        sleep(Duration::from_secs(7)).await;
        put_yearly_rule(&node, &healthy, &count.to_string()).await;
        assert!(has_timers(&healthy, count, 3).await, "rule {count}");
    }
    assert!(!slow_buses.iter().any(|bus| delivery.has_rule_timers(bus)));

    service.delay_seconds.store(0, Ordering::Relaxed);
    for bus in &slow_buses {
        assert!(has_timers(bus, 1, 200).await);
    }
}

/// Reports the size of its first step, which never ends.
#[derive(Clone)]
struct StuckJob {
    tenant: TenantId,
    step_sizes: mpsc::UnboundedSender<usize>,
}

impl Job for StuckJob {
    const NAME: &'static str = "stuck";
    const LIMITS: JobLimits = JobLimits {
        items: 100,
        contended_items: 10,
        item_bytes: 1,
        tenant_steps: 1,
        stall_pauses: (Duration::from_secs(1), Duration::from_secs(1)),
    };

    fn group(&self) -> GroupKey {
        GroupKey::Partition(PartitionId(0))
    }

    fn tenant(&self) -> Option<TenantId> {
        Some(self.tenant)
    }

    async fn prepare(&mut self, items_max: usize) -> Option<usize> {
        Some(items_max)
    }

    async fn step(&mut self, items: usize) -> Step {
        self.step_sizes.send(items).expect("the test listens");
        std::future::pending().await
    }

    async fn report(&self, _: String) {}
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn stuck_steps_only_make_the_steps_of_other_tenants_small() {
    const TENANTS: u64 = 40;
    const JOBS_PER_TENANT: u64 = 2;
    let node = start_ready(NodeBuilder::standalone(&Arc::new(SimDisk::new(1)))).await;
    let (step_sizes, mut reported) = mpsc::unbounded_channel();
    let mut jobs = node.jobs();
    // Steps are large only while the node knows that no other tenant is active.
    node.background().inform([]);
    jobs.start((0..TENANTS * JOBS_PER_TENANT).map(|number| {
        let job = StuckJob {
            tenant: TenantId::from_random(1 + number % TENANTS),
            step_sizes: step_sizes.clone(),
        };
        (number, job)
    }));
    sleep(Duration::from_millis(100)).await;

    let mut steps_by_size = BTreeMap::<usize, u64>::new();
    while let Ok(items) = reported.try_recv() {
        *steps_by_size.entry(items).or_default() += 1;
    }
    assert_eq!(steps_by_size, [(10, TENANTS - 16), (100, 16)].into());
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
