//! Fires the due ticks of one bus or schedule group in one partition, a page at a time.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::Allowances;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use hikyaku_cluster::extension::{Job, JobLimits, Step};
use hikyaku_metadata::{GroupKey, QueueRecord, TenantId};
use hikyaku_queue::{Emit, EmitError, PartitionId, QueueId, Report, SubscriptionId};

use super::batch::{Batch, Stall};
use super::pacer::{PACED_BATCH_MAX, Pacer};
use super::rule_timers;
use crate::{Delivery, EMIT_BODIES_MAX, PublishError};

/// The id under which the statistics of a bus or schedule group have the last reason why its ticks waited.
pub const FIRING_STATUS: SubscriptionId = SubscriptionId([0; 16]);

/// The longest pause during a stall.
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// The most commands of one step. Together they fill the largest batch of the relay.
const STEP_COMMANDS_MAX: usize = 6;

/// What a stored batch requires of its job.
struct Stored {
    pause: Duration,
    /// Why some ticks are delayed.
    delay_reason: Option<String>,
}

/// Runs until no tick is due, the source is held, or another node leads the partition.
#[derive(Clone)]
pub(super) struct TickJob {
    pub delivery: Arc<Delivery>,
    pub partition: PartitionId,
    pub source: QueueId,
    pub pacer: Arc<Pacer>,
    /// Whether the last step met a timer that differs from its rule.
    pub has_outdated_timer: bool,
}

impl Job for TickJob {
    const NAME: &'static str = "tick";
    const LIMITS: JobLimits = JobLimits {
        items: STEP_COMMANDS_MAX * EMIT_BODIES_MAX,
        contended_items: PACED_BATCH_MAX,
        item_bytes: 4 << 10,
        tenant_steps: 2,
        stall_pauses: (Duration::from_millis(20), PAUSE_MAX),
    };
    const IS_PACED: bool = true;

    fn group(&self) -> GroupKey {
        GroupKey::Partition(self.partition)
    }

    fn tenant(&self) -> Option<TenantId> {
        Some(self.current_source()?.tenant)
    }

    async fn prepare(&mut self, items_max: usize) -> Option<usize> {
        let (node, source) = (&self.delivery.node, self.current_source()?);
        if std::mem::take(&mut self.has_outdated_timer) {
            rule_timers::reconcile(&self.delivery, &source).await;
        }
        let count = self.delivery.count_due(&source, self.partition, items_max);
        if count > 0
            && let Some(share) = node.background().share(source.tenant)
        {
            let weight = node.catalogue().limits_of(source.tenant).weight();
            if self.pacer.wait(count, f64::from(weight) * share).await {
                node.background().note_limited(source.tenant);
            }
        }
        (count > 0).then_some(count)
    }

    async fn step(&mut self, items: usize) -> Step {
        Box::pin(self.fire(items)).await.unwrap_or_else(|stall| {
            self.has_outdated_timer = matches!(stall, Stall::RuleChanged);
            Step::Stalled(Some(stall.to_string()))
        })
    }

    async fn report(&self, reason: String) {
        let Some(source) = self.current_source() else {
            return;
        };
        tracing::warn!(tenant = %source.tenant, source = source.own_name(), reason, "ticks are delayed");
        let report = Report {
            error: Some(format!("delayed: {reason}")),
            ..Report::new(FIRING_STATUS)
        };
        self.delivery.report_deliveries(&source, report).await.ok();
    }
}

impl TickJob {
    /// `None` if it is deleted or held.
    fn current_source(&self) -> Option<Arc<QueueRecord>> {
        let source = self.delivery.node.catalogue().get(self.source);
        source.filter(|source| self.delivery.fires_ticks_of(source))
    }

