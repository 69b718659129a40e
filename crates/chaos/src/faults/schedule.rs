//! Injects one fault after the other, each after the cluster has recovered from the last. The steps of an upgrade take
//! their turns among the faults.

use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use tokio::time::{Instant, sleep};

use super::injector::{Injector, POLL_INTERVAL, Unrecovered, wait_for_recovery, wait_until_ready};
use crate::meter::Window;
use crate::plan::Fault;
use crate::report::{FaultLog, FaultRecord};
use crate::session::{OUTAGE_LIMIT, Session, millis};
use crate::upgrade::Next;

/// The load runs undisturbed for at least so long before each fault.
const REST: Duration = Duration::from_secs(1);

/// How long a fault lasts, in ms: longer than an election, and sometimes than the visibility timeout.
const LENGTH_MS: std::ops::Range<u64> = 3_000..6_000;

/// How much longer it is kept up if it has had no effect yet.
const EFFECT_LIMIT: Duration = Duration::from_secs(15);

/// The time between two checks of the producers.
const PRODUCER_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How long a cluster may be unhealthy at the start.
const START_LIMIT: Duration = Duration::from_secs(10);

/// Checks that the target is fit for faults.
pub async fn preflight(injector: &mut impl Injector) -> anyhow::Result<()> {
    let ready = wait_until_ready(injector, START_LIMIT).await;
    ready.context("no fault was injected, because the target is not ready")
}

/// Runs until the time is up, each kind of fault has run once and the upgrade is complete, or until the run is stopped.
/// Undoes each fault.
pub async fn run(session: &Session<'_>, injector: &mut impl Injector) -> FaultLog {
    let plan = session.plan;
    let mut log = FaultLog::default();
    let mut rng = fastrand::Rng::with_seed(plan.seed);
    let mut deck = Vec::new();
    let mut steps = 0;
    while let Some(next) = session
        .unless_stopped(wait_for_next(session, steps, &log))
        .await
    {
        let is_over = plan
            .duration
            .is_some_and(|it| session.epoch.elapsed() >= it);
        if is_over && next == Next::Done && log.records.len() >= plan.faults.len() + steps {
            break;
        }
        let chosen = if let Next::Step(kind) = next {
            steps += 1;
            // Steps are due by the clock, so they must not change the order of the faults.
            (Fault::Step(kind), rng.clone())
        } else {
            if deck.is_empty() {
                deck.clone_from(&plan.faults);
                rng.shuffle(&mut deck);
            }
            let Some(fault) = deck.pop() else { continue };
            // The cluster's state decides how much of its generator a fault uses.
            (fault, rng.fork())
        };
        let done = run_one(session, injector, chosen, &mut log).await;
        match done {
            Ok(()) => {}
            Err(error) if error.is::<Unrecovered>() => log.unrecovered = Some(format!("{error:#}")),
            Err(error) => log.doubts.push(format!("{error:#}")),
        }
        if !log.doubts.is_empty() || log.unrecovered.is_some() {
            break;
        }
    }
    end_rest(session, &mut log);
    log
}

/// Returns what the upgrade needs after so many `steps`: at once if that is a step, and otherwise after a rest.
async fn wait_for_next(session: &Session<'_>, steps: usize, log: &FaultLog) -> Next {
    let plan = session.plan;
    let next = plan.upgrade.as_ref().map_or(Next::Done, |upgrade| {
        let follows_step = log.records.last().is_some_and(|last| last.fault.is_step());
        let lacks_fault = follows_step && !plan.faults.is_empty();
        let duration = plan.duration.unwrap_or_default();
        upgrade.next(steps, lacks_fault, session.epoch.elapsed(), duration)
    });
    if !matches!(next, Next::Step(_)) {
        sleep(REST).await;
    }
    next
}

/// Returns what clients saw since the last recovery, which counts towards that fault's gap.
fn end_rest(session: &Session<'_>, log: &mut FaultLog) -> Window {
    let rest = session.meter.take_window();
    if let Some(last) = log.records.last_mut() {
        last.gap_ms = last.gap_ms.max(millis(rest.longest_wait));
    }
    rest
}

