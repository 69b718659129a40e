//! Takes the steps of one replay in one partition, at its rate.

use std::sync::Arc;
use std::time::Duration;

use crate::Allowances;
use hikyaku_cluster::Node;
use hikyaku_cluster::extension::{Job, JobLimits, Step};
use hikyaku_metadata::{GroupKey, SubscriptionState, TenantId};
use hikyaku_queue::ReplayItem;
use hikyaku_queue::{ReplayOrder, ReplayStep, Report};
use tokio::time::{Instant, sleep_until, timeout};

use super::items;
use super::parties::Parties;
use crate::{Delivery, RunningReplay};

/// The steps per second of a replay with a rate, unless that is very low or high.
const STEPS_PER_SECOND: u32 = 10;

/// How often a rate is divided again among the partitions that still have messages, and how long these may take to respond.
const SHARE_INTERVAL: Duration = Duration::from_secs(1);
const SHARE_LIMIT: Duration = Duration::from_millis(100);

/// How long a replay waits for the relay before it counts as stalled.
const RELAY_WAIT_MAX: Duration = Duration::from_millis(500);

/// Runs until the replay has ended, or another node leads its partition.
#[derive(Clone)]
pub(super) struct ReplayJob {
    delivery: Arc<Delivery>,
    replay: RunningReplay,
    /// The most messages that its rate allows in a step.
    page_max: usize,
    /// The partitions that share the rate, and when they are counted again.
    partitions: u32,
    share_at: Instant,
    step_began: Instant,
    /// The order and the number of copies of the last step, if it was taken.
    taken: Option<(ReplayOrder, u32)>,
    has_failed: bool,
}

impl Job for ReplayJob {
    const NAME: &'static str = "replay";
    /// Large steps keep a replay fast while commits are slow. At the smallest share they are small, because other
    /// tenants' commands may have to wait for them.
    const LIMITS: JobLimits = JobLimits {
        items: 2_000,
        contended_items: 128,
        item_bytes: 2 << 10,
        tenant_steps: 2,
        stall_pauses: (Duration::from_millis(100), Duration::from_secs(1)),
    };

    fn group(&self) -> GroupKey {
        GroupKey::Partition(self.replay.partition)
    }

    fn tenant(&self) -> Option<TenantId> {
        Some(Parties::of(&self.delivery.node, self.replay)?.requester)
    }

    async fn prepare(&mut self, items_max: usize) -> Option<usize> {
        if self.has_failed {
            let error = "the replay kept the archive too long beyond its retention period";
            self.set_last_error(error.to_owned()).await;
            return None;
        }
        if let Some((order, copies)) = self.taken.take() {
            self.pace(&order, copies).await?;
            timeout(RELAY_WAIT_MAX, self.wait_for_relay()).await.ok();
        }
        self.step_began = Instant::now();
        Some(items_max.min(self.page_max))
    }

    async fn step(&mut self, items: usize) -> Step {
        self.copy_page(items).await.unwrap_or(Step::Done)
    }

    async fn report(&self, reason: String) {
        self.set_last_error(format!("delayed: {reason}")).await;
    }
}

impl ReplayJob {
    pub fn new(delivery: &Arc<Delivery>, replay: RunningReplay) -> Self {
        Self {
            delivery: Arc::clone(delivery),
            replay,
            // The rate is unknown until the first page is read.
            page_max: 1,
            partitions: 1,
            share_at: Instant::now(),
            step_began: Instant::now(),
            taken: None,
            has_failed: false,
        }
    }

    /// `None` once this node has no more steps to take. A rejected step has no reason to report: usually earlier copies
    /// still wait, for which the relay records one.
    async fn copy_page(&mut self, page_max: usize) -> Option<Step> {
        let (node, delivery, replay) = (&*self.delivery.node, &*self.delivery, self.replay);
        let held = |reason: &str| Some(Step::Stalled(Some(reason.to_owned())));
        let parties = Parties::of(node, replay)?;
        let empty = delivery.read_history(replay, 0).await?;
        if parties.is_overdue(&empty) {
            let failure = ReplayStep {
                has_failed: true,
                ..empty.step
            };
            self.has_failed = delivery.step_replay(replay, failure).await;
            if self.has_failed {
                warn_of_failure(delivery, &parties, "it kept the archive too long");
            }
            return Some(Step::Stalled(None));
        }
        if !node.has_recent_catalogue() {
            return held("the metadata leader is unreachable");
        }
        if parties.has_suspended(node) {
            return held("a tenant of the replay is suspended");
        }
        if self.is_backlog_full() {
            return Some(Step::Stalled(None));
        }
        let page = delivery.read_history(replay, page_max).await?;
        if page.messages.is_empty() && !page.step.is_last {
            return held("a message or its encryption key cannot be read");
        }
        let order = page.order;
        let Some(mut step) = items::step(delivery, &parties, page).await else {
            return Some(Step::Stalled(None));
        };
        let Some(mut allowances) = admit(delivery, &mut step).await else {
            return held("the queue's owner is at its limit of stored bytes");
        };
        let (copies, is_failure) = (step.items.len() as u32, step.has_failed);
        if !delivery.step_replay(replay, step).await {
            allowances.cancel();
            return Some(Step::Stalled(None));
        }
        if is_failure && !has_unsubscribed(node, &order) {
            warn_of_failure(delivery, &parties, "its queue is missing or denies it");
        }
        self.taken = Some((order, copies));
        Some(Step::Progress(Duration::ZERO, None))
    }

