//! Metering on a running node: reporting, sampling of stored bytes, the roll-up, and queries.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use hikyaku_cluster::PartitionHandle;
use hikyaku_metadata::{Feature, TenantId, TenantRecord, TenantState};
use hikyaku_queue::PartitionId;
use hikyaku_tasks::Task;
use tokio::sync::Mutex;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};

use super::counts::{HOUR_MS, Rows, UsageKey};
use super::query::{Sources, UsageQuery, UsageRow};
use super::reporter::Reporter;
use super::store::{Journals, ReadJournals, UsageError};
use crate::Records;
use crate::journal::{JournalEntry, JournalError, JournalId, JournalPosition, PositionMap};

/// How often counts are reported, and so how much a crash loses.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// After how many failed reports in a row the log warns. A failover causes fewer.
const FAILURES_BEFORE_WARNING: u64 = 5;

/// How often the metadata leader reads the new reports and stores closed hours.
const ROLL_UP_INTERVAL: Duration = Duration::from_secs(60);

/// How long the last report may delay a graceful shutdown.
const FINAL_REPORT_LIMIT: Duration = Duration::from_secs(2);

/// The pause between two attempts to append the last report.
const FINAL_REPORT_PAUSE: Duration = Duration::from_millis(100);

/// How long after its start a process keeps counts that it cannot report yet: a new cluster serves before it is finalized.
const FINALIZATION_WAIT: Duration = Duration::from_secs(10);

/// The time for which one sample of stored bytes stands. It divides an hour.
const SAMPLE_MINUTES: u64 = 5;

/// The metering tasks of a process. Dropping it cancels them.
pub struct Metering {
    reporting: Arc<Mutex<Reporting>>,
    tasks: [Task; 2],
}

/// Reports the usage that this process observes.
struct Reporting {
    records: Arc<Records>,
    reporter: Reporter,
    started: Instant,
    /// The last interval that this process sampled.
    sampled: BTreeMap<PartitionId, u64>,
}

/// The journals of a restored cluster, as that cluster read them.
struct RestoredCluster<'a> {
    records: &'a Records,
    cluster: u128,
    positions: Arc<PositionMap>,
}

impl Metering {
    /// Starts the tasks.
    pub fn start(records: Arc<Records>) -> Self {
        let reporting = Arc::new(Mutex::new(Reporting {
            records: Arc::clone(&records),
            reporter: Reporter::new(records.node.entropy().draw_nonzero_u64()),
            started: Instant::now(),
            sampled: BTreeMap::new(),
        }));
        let supervisor = records.node.supervisor();
        let tasks = [
            supervisor.spawn_restarting("usage_reports", reporting.clone(), async |reporting| {
                reporting.lock().await.run().await
            }),
            supervisor.spawn_restarting("usage_roll_up", records.clone(), roll_up),
        ];
        Self { reporting, tasks }
    }

    /// Reports the remaining counts and ends the tasks. Call it after the last response, and before the node stops.
    pub async fn stop(self) {
        Task::stop_all(self.tasks).await;
        let mut reporting = self.reporting.lock().await;
        if timeout(FINAL_REPORT_LIMIT, reporting.finish())
            .await
            .is_err()
        {
            tracing::warn!("failed to store the last usage report before shutdown");
        }
    }
}

