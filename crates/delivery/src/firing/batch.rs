//! Turns due timers into the events of one command.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crate::Allowances;
use crate::DuePage;
use crate::routing::Command;
use hikyaku_cluster::{CallError, LaneCopies, Node};
use hikyaku_metadata::QueueRecord;
use hikyaku_queue::{AfterTick, TickGuard};
use tokio::time::timeout;

use super::tick::{DueTick, TickError};
use crate::policy_work::charge_for_policies;
use crate::routing::{Routed, Routing, RoutingError};
use crate::{Delivery, EMIT_BODIES_MAX};

/// How many ticks are resolved before other tasks get the thread.
const TICKS_PER_YIELD: usize = 16;

/// A batch ends at this cost in the units of fair shares, so that signatures and patterns do not hold its slots for long.
const COST_MAX: usize = 512;

/// How many ticks are computed for one unit of that.
const STEPS_PER_COST: usize = 8;

/// How long a batch waits for a read barrier, which takes several round trips on a slow network.
const BARRIER_LIMIT: Duration = Duration::from_secs(10);

/// A tick is postponed by its lateness, within these bounds, in ms.
const POSTPONEMENT_MIN_MS: u64 = 1_000;
const POSTPONEMENT_MAX_MS: u64 = 60_000;

/// A tick is postponed if its copies through another tenant's topic would wait longer than this.
const COPY_DELAY_MAX: Duration = Duration::from_millis(POSTPONEMENT_MIN_MS);

/// No tick is postponed for its copies beyond this lateness, in ms. Events could otherwise keep the tick waiting until it
/// expires, which is after 60 s at the earliest. The remaining time covers pauses of up to 10 s between overdue batches.
const OVERDUE_MS: u64 = 30_000;

/// Consecutive ticks of a page; never empty.
#[derive(Default)]
pub(super) struct Batch<'a> {
    /// Each tick with the room for its copies.
    pub command: Command<Option<Allowances<'a>>>,
    /// The copies whose pace delays the next batch.
    pub copies: Vec<LaneCopies>,
    /// The copies whose pace only postpones later ticks for the topics of the same tenant.
    pub foreign_copies: Vec<LaneCopies>,
    /// Why a tick is postponed, if one is.
    pub postponement: Option<String>,
    /// For each tick that takes the place of skipped ones: its position, its timer, and their number.
    pub skips: Vec<(usize, Arc<str>, u32)>,
    cost: usize,
}

/// Why a batch changed no timer.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub(super) enum Stall {
    #[error("the timer of a changed rule has not been updated yet")]
    RuleChanged,
    #[error("the partition's leader is waiting for a recent change")]
    Outdated,
    #[error("the metadata leader is unreachable")]
    Metadata,
    #[error(transparent)]
    Call(#[from] CallError),
}

/// Resolves the ticks of one page.
struct Resolver<'a> {
    node: &'a Node,
    routing: Routing<'a>,
    /// Whether the catalogue is newer than the page; `None` until a tick depends on that.
    is_current: Option<bool>,
}

