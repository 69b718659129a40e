//! Connects this process to the collectors, and runs its own collector.

use std::collections::BTreeSet;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use hikyaku_cluster::extension::{SampleCollector, millis};
use hikyaku_cluster::{Catalogue, Node};
use hikyaku_metadata::{GroupKey, QueueRole, TenantId};
use hikyaku_proto::node as wire;
use hikyaku_queue::{PartitionId, QueueId};
use hikyaku_tasks::{Mutex, blocking};

use super::collector::{Collector, Queues};
use super::slots::{Slot, slot_at};
use super::snapshot;
use super::traffic::{ServedRequest, TrafficCounter};

/// The series may use this fraction of the budget for queue state, in addition to it.
const BUDGET_DIVISOR: usize = 16;

/// Their limit under a tiny budget, in bytes.
const BYTES_MIN: usize = 1 << 20;

/// How long a reader waits for a collector. A person is waiting, and the others have the same data.
const READ_LIMIT: Duration = Duration::from_millis(700);

/// This process's part in the time series.
pub struct TimeSeries {
    node: Arc<Node>,
    /// The wall-clock time at which the elapsed time was zero.
    origin_ms: u64,
    pub(super) traffic: TrafficCounter,
    collector: Mutex<Collector>,
    bytes: AtomicUsize,
    bytes_max: usize,
}

impl TimeSeries {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        let bytes_max = (node.state_bytes_max() / BUDGET_DIVISOR).max(BYTES_MIN);
        let clock = node.clock();
        Self {
            origin_ms: clock.wall_ms().saturating_sub(millis(clock.elapsed())),
            node,
            traffic: TrafficCounter::default(),
            collector: Mutex::new(Collector::new(bytes_max)),
            bytes: AtomicUsize::new(0),
            bytes_max,
        }
    }

    /// Counts a request that this process has served.
    pub fn count(&self, request: &ServedRequest) {
        self.traffic.record(request);
    }

    /// The memory that the series on this node use.
    pub fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    /// The limit of [`Self::bytes`].
    pub fn bytes_max(&self) -> usize {
        self.bytes_max
    }

    /// Writes the series on this node. Blocks.
    pub fn save(&self, cluster: u128, writer: impl io::Write) -> io::Result<()> {
        let collector = self.collector.lock();
        snapshot::write(writer, cluster, slot_at(self.now_ms()), &collector)
    }

    /// Replaces the series on this node with saved ones. The time since they were saved is a gap. Blocks.
    pub fn load(&self, cluster: u128, reader: impl io::Read) -> io::Result<()> {
        let loaded = snapshot::read(reader, cluster, slot_at(self.now_ms()), self.bytes_max)?;
        self.bytes.store(loaded.bytes(), Ordering::Relaxed);
        *self.collector.lock() = loaded;
        Ok(())
    }

    /// The wall clock, without its jumps since this process started.
    pub(super) fn now_ms(&self) -> u64 {
        self.origin_ms + millis(self.node.clock().elapsed())
    }

    fn collectors(&self) -> Vec<u64> {
        let replicas = self.node.catalogue().replicas(GroupKey::Metadata);
        let members = replicas
            .iter()
            .flat_map(|replicas| replicas.members.values());
        members.map(|member| member.node).collect()
    }

    /// Sends a report to every collector. Returns the partitions whose next sample has to be full.
    pub(super) async fn publish(
        self: &Arc<Self>,
        report: &wire::SamplesRequest,
        limit: Duration,
    ) -> BTreeSet<u32> {
        let responses = self.collectors().into_iter().map(|node| async move {
            match node == self.node.id() {
                true => Some(Arc::clone(self).record(report.clone()).await),
                false => self
                    .node
                    .peers()
                    .report_samples(node, report.clone(), limit)
                    .await
                    .ok(),
            }
        });
        let responses = join_all(responses).await.into_iter().flatten();
        responses
            .flat_map(|response| response.full_samples_needed)
            .collect()
    }

    /// The responses of the collectors that can be reached.
    pub(super) async fn read_all(
        self: &Arc<Self>,
        request: wire::TimeSeriesRequest,
    ) -> Vec<wire::TimeSeriesResponse> {
        let responses = self.collectors().into_iter().map(|node| async move {
            match node == self.node.id() {
                true => Some(Arc::clone(self).read(request).await),
                false => self
                    .node
                    .peers()
                    .time_series(node, request, READ_LIMIT)
                    .await
                    .ok(),
            }
        });
        join_all(responses).await.into_iter().flatten().collect()
    }

    /// Ends a slot. `running` has the other processes that this one hears from, including those of older releases.
    pub(super) async fn close(self: &Arc<Self>, slot: Slot, mut running: BTreeSet<u64>) {
        let (collectors, bytes_max) = (self.collectors(), self.bytes_max);
        // Loaded series must outlast a rebuild of the catalogue.
        if collectors.is_empty() {
            return;
        }
        running.insert(self.node.id());
        // A minority cannot tell whether the others are down, or serve clients without it.
        if !self.node.control().has_leader() {
            running.extend(&collectors);
        }
        let is_collector = collectors.contains(&self.node.id());
        self.with_collector(move |collector, queues| match is_collector {
            true => collector.close(slot, running, queues),
            false => *collector = Collector::new(bytes_max),
        })
        .await;
    }

    /// Runs off the threads that serve requests, because a job may visit every series.
    async fn with_collector<T: Send + 'static>(
        self: &Arc<Self>,
        job: impl FnOnce(&mut Collector, &Catalogue) -> T + Send + 'static,
    ) -> T {
        let this = Arc::clone(self);
        blocking(move || {
            run_or_reset(&this.collector, this.bytes_max, |collector| {
                let result = job(collector, this.node.catalogue());
                this.bytes.store(collector.bytes(), Ordering::Relaxed);
                result
            })
        })
        .await
    }
}