async fn run_one(
    session: &Session<'_>,
    injector: &mut impl Injector,
    (fault, mut rng): (Fault, fastrand::Rng),
    log: &mut FaultLog,
) -> anyhow::Result<()> {
    let name = fault.name();
    let (verb, noun) = if fault.is_step() {
        ("take", "step")
    } else {
        ("inject", "fault")
    };
    let length = Duration::from_millis(rng.u64(LENGTH_MS));
    let chosen = async {
        wait_for_recovery(injector).await?;
        injector.choose(fault, &mut rng).await
    };
    let Some(victims) = session.unless_stopped(chosen).await else {
        return Ok(());
    };
    let victims = victims.with_context(|| format!("cannot prepare the {noun} {name}"))?;
    session.note(&format!("{name}: {victims}"));

    let rest = end_rest(session, log);
    let began_ms = session.now_ms();
    let effect = session.unless_stopped(hold(injector, fault, length)).await;
    let undone = tokio::select! {
        undone = injector.undo(fault) => undone,
        () = session.interrupted(3) => Err(anyhow!("interrupted; it may still be in place")),
    };
    let ended_ms = session.now_ms();
    if let Err(error) = undone {
        log.doubts
            .push(format!("cannot undo the {noun} {name}: {error:#}"));
    }
    // After an interruption only the clients are left to judge, and they cannot distinguish a power cut from a kill, or
    // a completed step from one that only stopped its process.
    let needs_proof = fault == Fault::PowerCut || fault.is_step();
    let effect = effect.unwrap_or(Ok(needs_proof.then_some(false)));
    let effect = effect.with_context(|| format!("cannot {verb} the {noun} {name}"))?;
    if log.doubts.is_empty()
        && let Some(Err(error)) = session.unless_stopped(recover(session, injector)).await
    {
        log.unrecovered = Some(format!(
            "the cluster did not recover from {name} ({victims}): {error:#}"
        ));
    }

    let window = session.meter.take_window();
    let record = FaultRecord {
        fault,
        victims,
        began_ms,
        ended_ms,
        took_effect: effect
            .unwrap_or_else(|| rest.failures == 0 && window.shows_fault(rest.longest_wait)),
        gap_ms: millis(window.longest_wait),
    };
    let is_recovered =
        log.doubts.is_empty() && log.unrecovered.is_none() && !session.is_interrupted(1);
    let state = if is_recovered { "recovered" } else { "ended" };
    let effect = if record.took_effect {
        ""
    } else {
        "no effect; "
    };
    session.note(&format!(
        "{name}: {state}; {effect}gap {} ms",
        record.gap_ms
    ));
    log.records.push(record);
    Ok(())
}

/// Injects a fault and keeps it in place. Returns whether it took effect, if the injector knows.
async fn hold(
    injector: &mut impl Injector,
    fault: Fault,
    length: Duration,
) -> anyhow::Result<Option<bool>> {
    injector.inject(fault).await?;
    if fault != Fault::Restart && !fault.is_step() {
        sleep(length).await;
    }
    let deadline = Instant::now() + EFFECT_LIMIT;
    loop {
        let effect = injector.took_effect(fault).await?;
        if effect != Some(false) || Instant::now() >= deadline {
            return Ok(effect);
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Waits until the cluster is healthy and every producer has been acknowledged.
async fn recover(session: &Session<'_>, injector: &mut impl Injector) -> anyhow::Result<()> {
    wait_for_recovery(injector).await?;
    wait_for_producers(session, OUTAGE_LIMIT).await
}

/// Waits until the sends in progress are acknowledged, none of them for longer than `limit`.
pub async fn wait_for_producers(session: &Session<'_>, limit: Duration) -> anyhow::Result<()> {
    let meter = &session.meter;
    let position = meter.position();
    while !meter.has_passed(position) {
        ensure!(
            meter.stall() < limit,
            "a send was not acknowledged within {} s: {}",
            limit.as_secs(),
            meter.last_error()
        );
        sleep(PRODUCER_POLL_INTERVAL).await;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tokio::sync::watch;

    use super::*;
    use crate::plan::{Plan, Rules};

    /// A cluster that never becomes healthy, or that cannot be asked.
    struct Broken {
        can_be_asked: bool,
    }

    impl Injector for Broken {
        async fn obstacle(&mut self) -> anyhow::Result<Option<String>> {
            ensure!(self.can_be_asked, "kubectl is missing");
            Ok(Some("no leader".to_owned()))
        }

        async fn choose(&mut self, _: Fault, _: &mut fastrand::Rng) -> anyhow::Result<String> {
            unreachable!("no fault begins")
        }

        async fn inject(&mut self, _: Fault) -> anyhow::Result<()> {
            unreachable!("no fault begins")
        }

        async fn took_effect(&mut self, _: Fault) -> anyhow::Result<Option<bool>> {
            unreachable!("no fault begins")
        }

        async fn undo(&mut self, _: Fault) -> anyhow::Result<()> {
            unreachable!("no fault begins")
        }
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_cluster_that_stays_unhealthy_between_faults_has_not_recovered() {
        let plan = Plan {
            duration: None,
            seed: 1,
            rate: 10,
            rules: Rules::Hikyaku,
            max_gap: None,
            faults: vec![Fault::Kill],
            upgrade: None,
        };
        let interrupts = watch::Sender::new(0);
        let session = Session {
            plan: &plan,
            epoch: Instant::now(),
            meter: Arc::default(),
            halt: watch::Sender::new(false),
            interrupts: interrupts.subscribe(),
            output: &|_| {},
        };
        for can_be_asked in [true, false] {
            let log = run(&session, &mut Broken { can_be_asked }).await;
            assert_eq!(log.unrecovered.is_some(), can_be_asked);
            assert_eq!(log.doubts.is_empty(), can_be_asked);
        }
    }
}
