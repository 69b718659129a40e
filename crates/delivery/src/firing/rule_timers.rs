//! Keeps one timer for each enabled, scheduled rule, in the home partition of its bus.
//!
//! Timers are read first, then the rules behind a barrier, and each change requires the version that was read. So a slow
//! or former leader never replaces a timer with an older one. A timer that differs from its rule does not fire.
//!
//! Each bus has its own job, so a slow bus delays no other.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::Delivery;
use crate::StoredTimer;
use bytes::Bytes;
use futures_util::future::join_all;

use hikyaku_cluster::extension::{Job, JobLimits, Step};
use hikyaku_metadata::{GroupKey, QueueRecord, RuleRecord, RuleSchedule, SourceKind, TenantId};
use hikyaku_queue::{Feature, FormatLevel, PartitionId, PutTimer, QueueId, Tick, TimerCondition};
use hikyaku_scheduler::expression::{Expression, Zone};
use hikyaku_tasks::Mutex;
use tokio::time::sleep;

/// The shortest time between two rounds, each of which visits every bus.
const ROUND_INTERVAL: Duration = Duration::from_secs(1);

/// The Raft term and the descriptor version at which each bus was reconciled.
type Reconciled = Arc<Mutex<BTreeMap<QueueId, (u64, u64)>>>;

/// Runs until the timers of a bus match its rules, the bus is held, or another node leads its home partition.
#[derive(Clone)]
struct RuleTimersJob {
    delivery: Arc<Delivery>,
    bus: QueueId,
    home: PartitionId,
    reconciled: Reconciled,
}

/// Reconciles the buses that this node leads after each election and each change of the catalogue.
pub(crate) async fn maintain(delivery: Arc<Delivery>) {
    let mut synced = delivery.node.catalogue().watch_synced();
    let mut jobs = delivery.node.jobs();
    let reconciled = Reconciled::default();
    loop {
        synced.borrow_and_update();
        let outdated = outdated_buses(&delivery, &reconciled);
        let is_complete = outdated.is_empty();
        jobs.start(outdated.into_iter().map(|bus| {
            let job = RuleTimersJob {
                delivery: Arc::clone(&delivery),
                bus: bus.descriptor.id,
                home: bus.descriptor.spread[0],
                reconciled: Arc::clone(&reconciled),
            };
            (job.bus, job)
        }));
        sleep(ROUND_INTERVAL).await;
        if is_complete {
            tokio::select! {
                biased;
                () = delivery.wait_for_election() => {}
                // The sender belongs to the catalogue, so it is never gone.
                _ = synced.changed() => {}
            }
        }
    }
}

impl Job for RuleTimersJob {
    const NAME: &'static str = "rule_timers";
    const LIMITS: JobLimits = JobLimits {
        items: 1,
        contended_items: 1,
        item_bytes: 4 << 10,
        tenant_steps: 4,
        stall_pauses: (ROUND_INTERVAL, ROUND_INTERVAL),
    };

    fn group(&self) -> GroupKey {
        GroupKey::Partition(self.home)
    }

    fn tenant(&self) -> Option<TenantId> {
        let (bus, _) = self.led_bus()?;
        Some(bus.tenant)
    }

    async fn prepare(&mut self, _: usize) -> Option<usize> {
        Some(1)
    }

    async fn step(&mut self, _: usize) -> Step {
        let Some((bus, term)) = self.led_bus() else {
            return Step::Done;
        };
        if Box::pin(reconcile(&self.delivery, &bus)).await.is_none() {
            return Step::Stalled(None);
        }
        let state = (term, bus.descriptor.version);
        self.reconciled.lock().insert(self.bus, state);
        Step::Done
    }

    async fn report(&self, _: String) {}
}

impl RuleTimersJob {
    /// The bus and the term of its home partition; `None` once this job is over.
    fn led_bus(&self) -> Option<(Arc<QueueRecord>, u64)> {
        let bus = self.delivery.node.catalogue().get(self.bus)?;
        let term = led_term(&self.delivery, &bus)?;
        Some((bus, term))
    }
}

/// The schedule of a rule that needs a timer.
pub(super) fn active_schedule(rule: &RuleRecord) -> Option<&RuleSchedule> {
    rule.schedule.as_ref().filter(|_| rule.is_enabled)
}

/// The body of a rule's timer, version 1. It is compared, never parsed.
pub(super) fn definition(schedule: &RuleSchedule) -> Bytes {
    format!("\x01{} {}", schedule.since_ms, schedule.expression).into()
}

/// Returns the first tick of a rule after a time, which precedes the rule if the clocks were set back.
pub(super) fn ticks_of(schedule: &RuleSchedule) -> impl Fn(u64) -> Option<u64> + use<> {
    let (expression, since_ms) = (
        Expression::parse_for_rule(&schedule.expression).ok(),
        schedule.since_ms,
    );
    move |after_ms| {
        let expression = expression.as_ref()?;
        expression.next_after(after_ms, expression.earliest_origin(since_ms), &Zone::UTC)
    }
}

