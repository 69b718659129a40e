//! Fires the due ticks of one source in one partition: a batch at a time, in the turns of its tenant.

use std::sync::Arc;
use std::time::Duration;

use crate::{EMIT_BODIES_MAX, PublishError};
use hikyaku_cluster::Node;
use hikyaku_metadata::QueueRecord;
use hikyaku_queue::{Emit, EmitError, PartitionId, QueueId, Report, SubscriptionId};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

use super::batch::{Batch, Stall};
use super::pacer::{PACED_BATCH_MAX, Pacer};
use super::rule_timers;
use crate::Delivery;

/// The id under which the statistics of a bus or schedule group have the last reason why its ticks waited.
pub const FIRING_STATUS: SubscriptionId = SubscriptionId([0; 16]);

/// The work of a tick as a number of bytes, for the cost of a turn.
const TICK_BYTES: usize = 4 << 10;
/// The shortest and the longest pause after a batch that changed nothing.
const RETRY_PAUSE: Duration = Duration::from_millis(20);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(2);
/// When the reason of a stall is first recorded, and how often from then on.
const REPORT_AFTER: Duration = Duration::from_millis(500);
const REPORT_INTERVAL: Duration = Duration::from_secs(30);

/// See the module.
pub(super) struct Runner {
    pub node: Arc<Node>,
    pub delivery: Arc<Delivery>,
    pub partition: PartitionId,
    pub source: QueueId,
    pub pacer: Arc<Pacer>,
    /// A batch holds one of each.
    pub tenant_slots: Arc<Semaphore>,
    pub partition_slots: Arc<Semaphore>,
}

/// A batch that has advanced or postponed timers.
struct Progress {
    copies: u32,
    /// See [`Batch::postponement`].
    postponement: Option<String>,
}

impl Runner {
    /// Runs until no tick is due, the source is held, or another node leads the partition.
    pub async fn run(self) {
        let (node, delivery) = (&*self.node, &*self.delivery);
        let [mut progress_at, mut report_at] = [Instant::now(); 2];
        let mut batch_max = EMIT_BODIES_MAX;
        while let Some(source) = self.current_source() {
            let mut count = delivery.count_due(&source, self.partition, batch_max);
            if count == 0 {
                return;
            }
            if node.is_contended(source.tenant) {
                count = count.min(PACED_BATCH_MAX);
                let weight = node.catalogue().limits_of(source.tenant).weight();
                self.pacer.wait(count, weight).await;
            }
            let (pause, reason) = match self.fire_in_turn(&source, count).await {
                Ok(Progress {
                    copies,
                    postponement,
                }) => {
                    (progress_at, batch_max) = (Instant::now(), EMIT_BODIES_MAX);
                    let paced = node.pace_copies(source.tenant, copies);
                    (paced.unwrap_or(RETRY_PAUSE_MAX), postponement)
                }
                Err(stall) => {
                    if matches!(stall, Stall::RuleChanged) {
                        rule_timers::reconcile(delivery, &source).await;
                    }
                    // A stall may last for days, so its attempts become small and rare.
                    batch_max = 1;
                    let stalled = progress_at.elapsed();
                    let reason = (stalled >= REPORT_AFTER).then(|| stall.to_string());
                    ((stalled / 4).clamp(RETRY_PAUSE, RETRY_PAUSE_MAX), reason)
                }
            };
            if let Some(reason) = reason.filter(|_| Instant::now() >= report_at) {
                report_at = Instant::now() + REPORT_INTERVAL;
                self.report(&source, &reason).await;
            }
            if !pause.is_zero() {
                sleep(pause).await;
            }
        }
    }

    /// `None` if it is deleted or held.
    fn current_source(&self) -> Option<Arc<QueueRecord>> {
        let source = self.node.catalogue().get(self.source);
        source.filter(|source| self.delivery.fires_ticks_of(source))
    }

    async fn fire_in_turn(&self, source: &QueueRecord, count: usize) -> Result<Progress, Stall> {
        let _tenant_slot = self.tenant_slots.acquire().await;
        let _partition_slot = self.partition_slots.acquire().await;
        let fire = Box::pin(self.fire(count));
        self.node
            .in_background_turn(source.tenant, count * TICK_BYTES, fire)
            .await
    }

    async fn fire(&self, count: usize) -> Result<Progress, Stall> {
        // It may have changed during the wait for the turn.
        let source = self.current_source().ok_or(Stall::Outdated)?;
        let page = self
            .delivery
            .read_due(&source, self.partition, count)
            .await?;
        let batch = Batch::of(&self.node, &self.delivery, &source, &page).await?;
        let emit = Emit {
            events: batch.events,
            backlog_max: self.delivery.config.backlog_messages,
            // The partition rejects the ticks of a rule that was disabled since.
            is_current: false,
        };
        let results = match self
            .delivery
            .emit(&source, self.partition, (emit, batch.bodies), false)
            .await
        {
            Ok(results) => results,
            Err(PublishError::Call(error)) => return Err(error.into()),
            Err(PublishError::Outdated | PublishError::BacklogFull(_)) => {
                return Err(Stall::Outdated);
            }
        };
        if results
            .iter()
            .all(|result| matches!(result, Err(EmitError::Stale | EmitError::Early)))
        {
            return Err(Stall::Outdated);
        }
        let mut errors = results.into_iter().filter_map(Result::err);
        let full = errors.find(|error| matches!(error, EmitError::BacklogFull(_)));
        Ok(Progress {
            copies: batch.copies,
            postponement: batch
                .postponement
                .or_else(|| full.map(|error| error.to_string())),
        })
    }

    /// The report is only for display, so it may be lost. It goes to another partition, which must not stall this one.
    async fn report(&self, source: &QueueRecord, reason: &str) {
        tracing::warn!(tenant = %source.tenant, source = source.own_name(), reason, "ticks are delayed");
        let report = Report {
            error: Some(format!("delayed: {reason}")),
            ..Report::new(FIRING_STATUS)
        };
        tokio::time::timeout(
            RETRY_PAUSE_MAX,
            self.delivery.report_deliveries(source, report),
        )
        .await
        .ok();
    }
}
