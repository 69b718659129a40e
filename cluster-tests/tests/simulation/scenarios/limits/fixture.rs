//! Runs workloads side by side on one cluster, which loses a leader once all of them are ready for it.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::{LocalBoxFuture, join_all};
use hikyaku_cluster::{ControlError, Node};
use hikyaku_metadata::{GroupKey, Limit, SettingsPatch, TenantId, UpdateTenant};
use hikyaku_queue::PartitionId;
use hikyaku_records::Records;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::sync::Barrier;

use super::ledger::Ledger;
use crate::machine::Machine;
use crate::ports::Slept;
use crate::retry::Retry;
use crate::runner::Outcome;
use crate::scenarios::driver::{Driver, EVENTUALLY};
use crate::site::PARTITIONS;
use crate::site::{Site, Topology};
use crate::tenants::Load;
use crate::{access_keys, replicas};

pub const TOPOLOGY: Topology = Topology {
    requires_signatures: true,
    // Many deliveries at once share an entry.
    entry_bytes: 64 << 10,
    ..Topology::THREE_REPLICAS.with_small_messages()
};

/// Longer than nodes use the stored bytes that leaders have reported.
pub const QUOTA_REFRESH: Duration = Duration::from_millis(2_200);

/// Enough for an election, and for a backlog to drain.
const CONVERGENCE: Duration = Duration::from_secs(60);

/// The first and the longest pause between two checks of a condition.
const POLL_MIN: Duration = Duration::from_millis(50);
const POLL_MAX: Duration = Duration::from_millis(800);

/// Uses tenants of its own, and calls [`Fixture::start_failover`] once.
pub type Workload = for<'a> fn(&'a Fixture) -> LocalBoxFuture<'a, ()>;

/// What the workloads of a run share.
pub struct Fixture {
    /// The node in whose process they run. It has a replica of every partition, and does not fail.
    pub node: Arc<Node>,
    pub site: Arc<Site>,
    pub slept: Slept,
    pub ledger: RefCell<Ledger>,
    machines: Vec<Arc<Machine>>,
    rng: RefCell<StdRng>,
    tenants: Cell<usize>,
    ready: Barrier,
    failover: Arc<Failover>,
}

#[derive(Default)]
struct Failover {
    is_wanted: AtomicBool,
    is_over: AtomicBool,
}

/// Runs the workloads, and then the final checks of every scenario.
pub fn run(seed: u64, workloads: &'static [Workload]) -> Outcome {
    run_prepared(seed, workloads, |_| {})
}

/// Like [`run`], after `prepare` has changed the cluster's disks or links.
pub fn run_prepared(
    seed: u64,
    workloads: &'static [Workload],
    prepare: impl FnOnce(&Driver),
) -> Outcome {
    run_on(seed, TOPOLOGY, workloads, prepare)
}

/// Like [`run_prepared`], on a variant of [`TOPOLOGY`].
pub fn run_on(
    seed: u64,
    topology: Topology,
    workloads: &'static [Workload],
    prepare: impl FnOnce(&Driver),
) -> Outcome {
    let mut cluster = Driver::new(seed, topology);
    cluster.site.tenants.set_load(Load::Idle);
    prepare(&cluster);
    let partition = PartitionId(cluster.rng.random_range(0..PARTITIONS));
    let (leader, followers) = cluster.roles(GroupKey::Partition(partition));
    let failover = Arc::<Failover>::default();
    let (site, slept) = (Arc::clone(&cluster.site), cluster.slept.clone());
    let (machines, shared) = (cluster.machines(), Arc::clone(&failover));
    let running = cluster.call(followers[0], async move |node, _| {
        let fixture = Fixture {
            node,
            site,
            slept,
            ledger: RefCell::default(),
            machines,
            rng: RefCell::new(StdRng::seed_from_u64(seed)),
            tenants: Cell::new(0),
            ready: Barrier::new(workloads.len()),
            failover: shared,
        };
        Some(tokio::task::spawn_local(async move {
            join_all(workloads.iter().map(|workload| workload(&fixture))).await;
            fixture.lift_storage_limits().await;
        }))
    });
    cluster.wait("preparation", EVENTUALLY, |_| {
        let is_ready = failover.is_wanted.load(Ordering::Relaxed) || running.is_finished();
        is_ready
            .then_some(())
            .ok_or_else(|| "a workload is not ready".to_owned())
    });
    cluster.kill(leader);
    let downtime = Duration::from_millis(cluster.rng.random_range(500..2_500));
    cluster.run_for(downtime);
    cluster.start(leader);
    failover.is_over.store(true, Ordering::Relaxed);
    cluster.call(followers[0], async move |_, _| running.await.ok());
    cluster.finish()
}

/// Waits until `check` passes.
///
/// # Panics
/// With `violation` and the last error, if it does not.
pub async fn eventually<T>(violation: &str, check: impl AsyncFnMut() -> anyhow::Result<T>) -> T {
    let retry = Retry::with_backoff(violation, CONVERGENCE, POLL_MIN, POLL_MAX);
    retry.run(check).await
}

