//! Ends the handovers of FIFO queues, on the metadata leader.
//!
//! It asks the partitions of each former spread what they still have, and stores that in the queue's descriptor. The other
//! partitions then release the message groups that have nothing left behind. Everything here may be repeated without harm.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_metadata::{Command, GroupKey, HandoverReported, Metadata, QueueRecord, TenantId};
use hikyaku_queue::{
    Descriptor, FormerSpread, GroupFilter, HandoverQuery, Operation, PartitionId, QueueId,
    Remainder, Remainders, Reply,
};
use hikyaku_raft::until_tick;
use tokio::time::{Instant, timeout};

use crate::jobs::{Job, JobLimits, Jobs, Step};
use crate::metadata::cluster_view::ClusterView;
use crate::router::Request;

/// How often to look for handovers when the metadata has not changed.
const INTERVAL: Duration = Duration::from_secs(1);

/// The least pause after a step while messages remain. Each change of a remainder is a new descriptor for all partitions.
const PAUSE: Duration = Duration::from_millis(200);

/// What each group of the fullest partition adds to the pause. A report then takes about a hundredth of that partition's time.
const PAUSE_PER_GROUP: Duration = Duration::from_micros(25);

/// The longest pause while messages remain.
const PAUSE_MAX: Duration = Duration::from_secs(3);

/// The pause while only deduplication ids remain.
const LONG_PAUSE: Duration = Duration::from_secs(5);

/// The least and the most time until a bitmap of the same groups is stored again, with another salt.
const RESALT_MIN: Duration = Duration::from_secs(2);
const RESALT_MAX: Duration = Duration::from_secs(60);

/// How long a partition may take: one without a leader must not keep the job's slot.
const QUERY_LIMIT: Duration = Duration::from_secs(5);

/// Follows the handovers of one queue, until it changes its spread again.
#[derive(Clone)]
struct Handover {
    view: Arc<ClusterView>,
    queue: QueueId,
    generation: u64,
    home: PartitionId,
    /// When a remainder was last stored, or the job began.
    reported_at: Instant,
    /// Doubles with each report that changes only a salt.
    resalt_after: Duration,
}

/// What the partitions of a queue have responded.
struct Responses {
    /// The remainder of each former generation whose partitions have all responded.
    remainders: BTreeMap<u64, Remainder>,
    /// The most message groups in one partition.
    groups_max: u64,
}

/// Starts a job for each queue with a handover whenever this node leads the metadata. Runs until it is dropped.
pub async fn supervise_handovers(view: Arc<ClusterView>) {
    let mut synced = view.catalogue.watch_synced();
    let mut jobs = Jobs::new(Arc::clone(&view));
    loop {
        synced.borrow_and_update();
        let job_of = |record: &QueueRecord| {
            let job = Handover {
                view: Arc::clone(&view),
                queue: record.descriptor.id,
                generation: record.descriptor.generation_number(),
                home: record.descriptor.spread[0],
                reported_at: Instant::now(),
                resalt_after: RESALT_MIN,
            };
            ((job.queue, job.generation), job)
        };
        let all = |metadata: &Metadata| Vec::from_iter(metadata.handing_over().map(job_of));
        let due = view
            .control
            .leads()
            .and_then(|_| view.control.with_metadata(all));
        jobs.start(due.unwrap_or_default());
        timeout(until_tick(INTERVAL), synced.changed()).await.ok();
    }
}

impl Job for Handover {
    const NAME: &'static str = "handover";
    const LIMITS: JobLimits = JobLimits {
        items: 1,
        contended_items: 1,
        item_bytes: 16 << 10,
        tenant_steps: 4,
        stall_pauses: (PAUSE, LONG_PAUSE),
    };

    fn group(&self) -> GroupKey {
        GroupKey::Partition(self.home)
    }

    fn tenant(&self) -> Option<TenantId> {
        self.with_record(|record| record.tenant)
    }

    async fn prepare(&mut self, _: usize) -> Option<usize> {
        Some(1)
    }