impl<'a> Batch<'a> {
    /// Takes ticks from position `first` while the command has room. One that cannot fire is postponed, so that it blocks
    /// no other, unless it waits for the metadata.
    pub async fn of(
        delivery: &'a Delivery,
        source: &QueueRecord,
        page: &DuePage,
        first: usize,
    ) -> Result<Self, Stall> {
        let node = &*delivery.node;
        let routing_cost = AtomicUsize::new(0);
        let mut resolver = Resolver {
            node,
            routing: Routing::new(delivery, source).counting_cost(&routing_cost),
            is_current: None,
        };
        let mut batch = Self::default();
        for stored in page.timers[first..].iter().take(EMIT_BODIES_MAX) {
            let timer = &stored.timer;
            let due = timer.next.expect("a due timer has a tick");
            let (tick_ms, mut skipped) = (due.at_ms, 0);
            let mut is_overdue = false;
            let mut copy_delay_ms = None;
            let resolved = match DueTick::of(node, source, stored, due, page.now_ms) {
                Ok(tick) => {
                    if let Some(fires) = tick.fires {
                        skipped = fires.skipped;
                        batch.cost += fires.steps() / STEPS_PER_COST;
                    }
                    is_overdue = tick.late_ms >= OVERDUE_MS;
                    let delay_max = (!is_overdue).then_some(COPY_DELAY_MAX);
                    resolver.routing = resolver.routing.with_copy_delay_max(delay_max);
                    let resolving = pin!(resolver.resolve(&tick));
                    let routed = charge_for_policies(resolving, |cost| batch.cost += cost).await;
                    match routed {
                        Ok(Some(routed)) => Ok((routed, tick.then)),
                        // A postponement would outlast the outage.
                        Ok(None) => return batch.unless_empty(Stall::Metadata),
                        Err(error @ RoutingError::Paced(delay)) => {
                            let remaining_ms = OVERDUE_MS.saturating_sub(tick.late_ms);
                            copy_delay_ms = Some(remaining_ms.min(delay.as_millis() as u64));
                            Err(error.to_string())
                        }
                        Err(error) => Err(error.to_string()),
                    }
                }
                Err(TickError::RuleChanged) => return batch.unless_empty(Stall::RuleChanged),
                Err(TickError::Unreadable) => Err("its definition cannot be read".to_owned()),
            };
            let admitted = match resolved {
                Ok((routed, _)) if !batch.command.has_room_for(&routed, page.command_bytes) => {
                    break;
                }
                Ok((mut routed, then)) => match delivery.admit_routed(&mut routed).await {
                    Ok(allowances) => Ok((routed, then, Some(allowances))),
                    Err(_) => {
                        Err("the tenant of a target is at its limit of stored bytes".to_owned())
                    }
                },
                Err(reason) => Err(reason),
            };
            let (mut routed, then, allowances) = admitted.unwrap_or_else(|reason| {
                batch.postponement = Some(format!("{}: {reason}", timer.key));
                let late_ms = page.now_ms.saturating_sub(tick_ms);
                let wait_ms = copy_delay_ms.unwrap_or(late_ms);
                let due_ms = page.now_ms + wait_ms.clamp(POSTPONEMENT_MIN_MS, POSTPONEMENT_MAX_MS);
                let due_ms = due_ms.max(tick_ms);
                (Routed::default(), AfterTick::Postpone { due_ms }, None)
            });
            if skipped > 0 && allowances.is_some() {
                batch
                    .skips
                    .push((batch.command.events.len(), Arc::clone(&timer.key), skipped));
            }
            routed.emission.guard = Some(TickGuard {
                key: timer.key.to_string(),
                version: timer.version,
                tick_ms,
                then,
            });
            for copies in routed.copies_of_tick(source.tenant) {
                if is_overdue || copies.owner == source.tenant {
                    batch.copies.push(copies);
                } else {
                    batch.foreign_copies.push(copies);
                }
            }
            batch.command.push(allowances, routed);
            if batch.cost + routing_cost.load(Ordering::Relaxed) >= COST_MAX {
                break;
            }
            if batch.command.events.len().is_multiple_of(TICKS_PER_YIELD) {
                tokio::task::yield_now().await;
            }
        }
        batch.unless_empty(Stall::Outdated)
    }

    fn unless_empty(self, stall: Stall) -> Result<Self, Stall> {
        if self.command.events.is_empty() {
            Err(stall)
        } else {
            Ok(self)
        }
    }
}

impl Resolver<'_> {
    /// Routes a tick, behind a read barrier if a target may have changed; `None` if that barrier does not pass.
    async fn resolve(&mut self, tick: &DueTick<'_>) -> Result<Option<Routed>, RoutingError> {
        loop {
            let routed = tick.route(&self.routing).await?;
            match (routed.needs_current_catalogue, self.is_current) {
                (false, _) | (true, Some(true)) => return Ok(Some(routed)),
                (true, Some(false)) => return Ok(None),
                // A barrier that cannot pass would hold a slot that other tenants' batches need.
                (true, None)
                    if !self.node.control().has_leader() || !self.node.has_recent_catalogue() =>
                {
                    self.is_current = Some(false);
                }
                (true, None) => {
                    let barrier = timeout(BARRIER_LIMIT, self.node.read_barrier()).await;
                    self.is_current = Some(matches!(barrier, Ok(Ok(_))));
                }
            }
        }
    }
}