/// The first tick after the rule was put, and after the last one that fired under its name. A rate may also have one at the put.
fn first_tick(schedule: &RuleSchedule, last_tick_ms: u64, level: FormatLevel) -> Option<Tick> {
    let fires_at_once =
        level.supports(Feature::RuleTicks) && schedule.expression.starts_with("rate(");
    let after_ms = schedule
        .since_ms
        .saturating_sub(if fires_at_once { 1_000 } else { 0 });
    ticks_of(schedule)(last_tick_ms.max(after_ms)).map(Tick::at)
}

/// The buses that this node has to reconcile. Forgets those that it no longer leads.
fn outdated_buses(delivery: &Delivery, reconciled: &Reconciled) -> Vec<Arc<QueueRecord>> {
    let before = std::mem::take(&mut *reconciled.lock());
    let mut current = Vec::new();
    let mut outdated = Vec::new();
    for bus in delivery.node.catalogue().all_sources(SourceKind::Bus) {
        let Some(term) = led_term(delivery, &bus) else {
            continue;
        };
        let state = (term, bus.descriptor.version);
        if before.get(&bus.descriptor.id) == Some(&state) || !uses_timers(delivery, &bus) {
            current.push((bus.descriptor.id, state));
        } else {
            outdated.push(bus);
        }
    }
    reconciled.lock().extend(current);
    outdated
}

/// The term of a bus's home partition; `None` unless this node leads that partition and fires the ticks of the bus.
fn led_term(delivery: &Delivery, bus: &QueueRecord) -> Option<u64> {
    let home = delivery.node.router().partition(bus.descriptor.spread[0])?;
    let leadership = home.leadership();
    (leadership.serving && delivery.fires_ticks_of(bus)).then_some(leadership.term)
}

fn uses_timers(delivery: &Delivery, bus: &QueueRecord) -> bool {
    let rules = delivery.node.catalogue().bus_with_rules(bus.descriptor.id);
    delivery.has_rule_timers(bus)
        || rules.is_some_and(|(_, rules)| rules.iter().any(|rule| active_schedule(rule).is_some()))
}

/// Brings the timers of a bus in line with its current rules; `None` if that failed.
pub(super) async fn reconcile(delivery: &Delivery, bus: &QueueRecord) -> Option<()> {
    let timers = delivery.rule_timers(bus).await.ok()?;
    delivery.node.read_barrier().await.ok()?;
    let (bus, rules) = delivery
        .node
        .catalogue()
        .bus_with_rules(bus.descriptor.id)?;
    let mut pairs = BTreeMap::<&str, (Option<&StoredTimer>, Option<&RuleSchedule>)>::new();
    for stored in &timers {
        pairs.entry(&stored.timer.key).or_default().0 = Some(stored);
    }
    for rule in &rules {
        pairs.entry(&rule.key.name).or_default().1 = active_schedule(rule);
    }
    let mut updates = Vec::new();
    for (name, (stored, schedule)) in pairs {
        if stored.map(|stored| &stored.definition) != schedule.map(definition).as_ref() {
            updates.push(update_timer(delivery, &bus, name, stored, schedule));
        }
    }
    join_all(updates).await.into_iter().collect()
}

async fn update_timer(
    delivery: &Delivery,
    bus: &QueueRecord,
    name: &str,
    stored: Option<&StoredTimer>,
    schedule: Option<&RuleSchedule>,
) -> Option<()> {
    let timer = stored.map(|stored| &stored.timer);
    let condition = timer.map_or(TimerCondition::Absent, |timer| {
        TimerCondition::Version(timer.version)
    });
    let Some(schedule) = schedule else {
        return delivery.delete_timer(bus, name, condition).await.ok()?.ok();
    };
    let last_tick_ms = timer.and_then(|timer| timer.last_tick_ms).unwrap_or(0);
    let home = delivery.node.router().partition(bus.descriptor.spread[0])?;
    let next = match home.corrected_date_ms(schedule.since_ms) {
        Some(since_ms) => ticks_of(schedule)(last_tick_ms.max(since_ms)).map(Tick::at),
        None => first_tick(schedule, last_tick_ms, delivery.node.catalogue().formats()),
    };
    let put = PutTimer {
        key: name.to_owned(),
        condition,
        size_bytes: 0,
        is_enabled: true,
        next,
        last_tick_ms: None,
    };
    delivery
        .put_timer(bus, put, definition(schedule))
        .await
        .ok()?
        .ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn every_minute() -> RuleSchedule {
        RuleSchedule {
            expression: "rate(1 minute)".to_owned(),
            since_ms: 7_000,
        }
    }

    #[test]
    fn the_definition_is_pinned() {
        assert_eq!(definition(&every_minute()), "\x017000 rate(1 minute)");
    }

    #[test]
    fn a_rate_counts_from_the_put() {
        assert_eq!(
            first_tick(&every_minute(), 0, FormatLevel(16)),
            Some(Tick::at(67_000))
        );
        let ticks = [0, 7_000, 67_000]
            .map(|after_ms| first_tick(&every_minute(), after_ms, FormatLevel::LATEST));
        assert_eq!(
            ticks,
            [7_000, 67_000, 127_000].map(|at_ms| Some(Tick::at(at_ms)))
        );
    }
}