    async fn step(&mut self, _: usize) -> Step {
        let Some(descriptor) = self.with_record(|record| record.descriptor.clone()) else {
            return Step::Done;
        };
        let mut formers = descriptor.former_spreads();
        if formers
            .last()
            .is_some_and(|latest| latest.remainder == Remainder::UNKNOWN)
        {
            tracing::trace!(target: "crash_point", "handover_begun");
        }
        formers.retain(|former| former.remainder != Remainder::NOTHING);
        let Responses {
            remainders,
            groups_max,
        } = self.read_remainders(&descriptor, &formers).await;
        if remainders.is_empty() {
            return Step::Stalled(None);
        }
        let mut has_progressed = false;
        let mut has_other_salt = false;
        let mut holds_messages = false;
        for former in &formers {
            let stored = &former.remainder;
            let found = remainders.get(&former.generation).unwrap_or(stored);
            holds_messages |= found.groups != GroupFilter::NONE;
            if differs_only_by_salt(found, stored) {
                has_other_salt = true;
            } else {
                has_progressed |= found != stored;
            }
        }
        let groups = u32::try_from(groups_max).unwrap_or(u32::MAX);
        let pause = match holds_messages {
            true => (PAUSE + PAUSE_PER_GROUP.saturating_mul(groups)).min(PAUSE_MAX),
            false => LONG_PAUSE,
        };
        if has_progressed {
            self.resalt_after = RESALT_MIN;
        } else if has_other_salt && self.reported_at.elapsed() >= self.resalt_after {
            self.resalt_after = (2 * self.resalt_after).min(RESALT_MAX);
        } else {
            return Step::Progress(pause, None);
        }
        tracing::trace!(target: "crash_point", "handover_remainders_read");
        let report = HandoverReported {
            queue: self.queue,
            generation: self.generation,
            remainders,
        };
        if !self
            .view
            .control
            .execute_as_leader(Command::HandoverReported(report))
            .await
        {
            return Step::Stalled(None);
        }
        tracing::trace!(target: "crash_point", "handover_remainders_stored");
        self.reported_at = Instant::now();
        Step::Progress(pause, None)
    }

    async fn report(&self, _: String) {}
}

impl Handover {
    /// `None` once this job is over.
    fn with_record<T>(&self, read: impl FnOnce(&QueueRecord) -> T) -> Option<T> {
        self.view.control.leads()?;
        self.view.control.with_metadata(|metadata| {
            let record = metadata.queue(self.queue)?;
            let descriptor = &record.descriptor;
            let is_current =
                descriptor.is_handing_over() && descriptor.generation_number() == self.generation;
            is_current.then(|| read(record))
        })?
    }

    /// The current partitions are asked too, for the number of their groups.
    async fn read_remainders(
        &self,
        descriptor: &Descriptor,
        formers: &[FormerSpread],
    ) -> Responses {
        let salt = descriptor.version;
        let partitions = formers.iter().flat_map(|former| &former.partitions);
        let partitions = BTreeSet::from_iter(partitions.chain(&descriptor.spread));
        let queries = partitions.into_iter().map(async |partition| {
            let query = Operation::QueryHandover(HandoverQuery::Remainders { salt });
            let request = Request {
                descriptor_version: descriptor.version,
                ..Request::new(*partition, self.queue, query)
            };
            let routed = timeout(QUERY_LIMIT, self.view.router.call(&request)).await;
            match routed.ok()?.ok()?.reply {
                Reply::Remainders(found) if found.generation == self.generation => {
                    Some((*partition, found))
                }
                _ => None,
            }
        });
        let mut responses: BTreeMap<PartitionId, Remainders> =
            join_all(queries).await.into_iter().flatten().collect();
        let groups_max = responses
            .values()
            .map(|found| found.groups)
            .max()
            .unwrap_or(0);
        let totals = formers.iter().filter_map(|former| {
            let mut total = Remainder::NOTHING;
            for partition in &former.partitions {
                if let Some(remainder) = responses
                    .get_mut(partition)?
                    .formers
                    .remove(&former.generation)
                {
                    total.add(remainder, salt);
                }
            }
            Some((former.generation, total))
        });
        Responses {
            remainders: totals.collect(),
            groups_max,
        }
    }
}

/// A remainder only shrinks, so two with the same count have the same groups.
fn differs_only_by_salt(found: &Remainder, stored: &Remainder) -> bool {
    let is_bitmap = |remainder: &Remainder| matches!(remainder.groups, GroupFilter::Bitmap { .. });
    is_bitmap(found)
        && is_bitmap(stored)
        && (found.group_count, found.has_ids) == (stored.group_count, stored.has_ids)
}
