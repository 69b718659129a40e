//! Passes the delivery turn among the partitions of a queue with limits. `hikyaku_queue::TurnCommand` has the protocol.
//!
//! A partition that delivers nothing asks the leader of the queue's first partition, which runs a job while such requests arrive. So an
//! idle queue costs nothing, and no handover involves the metadata. The protocol is safe with any number of jobs: that there is one
//! only makes the order fair.

mod choice;
mod handover;

use std::sync::Arc;
use std::time::Duration;

use hikyaku_metadata::{GroupKey, TenantId};
use hikyaku_queue::{PartitionId, QueueId};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use crate::jobs::{Job, JobLimits, Jobs, Step};
use crate::limits::background::Background;
use crate::metadata::cluster_view::ClusterView;
use choice::{Choice, Rounds};
use handover::{HandoverError, Partitions};

/// A job ends after this long without a request. Partitions with waiting polls ask every second.
const IDLE_LIMIT: Duration = Duration::from_secs(3);
/// How often partitions that are blocked by others get the turn without a change there.
const RETRY_BLOCKED_INTERVAL: Duration = Duration::from_secs(5);
/// A handover of several pages is followed by a turn that is at least so many times as long.
const LONG_HANDOVER_FACTOR: u32 = 4;

/// Passes the turn of one queue.
#[derive(Clone)]
struct TurnJob {
    view: Arc<ClusterView>,
    queue: QueueId,
    home: PartitionId,
    requested: Arc<Notify>,
    requested_at: Instant,
    rounds: Rounds,
    forgotten_at: Instant,
    /// When to look again without a request.
    due_in: Option<Duration>,
    /// The reserved time to take the turn from a partition that still has messages, and that partition.
    preemption: Option<(Instant, PartitionId)>,
}

/// Starts the requested jobs. Runs until it is dropped.
pub async fn supervise_turns(view: Arc<ClusterView>) {
    let (mut jobs, mut numbers) = (Jobs::new(Arc::clone(&view)), 0_u64..);
    loop {
        let new_jobs =
            view.turn_requests
                .new_jobs()
                .await
                .into_iter()
                .map(|(queue, home, requested)| TurnJob {
                    view: Arc::clone(&view),
                    queue,
                    home,
                    requested,
                    requested_at: Instant::now(),
                    rounds: Rounds::default(),
                    forgotten_at: Instant::now(),
                    due_in: Some(Duration::ZERO),
                    preemption: None,
                });
        jobs.start(
            new_jobs
                .zip(&mut numbers)
                .map(|(job, number)| (number, job)),
        );
    }
}

/// How many turns must pass after a preemption in a queue with so many partitions. A cost above 1 grows the tenant's share.
fn preemption_cost(background: &Background, tenant: TenantId, partitions: usize) -> u32 {
    let cost = background
        .share(tenant)
        .map_or(1, |share| (partitions as f64 / 2.0 / share) as u32);
    if cost > 1 {
        background.note_limited(tenant);
    }
    cost.max(1)
}

impl Job for TurnJob {
    const NAME: &'static str = "delivery_turn";
    const LIMITS: JobLimits = JobLimits {
        items: 1,
        contended_items: 1,
        item_bytes: 8 << 10,
        tenant_steps: 2,
        stall_pauses: (Duration::from_millis(10), Duration::from_secs(1)),
    };

    fn group(&self) -> GroupKey {
        GroupKey::Partition(self.home)
    }

    fn tenant(&self) -> Option<TenantId> {
        let record = self
            .view
            .catalogue
            .get(self.queue)
            .filter(|_| self.view.router.leads(self.home));
        Some(record?.tenant)
    }

    async fn prepare(&mut self, _: usize) -> Option<usize> {
        let due_in = self.due_in.take();
        let is_requested = timeout(due_in.unwrap_or(IDLE_LIMIT), self.requested.notified())
            .await
            .is_ok();
        if is_requested {
            self.requested_at = Instant::now();
        }
        if self.forgotten_at.elapsed() >= RETRY_BLOCKED_INTERVAL {
            self.forgotten_at = Instant::now();
            self.rounds.forget_attempts();
        }
        let partitions = self
            .view
            .catalogue
            .get(self.queue)?
            .descriptor
            .visited()
            .count();
        (is_requested || due_in.is_some()).then_some(partitions)
    }

    async fn step(&mut self, _: usize) -> Step {
        let Some(record) = self.view.catalogue.get(self.queue) else {
            return Step::Done;
        };
        let partitions = Partitions {
            router: &self.view.router,
            queue: &record.descriptor,
        };
        let result = async {
            if let Some((at, holder)) = self.preemption
                && at > Instant::now()
                && partitions.is_delivering(holder).await
            {
                return Ok((Duration::ZERO, Some(at - Instant::now())));
            }
            let statuses = partitions.statuses().await?;
            let started = Instant::now();
            Ok::<_, HandoverError>(
                match self.rounds.choose(record.descriptor.version, &statuses) {
                    Choice::Wait(due_in) => (Duration::ZERO, due_in),
                    Choice::Grant { to, is_refresh } => {
                        if let Some(holder) =
                            self.rounds.busy_holder(&statuses).filter(|_| !is_refresh)
                        {
                            let reserved = self.preemption.take().map(|(at, _)| at);
                            let at = reserved.unwrap_or_else(|| {
                                let cost = preemption_cost(
                                    &self.view.background,
                                    record.tenant,
                                    statuses.len(),
                                );
                                self.view
                                    .turn_requests
                                    .reserve_preemption(record.tenant, cost)
                            });
                            if at > Instant::now() {
                                self.preemption = Some((at, holder));
                                return Ok((Duration::ZERO, Some(at - started)));
                            }
                        }
                        let pages = partitions.hand_over(to, is_refresh, &statuses).await?;
                        self.rounds.granted(to, &statuses);
                        (
                            started.elapsed() * LONG_HANDOVER_FACTOR * u32::from(pages > 1),
                            Some(Duration::ZERO),
                        )
                    }
                },
            )
        };
        match result.await {
            Ok((pause, due_in)) => {
                self.due_in = due_in;
                Step::Progress(pause, None)
            }
            Err(error) => {
                self.due_in = (self.requested_at.elapsed() < IDLE_LIMIT).then_some(Duration::ZERO);
                Step::Stalled(matches!(error, HandoverError::Call(..)).then(|| error.to_string()))
            }
        }
    }

    async fn report(&self, error: String) {
        tracing::warn!(queue = ?self.queue, error, "failed to pass the delivery turn of a queue with limits; retrying");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn preemptions_regain_their_rate_while_no_other_tenant_is_delayed() {
        let background = Background::default();
        let mut costs = Vec::new();
        for _ in 0..20 {
            background.inform([TenantId::SYSTEM]);
            costs.push(preemption_cost(&background, TenantId::DEFAULT, 32));
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        assert_eq!([costs[0], costs[19]], [16, 1], "{costs:?}");
    }
}