impl Reporting {
    async fn run(&mut self) {
        let mut ticks = interval(REPORT_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut failures = 0;
        loop {
            ticks.tick().await;
            let Err(error) = self.report().await else {
                failures = 0;
                continue;
            };
            failures += 1;
            if failures == FAILURES_BEFORE_WARNING {
                tracing::warn!(%error, "failed to store usage counts; they wait in memory, and a restart loses them");
            } else {
                tracing::debug!(%error, "failed to store a usage report; retrying");
            }
        }
    }

    async fn finish(&mut self) {
        while self.report().await.is_err() {
            sleep(FINAL_REPORT_PAUSE).await;
        }
    }

    async fn report(&mut self) -> Result<(), JournalError> {
        let records = &*Arc::clone(&self.records);
        let clock = records.node.clock();
        self.reporter.flush(records, clock.elapsed()).await?;
        records.meter().merge_deleted(|tenant| {
            let record = records.node.catalogue().tenant(tenant);
            record.is_some_and(|record| record.state == TenantState::Deleted)
        });
        if !is_finalized(records) {
            if self.started.elapsed() > FINALIZATION_WAIT {
                drop(records.meter().take());
            }
            return Ok(());
        }
        self.reporter
            .add(records.meter().take(), None, clock.elapsed());
        self.sample();
        self.reporter.flush(records, clock.elapsed()).await
    }

    /// Samples each partition that this node leads once per interval. It waits for the middle of the interval, so that
    /// the report is appended in the interval's hour.
    fn sample(&mut self) {
        const INTERVAL_MS: u64 = SAMPLE_MINUTES * 60_000;
        let clock = self.records.node.clock();
        let now_ms = clock.wall_ms();
        if now_ms % INTERVAL_MS < INTERVAL_MS / 2 {
            return;
        }
        let interval = now_ms / INTERVAL_MS;
        for handle in self.records.node.partitions() {
            let partition = handle.partition();
            let leads = handle.leadership().serving && !handle.is_cut_off();
            if leads && self.sampled.insert(partition, interval) != Some(interval) {
                let sample = Some((partition.0.into(), interval));
                let rows = stored_rows(&self.records, &handle);
                self.reporter.add(rows, sample, clock.elapsed());
            }
        }
    }
}

/// One interval of storage for each tenant's queue with messages in a partition.
fn stored_rows(records: &Records, partition: &PartitionHandle) -> Rows {
    let mut rows = Rows::new();
    for (queue, charge) in partition.charges(records.node.catalogue()) {
        let record = records.node.catalogue().get(queue);
        if let Some(record) = record.filter(|it| it.tenant != TenantId::SYSTEM) {
            let (tenant, queue) = (record.tenant, record.name.clone());
            let row = rows.entry(UsageKey { tenant, queue }).or_default();
            row.quantities.byte_minutes = charge.total().saturating_mul(SAMPLE_MINUTES);
        }
    }
    rows
}

async fn roll_up(records: Arc<Records>) {
    let records = &*records;
    loop {
        sleep(ROLL_UP_INTERVAL).await;
        if records.node.control().leads().is_none() || !is_finalized(records) {
            continue;
        }
        let mut history = records.usage_history.lock().await;
        if let Err(error) = history.roll_up(records, current_hour(records)).await {
            tracing::warn!(%error, "failed to roll up usage; retrying");
        }
    }
}

fn is_finalized(records: &Records) -> bool {
    records
        .node
        .catalogue()
        .formats()
        .supports(Feature::Journals)
}

fn current_hour(records: &Records) -> u64 {
    records.node.clock().wall_ms() / HOUR_MS
}

impl Records {
    /// The first rows that a query selects, including every acknowledged report.
    pub fn usage(&self, query: UsageQuery) -> BoxFuture<'_, Result<Vec<UsageRow>, UsageError>> {
        Box::pin(async move {
            // A new cluster is finalized within seconds. Otherwise the journal reports whether the level or a leader is missing.
            self.node.wait_for_level(Feature::Journals.level()).await;
            let current_hour = current_hour(self);
            let mut history = self.usage_history.lock().await;
            let mut restored = Vec::new();
            let clusters = self.restored_clusters();
            let is_restoring =
                !clusters.is_empty() && !self.node.catalogue().unfinished_restores().is_empty();
            for (cluster, restored_at_ms) in clusters {
                let journals = RestoredCluster {
                    records: self,
                    cluster,
                    positions: Arc::clone(&history.restored_positions),
                };
                let snapshot = history.restored_snapshot(cluster, &journals).await?;
                restored.push((journals, snapshot, restored_at_ms / HOUR_MS));
            }
            let close_before = query.hours.end.min(current_hour);
            let snapshot = history.snapshot(self, close_before).await?;
            drop(history);
            let tenants = self.billed_tenants(&query);
            let sources = Sources {
                journals: self,
                snapshot,
                restored,
                is_restoring,
                tenants,
                current_hour,
            };
            query.run(sources).await
        })
    }

    /// The next tenants that existed in the range of a query for totals. The default tenant and those of the configuration have
    /// no time of creation, so they count only with a plan.
    fn billed_tenants(&self, query: &UsageQuery) -> Vec<(TenantId, Option<u64>)> {
        if query.period_hours.is_some() || query.by_queue {
            return Vec::new();
        }
        let range_ms = || query.hours.start * HOUR_MS..query.hours.end * HOUR_MS;
        let existed = |record: &TenantRecord| {
            let has_lived = if record.label_history.is_empty() {
                !record.state.is_gone() && record.created_at_ms < range_ms().end
            } else {
                // The oldest labels may have been evicted.
                let unknown_ms = record.created_at_ms..record.label_history.start_ms();
                unknown_ms.contains(&range_ms().end.saturating_sub(1))
                    || record.label_history.during(range_ms()).next().is_some()
            };
            (record.was_created() && has_lived) || record.plans.during(range_ms()).next().is_some()
        };
        let after = query.after.as_ref().map(|(_, key)| key.tenant);
        let catalogue = self.node.catalogue();
        let records = match query.tenant {
            Some(only) => Vec::from_iter(
                catalogue
                    .tenant(only)
                    .filter(|record| after < Some(only) && existed(record)),
            ),
            None => catalogue.tenants_after(after, query.limit, existed),
        };
        let arrival =
            |record: &TenantRecord| record.arrival.map(|arrival| arrival.billed_ms / HOUR_MS);
        records
            .iter()
            .map(|record| (record.tenant, arrival(record)))
            .collect()
    }
}

impl Journals for Records {
    async fn append(&self, journal: JournalId, bodies: Vec<Bytes>) -> Result<(), JournalError> {
        self.journal_append(journal, bodies).await
    }
}

impl ReadJournals for Records {
    async fn read(
        &self,
        journal: JournalId,
        after: JournalPosition,
        limit: usize,
    ) -> Result<Vec<JournalEntry>, JournalError> {
        self.journal_read(journal, after, limit).await
    }
}

impl ReadJournals for RestoredCluster<'_> {
    async fn read(
        &self,
        journal: JournalId,
        after: JournalPosition,
        limit: usize,
    ) -> Result<Vec<JournalEntry>, JournalError> {
        let Some(journal) = self.records.restored_journal(journal, self.cluster) else {
            return Ok(Vec::new());
        };
        journal.read_original(after, limit, &self.positions).await
    }
}
