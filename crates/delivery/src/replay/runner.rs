//! Takes the steps of one replay in one partition: at its rate, and in the turns of the tenant that ordered it.

use std::sync::Arc;
use std::time::Duration;

use crate::RunningReplay;
use hikyaku_cluster::Node;
use hikyaku_metadata::QueueRecord;
use hikyaku_queue::{ReplayOrder, ReplayStep, Report};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::items;
use super::parties::Parties;
use crate::Delivery;

/// The most messages in one step, and the same while other tenants are active.
const PAGE_MAX: usize = 500;
const CONTENDED_PAGE_MAX: usize = 128;
/// The assumed size of a message, for the cost of a turn.
const MESSAGE_BYTES: usize = 2 << 10;
/// The steps per second of a replay with a rate, unless that is very low or high.
const STEPS_PER_SECOND: u32 = 10;
/// The shortest and the longest pause after a step that was not taken.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(1);
/// The pause of a replay that is held, and how often it records the reason.
const HELD_PAUSE: Duration = Duration::from_secs(5);
const REPORT_INTERVAL: Duration = Duration::from_secs(25);
/// How often a rate is divided again among the partitions that still have messages.
const SHARE_INTERVAL: Duration = Duration::from_secs(1);

/// See the module.
pub(super) struct Runner {
    pub node: Arc<Node>,
    pub delivery: Arc<Delivery>,
    pub replay: RunningReplay,
    /// Bounds the pages in memory; shared with other replays.
    pub pages: Arc<Semaphore>,
}

/// What became of a step.
enum Step {
    Taken {
        order: ReplayOrder,
        copies: u32,
    },
    /// Usually because earlier copies still wait, for which the relay records the reason.
    Rejected,
    /// None can be proposed, for this reason.
    Held(&'static str),
    /// It has failed the replay, for this reason.
    Failed(&'static str),
}

impl Runner {
    /// Takes steps until the replay has ended, or another node leads its partition.
    pub async fn run(self) {
        // The rate is unknown until the first page is read.
        let (mut page_max, mut partitions) = (1, 1);
        let [mut share_at, mut report_at, mut taken_at] = [Instant::now(); 3];
        while let Some(parties) = Parties::of(&self.node, self.replay) {
            let started = Instant::now();
            match self.step(&parties, page_max).await {
                None => return,
                Some(Step::Failed(reason)) => {
                    return self.report(&parties.source, reason.to_owned()).await;
                }
                Some(Step::Held(reason)) => {
                    if started >= report_at {
                        report_at = started + REPORT_INTERVAL;
                        self.report(&parties.source, format!("delayed: {reason}"))
                            .await;
                    }
                    sleep(HELD_PAUSE).await;
                }
                Some(Step::Rejected) => {
                    // A replay may wait for days, so its attempts become small and rare.
                    let pause = (taken_at.elapsed() / 4).clamp(RETRY_PAUSE, RETRY_PAUSE_MAX);
                    if pause > RETRY_PAUSE {
                        page_max = 1;
                    }
                    sleep(pause).await;
                }
                Some(Step::Taken { order, copies }) => {
                    (page_max, taken_at) = (PAGE_MAX, Instant::now());
                    let Some(rate) = order.rate else { continue };
                    if started >= share_at {
                        share_at = started + SHARE_INTERVAL;
                        partitions = self.running_partitions(&parties.source, &order).await;
                    }
                    page_max = ((rate / partitions / STEPS_PER_SECOND) as usize).clamp(1, PAGE_MAX);
                    sleep_until(
                        started + Duration::from_secs(1) * copies * partitions / rate.max(1),
                    )
                    .await;
                }
            }
        }
    }

    /// `None` once this node has no more steps to take.
    async fn step(&self, parties: &Parties, page_max: usize) -> Option<Step> {
        let (node, delivery, tenant) = (&self.node, &self.delivery, parties.requester);
        let _page = self.pages.acquire().await;
        let empty = delivery.read_history(self.replay, 0).await?;
        if parties.is_overdue(&empty) {
            let step = ReplayStep {
                has_failed: true,
                ..empty.step
            };
            return Some(match delivery.step_replay(self.replay, step).await {
                true => {
                    Step::Failed("the replay kept the archive too long beyond its retention period")
                }
                false => Step::Rejected,
            });
        }
        if parties.has_suspended(node) {
            return Some(Step::Held("a tenant of the replay is suspended"));
        }
        let page_max = match node.is_contended(tenant) {
            true => page_max.min(CONTENDED_PAGE_MAX),
            false => page_max,
        };
        let copy = self.copy_page(parties, page_max);
        node.in_background_turn(tenant, page_max * MESSAGE_BYTES, copy)
            .await
    }

    async fn copy_page(&self, parties: &Parties, page_max: usize) -> Option<Step> {
        let page = self.delivery.read_history(self.replay, page_max).await?;
        if page.messages.is_empty() && !page.step.is_last {
            return Some(Step::Held("a message or its encryption key cannot be read"));
        }
        let order = page.order;
        let Some(step) = items::step(&self.node, &self.delivery, parties, page).await else {
            return Some(Step::Rejected);
        };
        let copies = step.items.len() as u32;
        Some(match self.delivery.step_replay(self.replay, step).await {
            true => Step::Taken { order, copies },
            false => Step::Rejected,
        })
    }

    /// Records the last error of the replay or its subscription. That is only for display, so it may be lost.
    async fn report(&self, source: &QueueRecord, error: String) {
        let report = Report {
            error: Some(error),
            ..Report::new(self.replay.id)
        };
        self.delivery.report_deliveries(source, report).await.ok();
    }

    /// The partitions that share the rate: all of the queue's, if one does not respond in time.
    async fn running_partitions(&self, source: &QueueRecord, order: &ReplayOrder) -> u32 {
        match timeout(RETRY_PAUSE, self.delivery.replay_status(source, order)).await {
            Ok(Ok(status)) => status.running_partitions.max(1),
            Ok(Err(_)) | Err(_) => source.descriptor.visited().count().max(1) as u32,
        }
    }
}
