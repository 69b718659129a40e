//! The due ticks of the partitions that this node leads, for the task that fires them.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use hikyaku_cluster::CallError;
use hikyaku_metadata::{QueueRecord, TenantState};
use hikyaku_queue::{PartitionId, TimerQuery};

use super::emit::EMIT_BODIES_MAX;
use super::timers::{StoredTimer, up_to_bytes};
use crate::Delivery;

/// About the most bytes of definitions that are read for one command, and of its payloads and routes.
const COMMAND_BYTES: usize = 256 << 10;

/// A bus or schedule group that has due ticks in one partition.
#[derive(Clone, Debug)]
pub struct DueSource {
    /// The partition.
    pub partition: PartitionId,
    /// The bus or group.
    pub source: Arc<QueueRecord>,
    /// How long its earliest tick has been due.
    pub overdue_ms: u64,
}

/// The earliest due timers of a source in one partition.
#[derive(Debug, Default)]
pub struct DuePage {
    /// By the time at which they became due.
    pub timers: Vec<StoredTimer>,
    /// The partition's time of day, in ms since the epoch.
    pub now_ms: u64,
    /// The bytes from which a command takes no further tick.
    pub command_bytes: usize,
    /// The most commands that the page is meant for.
    pub commands: usize,
}

/// What this process has seen of ticks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TickStatistics {
    /// Ticks that were stored for their targets.
    pub fired: u64,
    /// Attempts that ended with a postponement.
    pub postponed: u64,
    /// Ticks that were too late to fire.
    pub skipped: u64,
    /// How long the earliest unfired tick has been due, except those of suspended tenants.
    pub lateness_ms: u64,
}

impl Delivery {
    /// Waits until a partition that this node leads has a due tick, which it reports about once per second.
    pub async fn wait_for_ticks(&self) -> Vec<DueSource> {
        self.node.wakeups().ticks.notified().await;
        self.due_sources()
    }

    /// Waits until this node has begun to lead a partition since the previous call.
    pub async fn wait_for_election(&self) {
        self.node.wakeups().elected.notified().await;
    }

    /// Whether the ticks of a bus or group fire. Otherwise they stay due.
    pub fn fires_ticks_of(&self, source: &QueueRecord) -> bool {
        let tenant = self.node.catalogue().tenant(source.tenant);
        tenant.is_none_or(|tenant| tenant.state == TenantState::Active)
            && !source.is_restoring()
            && !source.descriptor.paused.queue
    }

    /// How many timers of a source are due in a partition, up to `max`; 0 if another node leads it.
    pub fn count_due(&self, source: &QueueRecord, partition: PartitionId, max: usize) -> usize {
        let count = self.node.router().partition(partition).and_then(|handle| {
            let (queue, now_ms) = (source.descriptor.id, handle.ticks_due_until_ms()?);
            Some(
                handle
                    .group()
                    .with_machine(|machine| machine.0.due_ticks(queue, now_ms).take(max).count()),
            )
        });
        count.unwrap_or(0)
    }

    /// Reads up to `max` of these timers.
    pub async fn read_due(
        &self,
        source: &QueueRecord,
        partition: PartitionId,
        max: usize,
    ) -> Result<DuePage, CallError> {
        let handle = self.node.router().partition(partition);
        let Some((now_ms, handle)) =
            handle.and_then(|handle| Some((handle.ticks_due_until_ms()?, handle)))
        else {
            return Ok(DuePage::default());
        };
        let command_bytes = COMMAND_BYTES.min(self.node.peers().batch_bytes());
        let commands = max.div_ceil(EMIT_BODIES_MAX);
        let queue = source.descriptor.id;
        let timers = handle.group().with_machine(|machine| {
            let due = machine.0.due_ticks(queue, now_ms).take(max);
            up_to_bytes(due, commands * command_bytes)
        });
        let timers = self.with_definitions(partition, timers).await?;
        Ok(DuePage {
            timers,
            now_ms,
            command_bytes,
            commands,
        })
    }

    /// Whether this node's replica of a bus's home partition has timers of the bus.
    pub fn has_rule_timers(&self, bus: &QueueRecord) -> bool {
        let home = self.node.router().partition(bus.descriptor.spread[0]);
        home.is_some_and(|home| {
            home.group()
                .with_machine(|machine| machine.0.timer_count(bus.descriptor.id) > 0)
        })
    }

    /// All timers of a bus. Unlike [`Delivery::list_timers`], this needs only its home partition.
    pub async fn rule_timers(&self, bus: &QueueRecord) -> Result<Vec<StoredTimer>, CallError> {
        let mut all: Vec<StoredTimer> = Vec::new();
        loop {
            let query = TimerQuery::Page {
                prefix: String::new(),
                after: all.last().map(|stored| stored.timer.key.to_string()),
                is_enabled: None,
                max: u32::MAX,
            };
            let list = self
                .read_timers(bus, &bus.descriptor.spread[..1], &query, usize::MAX)
                .await?;
            all.extend(list.timers);
            if !list.has_more {
                return Ok(all);
            }
        }
    }

    /// The counts of this process, and the lateness in the partitions that it leads.
    pub fn tick_statistics(&self) -> TickStatistics {
        let firing = &self.firing;
        let late = self.due_sources().into_iter();
        TickStatistics {
            fired: firing.fired.load(Ordering::Relaxed),
            postponed: firing.postponed.load(Ordering::Relaxed),
            skipped: firing.skipped.load(Ordering::Relaxed),
            lateness_ms: late.map(|due| due.overdue_ms).max().unwrap_or(0),
        }
    }

    fn due_sources(&self) -> Vec<DueSource> {
        let mut sources = Vec::new();
        for handle in self.node.partitions() {
            let Some(now_ms) = handle.ticks_due_until_ms() else {
                continue;
            };
            let due: Vec<_> = handle.group().with_machine(|machine| {
                let ticks = machine.0.next_ticks();
                ticks.take_while(|(due_ms, _)| *due_ms <= now_ms).collect()
            });
            sources.extend(due.into_iter().filter_map(|(due_ms, queue)| {
                let source = self.node.catalogue().get(queue)?;
                self.fires_ticks_of(&source).then(|| DueSource {
                    partition: handle.partition(),
                    source,
                    overdue_ms: now_ms - due_ms,
                })
            }));
        }
        sources
    }
}