impl Fixture {
    /// Waits for the other workloads. A leader loses power within the next 200 ms.
    pub async fn start_failover(&self) {
        self.ready.wait().await;
        self.failover.is_wanted.store(true, Ordering::Relaxed);
    }

    /// Waits until that node runs again, and every partition has a leader.
    pub async fn await_recovery(&self) {
        eventually("the cluster does not recover", async || {
            anyhow::ensure!(self.failover.is_over.load(Ordering::Relaxed));
            let replicas = self.nodes().flat_map(|node| node.partitions());
            let leaders = replicas
                .filter(|replica| replica.leadership().serving)
                .count();
            anyhow::ensure!(leaders == PARTITIONS as usize);
            Ok(())
        })
        .await;
    }

    /// The nodes that run, and the router.
    pub fn nodes(&self) -> impl Iterator<Item = Arc<Node>> {
        self.machines.iter().filter_map(|machine| machine.node())
    }

    pub fn records(&self) -> impl Iterator<Item = Arc<Records>> {
        self.machines.iter().filter_map(|machine| machine.records())
    }

    /// Changes the duration of a flush on all disks.
    pub fn set_flush_time(&self, time: Duration) {
        for machine in &self.machines {
            machine.disk().set_flush_time(time);
        }
    }

    pub fn random_below(&self, bound: usize) -> usize {
        self.rng.borrow_mut().random_range(0..bound)
    }

    /// A new leader repeats deliveries whose end was not recorded, and they wait for room before they are dropped as
    /// duplicates. The final checks expect empty outboxes.
    async fn lift_storage_limits(&self) {
        for tenant in access_keys::tenants().take(self.tenants.get()) {
            let patch = SettingsPatch {
                limits: BTreeMap::from([(Limit::StoredBytes, None)]),
                ..SettingsPatch::default()
            };
            let update = UpdateTenant { tenant, patch };
            eventually("a limit cannot be lifted", async || {
                match self.node.update_tenant(update.clone()).await {
                    // A workload may have deleted its tenant.
                    Ok(()) | Err(ControlError::Refused(_)) => Ok(()),
                    Err(error) => Err(error.into()),
                }
            })
            .await;
        }
    }

    pub fn unused_tenant(&self) -> TenantId {
        let used = self.tenants.replace(self.tenants.get() + 1);
        access_keys::tenants()
            .nth(used)
            .expect("there are enough keys")
    }

    /// The bytes of these senders' messages that the log has to keep. It reads the bodies, and none of the product's counts.
    pub async fn retained_bytes(&self, senders: &[TenantId]) -> u64 {
        let bodies = replicas::bodies(&self.node).await;
        let ledger = self.ledger.borrow();
        let entries = bodies.values().filter_map(|body| ledger.find(body));
        entries
            .filter(|entry| senders.contains(&entry.sender))
            .map(|entry| entry.bytes)
            .sum()
    }

    /// The bytes of the bodies that a tenant's queues and histories refer to, or that wait for its queues. It uses the
    /// ledger's sizes, and none of the product's counts.
    pub async fn held_bytes(&self, tenant: TenantId) -> u64 {
        let is_own = |queue| {
            self.node
                .catalogue()
                .get(queue)
                .is_some_and(|record| record.tenant == tenant)
        };
        let mut names = BTreeSet::new();
        for handle in self.node.partitions() {
            handle.group().with_machine(|machine| {
                let (partition, outboxes) = (&machine.0, machine.0.outboxes());
                let stored = partition
                    .queues()
                    .filter(|queue| is_own(*queue))
                    .flat_map(|queue| {
                        let history = partition.export_history(queue).map(|(name, _)| name);
                        partition
                            .export(queue)
                            .map(|message| message.body)
                            .chain(history)
                    });
                let destinations = outboxes
                    .ends()
                    .map(|(to, ..)| to)
                    .filter(|to| is_own(to.queue));
                let waiting = destinations
                    .flat_map(|to| outboxes.items_after(to, 0))
                    .map(|item| item.body());
                names.extend(
                    stored
                        .chain(waiting)
                        .map(|name| (partition.id().0, name.index, name.ordinal)),
                );
            });
        }
        let bodies = replicas::bodies(&self.node).await;
        let ledger = self.ledger.borrow();
        let entries = names
            .iter()
            .filter_map(|name| ledger.find(bodies.get(name)?));
        entries.map(|entry| entry.bytes).sum()
    }

    /// What counts towards a tenant's limit. Its listing has to show all of it, on queues and topics that it has.
    pub async fn charged_bytes(&self, tenant: TenantId) -> anyhow::Result<u64> {
        let totals = self.node.stored_bytes_by_tenant().await;
        let charged = totals.get(&tenant).copied().unwrap_or(0);
        let mut listing = self.node.storage_of(tenant).await;
        let catalogue = self.node.catalogue();
        listing.retain(|queue, _| {
            catalogue
                .get(*queue)
                .is_some_and(|record| record.tenant == tenant)
        });
        let listed: u64 = listing.values().map(|charge| charge.total()).sum();
        anyhow::ensure!(
            listed == charged,
            "{tenant} is charged {charged} bytes, and sees {listing:?}"
        );
        Ok(charged)
    }
}
