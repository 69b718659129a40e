//! Replays, for the gateway, which reads the bodies of a history and decides where each goes.

use bytes::Bytes;
use futures_util::future::try_join_all;
use hikyaku_cluster::extension::{Request, unexpected};
use hikyaku_cluster::{CallError, ControlError};
use hikyaku_metadata::{
    Attributes, Feature, QueueRecord, ReplaceReplay, SetAttributes, SetAttributesError,
};
use hikyaku_queue::{
    HeldOutage, Name, Operation, PartitionId, QueueId, QueueOptions, ReplayOrder, ReplayProgress,
    ReplayState, ReplayStep, Reply, STEP_MS_MAX, SubscriptionId,
};

use crate::Delivery;

/// About the most bytes of bodies in a page of up to `messages` messages.
///
/// A page of few messages is small in bytes too, because any number of tenants may hold such a page at once.
fn page_bytes(messages: usize) -> usize {
    const MESSAGE_BYTES: usize = 2 << 10;
    const SMALLEST_PAGE_BYTES: usize = 256 << 10;
    const LARGEST_PAGE_BYTES: usize = 2 << 20;
    messages
        .saturating_mul(MESSAGE_BYTES)
        .clamp(SMALLEST_PAGE_BYTES, LARGEST_PAGE_BYTES)
}

/// How far an effective time can be from the wall clocks, in ms.
const EFFECTIVE_TIME_ERROR_MS: u64 = 500;

/// A replay that needs steps in one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RunningReplay {
    /// The partition.
    pub partition: PartitionId,
    /// The queue or topic whose history it reads.
    pub source: QueueId,
    /// See [`ReplayOrder::id`].
    pub id: SubscriptionId,
}

/// The next messages of a replay.
#[derive(Debug)]
pub struct HistoryPage {
    /// The replay.
    pub order: ReplayOrder,
    /// See [`hikyaku_queue::ReplayPage::last_before_order`].
    pub last_before_order: Name,
    /// Each with its name, its time of day in ms since the epoch, and its body.
    pub messages: Vec<(Name, u64, Bytes)>,
    /// When the oldest message of the history was sent, in ms since the epoch.
    pub oldest_ms: Option<u64>,
    /// The partition's time of day, in ms since the epoch.
    pub now_ms: u64,
    /// The step that passes them all, still without items.
    pub step: ReplayStep,
}

/// The progress of a replay over all partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplayStatus {
    /// Its state.
    pub state: ReplayState,
    /// Messages that have reached their queue; for a subscription, their outbox.
    pub copied: u64,
    /// About how many messages are still to be read or delivered.
    pub remaining: u64,
    /// The partitions in which it is running.
    pub running_partitions: u32,
}

impl Delivery {
    /// Replaces the order in this record of a queue. Returns `false` if another request has replaced it first, which is
    /// detected only from [`Feature::ExclusiveReplays`] on.
    pub async fn replace_replay(
        &self,
        source: &QueueRecord,
        order: ReplayOrder,
    ) -> Result<bool, ControlError<SetAttributesError>> {
        let (queue, order) = (source.descriptor.id, ReplayOrder::encode_all(vec![order]));
        if !self
            .node
            .catalogue()
            .formats()
            .supports(Feature::ExclusiveReplays)
        {
            let mut attributes = Attributes::default();
            attributes.tagged.set(QueueOptions::REPLAYS, order);
            self.node
                .set_attributes(SetAttributes { queue, attributes })
                .await?;
            return Ok(true);
        }
        let current = source.descriptor.extensions.get(QueueOptions::REPLAYS);
        let current = current.map(<[u8]>::to_vec);
        let Some(version) = self
            .node
            .control()
            .execute(ReplaceReplay {
                queue,
                current,
                order,
            })
            .await?
        else {
            return Ok(false);
        };
        self.node.control().wait_delivered(queue, version).await?;
        Ok(true)
    }

    /// Waits until a partition that this node leads has a running replay, which it reports about once per second.
    pub async fn wait_for_replays(&self) -> Vec<RunningReplay> {
        self.node.wakeups().replays.notified().await;
        let led = self
            .node
            .partitions()
            .into_iter()
            .filter(|it| it.leadership().serving);
        let running = led.flat_map(|handle| {
            let (partition, group) = (handle.partition(), handle.group());
            let replays = group.with_machine(|machine| machine.0.running_replays());
            replays.into_iter().map(move |(source, id)| RunningReplay {
                partition,
                source,
                id,
            })
        });
        running.collect()
    }