    /// Resolves each batch while the earlier ones are stored, so that a step waits for about one commit.
    async fn fire(&self, count: usize) -> Result<Step, Stall> {
        let delivery = &*self.delivery;
        // It may have changed during the wait for the turn.
        let source = self.current_source().ok_or(Stall::Outdated)?;
        let page = delivery.read_due(&source, self.partition, count).await?;
        let mut storing = FuturesUnordered::new();
        let mut results = Vec::new();
        let mut position = 0;
        for _ in 0..page.commands {
            let mut resolving = pin!(Batch::of(delivery, &source, &page, position));
            let resolved = loop {
                tokio::select! {
                    biased;
                    Some(result) = storing.next() => results.push(result),
                    resolved = &mut resolving => break resolved,
                }
            };
            match resolved {
                Ok(batch) => {
                    position += batch.command.events.len();
                    storing.push(self.store(&source, batch));
                }
                Err(stall) => {
                    results.push(Err(stall));
                    break;
                }
            }
            if position == page.timers.len() || self.current_source().is_none() {
                break;
            }
        }
        while let Some(result) = storing.next().await {
            results.push(result);
        }
        let stored = results.into_iter().reduce(merge).ok_or(Stall::Outdated)??;
        Ok(Step::Progress(stored.pause, stored.delay_reason))
    }

    async fn store(&self, source: &QueueRecord, mut batch: Batch<'_>) -> Result<Stored, Stall> {
        let delivery = &*self.delivery;
        let node = &*delivery.node;
        let emit = Emit {
            events: batch.command.events,
            backlog_max: self.delivery.config.backlog_messages,
            // The partition rejects the ticks of a rule that was disabled since.
            is_current: false,
        };
        let results = match self
            .delivery
            .emit(source, self.partition, (emit, batch.command.bodies), false)
            .await
            .inspect_err(|error| {
                batch
                    .command
                    .labels
                    .iter_mut()
                    .flatten()
                    .for_each(|allowances| allowances.cancel_unless_stored(error))
            }) {
            Ok(results) => results,
            Err(PublishError::Call(error)) => return Err(error.into()),
            Err(PublishError::Outdated | PublishError::BacklogFull(_)) => {
                return Err(Stall::Outdated);
            }
        };
        for (allowances, result) in batch.command.labels.iter_mut().zip(&results) {
            allowances
                .iter_mut()
                .filter(|_| result.is_err())
                .for_each(Allowances::cancel);
        }
        drop((batch.command.labels, batch.command.memory));
        for (_, name, skipped) in batch
            .skips
            .iter()
            .filter(|(position, ..)| results[*position].is_ok())
        {
            delivery
                .firing
                .skipped
                .fetch_add((*skipped).into(), Ordering::Relaxed);
            if delivery.log_limit.allows(source.tenant) {
                tracing::warn!(tenant = %source.tenant, source = source.own_name(), %name, skipped, "skipped ticks that were over 15 minutes late");
            }
        }
        if results
            .iter()
            .all(|result| matches!(result, Err(EmitError::Stale | EmitError::Early)))
        {
            return Err(Stall::Outdated);
        }
        let mut errors = results.into_iter().filter_map(Result::err);
        let full = errors.find(|error| matches!(error, EmitError::BacklogFull(_)));
        let weight = node.catalogue().limits_of(source.tenant).weight();
        let background = node.background();
        let pause = background.pace_stored(source.tenant, weight, &batch.copies);
        background.pace_stored(source.tenant, weight, &batch.foreign_copies);
        let reason = batch
            .postponement
            .or_else(|| full.map(|error| error.to_string()));
        Ok(Stored {
            pause,
            delay_reason: reason,
        })
    }
}

/// A step has progressed if any batch was stored. The next step meets a lasting stall again.
fn merge(first: Result<Stored, Stall>, second: Result<Stored, Stall>) -> Result<Stored, Stall> {
    match (first, second) {
        (Ok(first), Ok(second)) => Ok(Stored {
            pause: first.pause.max(second.pause),
            delay_reason: first.delay_reason.or(second.delay_reason),
        }),
        (first, second) => first.or(second),
    }
}