/// Runs a job under the collector's lock. A panic discards the series instead of poisoning the lock.
///
/// All collectors get the same reports and queries, so poison would stop every metadata replica at once.
fn run_or_reset<T>(
    collector: &Mutex<Collector>,
    bytes_max: usize,
    job: impl FnOnce(&mut Collector) -> T,
) -> T {
    let mut collector = collector.lock();
    let result = catch_unwind(AssertUnwindSafe(|| job(&mut collector)));
    if result.is_err() {
        *collector = Collector::new(bytes_max);
    }
    drop(collector);
    result.unwrap_or_else(|panic| resume_unwind(panic))
}

impl SampleCollector for TimeSeries {
    fn record(
        self: Arc<Self>,
        report: wire::SamplesRequest,
    ) -> BoxFuture<'static, wire::SamplesResponse> {
        let now_ms = self.now_ms();
        Box::pin(async move {
            self.with_collector(move |collector, queues| collector.record(&report, now_ms, queues))
                .await
        })
    }

    fn read(
        self: Arc<Self>,
        request: wire::TimeSeriesRequest,
    ) -> BoxFuture<'static, wire::TimeSeriesResponse> {
        let now_ms = self.now_ms();
        Box::pin(async move {
            self.with_collector(move |collector, queues| collector.read(&request, now_ms, queues))
                .await
        })
    }
}

impl Queues for Catalogue {
    fn owner(&self, queue: QueueId) -> Option<TenantId> {
        let record = self.get(queue)?;
        (record.tenant != TenantId::SYSTEM && record.role() == QueueRole::Queue)
            .then_some(record.tenant)
    }

    fn partitions(&self, queue: QueueId) -> Vec<PartitionId> {
        self.get(queue)
            .map_or_else(Vec::new, |record| record.descriptor.visited().collect())
    }

    fn highest(&self) -> QueueId {
        self.highest_queue()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_in_the_collector_does_not_stop_the_process() {
        let collector = Mutex::new(Collector::new(BYTES_MIN));
        let outcome = catch_unwind(|| {
            run_or_reset::<()>(&collector, BYTES_MIN, |_| panic!("injected"));
        });
        assert!(outcome.is_err());
        assert_eq!(collector.lock().bytes(), Collector::new(BYTES_MIN).bytes());
    }
}