    /// Reads up to `max` next messages; `None` once the replay has ended or another node leads its partition. The page is
    /// empty and not the last if the next body cannot be read, or its key is unavailable.
    pub async fn read_history(&self, replay: RunningReplay, max: usize) -> Option<HistoryPage> {
        let handle = self.node.router().partition(replay.partition);
        let handle = handle.filter(|it| it.leadership().serving)?;
        let group = handle.group();
        let (page, outage) = group.with_machine(|machine| {
            let page = machine.0.replay_page(replay.source, replay.id, max);
            (page, machine.0.held_outage())
        });
        let page = page?;
        let bodies = handle
            .read_published(page.names.iter().copied(), page_bytes(max))
            .await;
        let mut messages = Vec::with_capacity(bodies.len());
        for (index, (name, (mut at_ms, mut body))) in page.names.iter().zip(bodies).enumerate() {
            // The body has the time before a step of the clocks. Its history has already found it to be in the period.
            if page
                .stepped_times_ms
                .get(index)
                .is_some_and(|stepped_ms| stepped_ms.abs_diff(at_ms) > STEP_MS_MAX / 2)
            {
                at_ms = page.order.from_ms;
            }
            if latest_time_ms(outage, *name, at_ms) >= page.order.from_ms {
                at_ms = at_ms.max(page.order.from_ms);
            }
            if self.node.keys().open_unless_lost(&mut body).await.is_err() {
                break;
            }
            messages.push((*name, at_ms, body));
        }
        Some(HistoryPage {
            order: page.order,
            last_before_order: page.last_before_order,
            oldest_ms: page.oldest_ms,
            now_ms: handle.ticks_due_until_ms()?,
            step: ReplayStep {
                id: replay.id,
                started_ms: page.order.started_ms,
                after: page.after,
                through: messages.last().map_or(page.after, |(name, ..)| *name),
                items: Vec::new(),
                is_last: page.is_last && messages.len() == page.names.len(),
                has_failed: false,
            },
            messages,
        })
    }

    /// Proposes a step. Returns whether it was taken; if not, the page has to be read again after a pause.
    pub async fn step_replay(&self, replay: RunningReplay, step: ReplayStep) -> bool {
        let request = Request::new(replay.partition, replay.source, Operation::Replay(step));
        matches!(self.node.router().call(&request).await, Ok(it) if it.reply == Reply::Recorded)
    }

    /// Reads the progress of all replays in each partition of a queue or topic. That includes a removed replay that still
    /// copies the messages that it has withheld.
    pub async fn read_replays(
        &self,
        source: &QueueRecord,
    ) -> Result<Vec<ReplayProgress>, CallError> {
        let read = |partition| async move {
            let request = self.node.request(source, partition, Operation::ReadReplays);
            match self.node.router().call(&request).await?.reply {
                Reply::Replays(replays) => Ok(replays),
                reply => Err(unexpected(&reply)),
            }
        };
        let all = try_join_all(source.descriptor.visited().map(read)).await?;
        Ok(all.into_iter().flatten().collect())
    }

    /// Reads the progress of a replay that the record orders from the leaders of its partitions.
    pub async fn replay_status(
        &self,
        source: &QueueRecord,
        order: &ReplayOrder,
    ) -> Result<ReplayStatus, CallError> {
        let all = self.read_replays(source).await?.into_iter();
        let mut status = ReplayStatus {
            state: ReplayState::Completed,
            copied: 0,
            remaining: 0,
            running_partitions: 0,
        };
        for progress in all.filter(|it| (it.id, it.started_ms) == (order.id, order.started_ms)) {
            status.state = status.state.max(progress.state);
            status.copied += progress.copied.saturating_sub(progress.waiting);
            status.remaining += progress.remaining + progress.waiting;
            status.running_partitions += u32::from(progress.state == ReplayState::Running);
        }
        Ok(status)
    }
}

/// The latest time at which a message with the time of day `at_ms` may have been sent, by the clock that ordered the replay.
fn latest_time_ms(outage: Option<HeldOutage>, name: Name, at_ms: u64) -> u64 {
    outage
        .filter(|outage| name.index >= outage.first_index)
        .map_or(at_ms, |outage| {
            at_ms + outage.length_ms + EFFECTIVE_TIME_ERROR_MS
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_messages_of_the_hold_may_be_later_than_their_date() {
        let name = |index| Name { index, ordinal: 0 };
        let outage = HeldOutage {
            first_index: 2,
            length_ms: 60_000,
        };
        let times = |outage| [1, 2].map(|index| latest_time_ms(outage, name(index), 1_000));
        assert_eq!(times(Some(outage)), [1_000, 61_500]);
        assert_eq!(times(None), [1_000, 1_000]);
    }
}