    /// Whether the next step would be rejected, because too many earlier copies are still in outboxes.
    fn is_backlog_full(&self) -> bool {
        let RunningReplay {
            partition,
            source,
            id,
        } = self.replay;
        self.delivery
            .node
            .router()
            .partition(partition)
            .is_some_and(|handle| {
                let group = handle.group();
                group.with_machine(|machine| machine.0.is_replay_backlog_full(source, id))
            })
    }

    async fn wait_for_relay(&self) {
        let Some(handle) = self.delivery.node.router().partition(self.replay.partition) else {
            return;
        };
        let mut applied = handle.group().watch_applied();
        while self.is_backlog_full() {
            if applied.changed().await.is_err() {
                return;
            }
        }
    }

    /// Waits for as long as these copies take at the replay's rate, and sizes the next page.
    async fn pace(&mut self, order: &ReplayOrder, copies: u32) -> Option<()> {
        let Some(rate) = order.rate else {
            self.page_max = usize::MAX;
            return Some(());
        };
        if self.step_began >= self.share_at {
            self.share_at = self.step_began + SHARE_INTERVAL;
            let source = self.delivery.node.catalogue().get(self.replay.source)?;
            let status = self.delivery.replay_status(&source, order);
            self.partitions = match timeout(SHARE_LIMIT, status).await {
                Ok(Ok(status)) => status.running_partitions.max(1),
                Ok(Err(_)) | Err(_) => source.descriptor.visited().count().max(1) as u32,
            };
        }
        self.page_max = (rate / self.partitions / STEPS_PER_SECOND).max(1) as usize;
        let length = Duration::from_secs(1) * copies * self.partitions / rate.max(1);
        sleep_until(self.step_began + length).await;
        Some(())
    }

    /// Records the last error of the replay or its subscription.
    async fn set_last_error(&self, error: String) {
        let report = Report {
            error: Some(error),
            ..Report::new(self.replay.id)
        };
        if let Some(source) = self.delivery.node.catalogue().get(self.replay.source) {
            self.delivery.report_deliveries(&source, report).await.ok();
        }
    }
}

/// Whether the order is that of a subscription that has ended, and so wants no more messages.
fn has_unsubscribed(node: &Node, order: &ReplayOrder) -> bool {
    let subscription = node.catalogue().subscription(order.id);
    order.target.is_none()
        && subscription.is_none_or(|record| record.state != SubscriptionState::Confirmed)
}

/// A subscription gets what is published during its replay only through that replay.
fn warn_of_failure(delivery: &Delivery, parties: &Parties, reason: &str) {
    if delivery.log_limit.allows(parties.requester) {
        tracing::warn!(tenant = %parties.requester, source = parties.source.own_name(), reason, "a replay has failed; start another to get the messages that it has not delivered");
    }
}

/// Shortens a step to the copies that their receiver has room for; `None` if the first has none. A replay can wait, so it
/// neither skips nor dead-letters for that reason.
async fn admit<'a>(delivery: &'a Delivery, step: &mut ReplayStep) -> Option<Allowances<'a>> {
    let receiver = |item: &ReplayItem| item.target.as_ref().ok().copied().or(item.dead_letter);
    let receivers: Vec<_> = step.items.iter().filter_map(receiver).collect();
    let mut allowances = delivery.allowances(&receivers).await;
    let is_full = |item: &ReplayItem| {
        receiver(item)
            .is_some_and(|target| !allowances.take_for_replay(&target, item.size_bytes.into()))
    };
    if let Some(count) = step.items.iter().position(is_full) {
        // A history that has taken the whole allowance is replayed a message at a time.
        let first = &step.items[0];
        let takes_first = || {
            receiver(first)
                .is_some_and(|target| allowances.take_if_idle(&target, first.size_bytes.into()))
        };
        let count = if count == 0 {
            usize::from(takes_first())
        } else {
            count
        };
        step.items.truncate(count);
        (step.through, step.is_last) = (step.items.last()?.name, false);
    }
    Some(allowances)
}
