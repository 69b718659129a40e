//! A run from its start to its report.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use hikyaku_client::SqsConnector;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::faults::commands::Shell;
use crate::faults::local::LocalCluster;
use crate::faults::{Injector, observe, schedule, wait_until_ready};
use crate::load::Load;
use crate::plan::{Fault, Plan, Rules};
use crate::promises::{SideLoads, encryption};
use crate::report::{FaultLog, Findings, Report, UpgradeSummary, Verdict};
use crate::session::{Event, Session};
use crate::target::{Injection, Target};

/// How long a local cluster may take to bootstrap.
const BOOTSTRAP_LIMIT: Duration = Duration::from_secs(90);

/// How long the first sends may take.
const FIRST_SEND_LIMIT: Duration = Duration::from_secs(15);

/// By how much log time may jump in an outage of the whole cluster: on one machine, and with the clock skew that raises
/// an alarm. Amazon SQS counts timeouts in seconds.
const LOCAL_OUTAGE_TOLERANCE: Duration = Duration::from_millis(250);
const REMOTE_TOLERANCE: Duration = Duration::from_millis(750);
const SQS_TOLERANCE: Duration = Duration::from_secs(1);

/// A stall is reported after this time, and whenever its length has doubled.
const STALL_WARNING: Duration = Duration::from_secs(10);

const INTERRUPTED: &str = "interrupted before the load started";

/// Runs a plan. `interrupts` counts the user's interruptions: the first ends the faults, the second also the drain, and the
/// third abandons an undo.
///
/// Call it on the main thread of a multi-threaded runtime: local nodes exit with the thread that started them.
///
/// # Errors
/// If the run cannot start. No fault has been injected then. Later failures are part of the report.
pub async fn run(
    plan: &Plan,
    target: Target,
    interrupts: watch::Receiver<u32>,
    output: &dyn Fn(Event),
) -> anyhow::Result<Report> {
    let mut session = Session {
        plan,
        epoch: Instant::now(),
        meter: Arc::default(),
        halt: watch::Sender::new(false),
        interrupts,
        output,
    };
    let (url, tenants, injection) = match target {
        Target::Local {
            program,
            nodes,
            listen,
        } => return run_local(&mut session, &program, nodes, listen).await,
        Target::Endpoint {
            url,
            tenants,
            injection,
        } => (url, tenants, injection),
    };
    let (name, (findings, log)) = match injection {
        Injection::None => (
            url,
            exercise(&session, tenants, None::<&mut Shell>, REMOTE_TOLERANCE).await?,
        ),
        Injection::Commands(commands) => (
            url,
            exercise(
                &session,
                tenants,
                Some(&mut Shell::new(commands)),
                REMOTE_TOLERANCE,
            )
            .await?,
        ),
        Injection::Helm(mut release) => {
            let name = format!("{url} ({})", release.describe());
            (
                name,
                exercise(&session, tenants, Some(&mut release), REMOTE_TOLERANCE).await?,
            )
        }
    };
    Ok(Report::new(&session, name, findings, log))
}

async fn run_local(
    session: &mut Session<'_>,
    program: &Path,
    nodes: usize,
    listen: Option<SocketAddr>,
) -> anyhow::Result<Report> {
    let name = format!(
        "a local cluster of {nodes} node{} and a router",
        if nodes == 1 { "" } else { "s" }
    );
    (session.output)(Event::Note(format!(
        "Starting {name}, seed {}",
        session.plan.seed
    )));
    let mut cluster = LocalCluster::start(program, nodes, listen, session.plan).await?;
    let outcome = exercise_local(session, &mut cluster, nodes, listen.is_some(), name).await;
    let keep = outcome
        .as_ref()
        .is_ok_and(|(report, has_doubts)| report.verdict == Verdict::Fail || *has_doubts);
    let directory = cluster.stop(keep).await;
    let (mut report, _) = outcome?;
    report.files.extend(directory);
    Ok(report)
}

/// Returns the report, and whether a check was incomplete for a reason that the nodes' logs may explain.
async fn exercise_local(
    session: &mut Session<'_>,
    cluster: &mut LocalCluster,
    nodes: usize,
    is_shared: bool,
    name: String,
) -> anyhow::Result<(Report, bool)> {
    let ready = session.unless_stopped(async {
        wait_until_ready(cluster, BOOTSTRAP_LIMIT).await?;
        cluster.bootstrap_level().await
    });
    let bootstrap_level = ready
        .await
        .context(INTERRUPTED)?
        .context("the local cluster did not start")?;
    let (faults, upgrade) = (&session.plan.faults, session.plan.upgrade.as_ref());
    let tolerance = local_tolerance(nodes, faults);
    let (tenants, access) = (cluster.tenants()?, cluster.access()?);
    let scanned = access.directory.clone();
    let side_loads = session.unless_stopped(async {
        encryption::wait_until_enabled(cluster).await?;
        SideLoads::create(session, access, &tenants, tolerance).await
    });
    let side_loads = Box::pin(side_loads).await.context(INTERRUPTED)?;
    let side_loads = side_loads.context("cannot set up the side loads")?;
    session.epoch = Instant::now();
    if is_shared {
        session.note(&format!(
            "the SQS endpoint is {}, and accepts any credentials",
            cluster.url()
        ));
    }
    let injector = (!faults.is_empty() || upgrade.is_some()).then_some(&mut *cluster);
    let main = Box::pin(exercise(session, tenants, injector, tolerance));
    let (mut findings, mut log) = side_loads.run(session, main).await?;
    let plaintext = tokio::task::spawn_blocking(|| encryption::scan(scanned));
    plaintext.await?.add_to(&mut findings);
    if let Err(error) = cluster.check_processes() {
        log.unrecovered.get_or_insert(format!("{error:#}"));
    }
    // Only a foreign endpoint may lack topics.
    if session.plan.rules == Rules::Hikyaku
        && let Some(cause) = &findings.topics_skipped
    {
        findings
            .doubts
            .push(format!("topics were not tested: {cause}"));
    }
    let upgrade = upgrade.map(|upgrade| {
        UpgradeSummary::new(
            upgrade,
            bootstrap_level,
            cluster.finalized_level,
            &log.records,
        )
    });
    if let Some(upgrade) = &upgrade {
        log.doubts.extend(upgrade.doubt(!faults.is_empty()));
    }
    let is_complete = findings.doubts.is_empty() && log.doubts.is_empty();
    let has_doubts = !is_complete && !session.is_interrupted(1);
    let report = Report::new(session, name, findings, log);
    Ok((Report { upgrade, ..report }, has_doubts))
}

/// By how much the timers of a local cluster may expire early. One wrong wall clock must not affect them.
fn local_tolerance(nodes: usize, faults: &[Fault]) -> Duration {
    let has_any = |kinds: &[Fault]| kinds.iter().any(|kind| faults.contains(kind));
    if nodes >= 3 && !has_any(&[Fault::KillAll, Fault::PowerCut]) {
        Duration::ZERO
    } else if has_any(&[Fault::SlowLink, Fault::Starve, Fault::Combined]) {
        // An outage is measured from a saved reading of the nodes' clocks, in which a delay looks like skew.
        REMOTE_TOLERANCE
    } else {
        LOCAL_OUTAGE_TOLERANCE
    }
}

/// Runs the load and the faults, and deletes the queues whatever happens.
async fn exercise(
    session: &Session<'_>,
    tenants: Vec<SqsConnector>,
    mut injector: Option<&mut impl Injector>,
    timer_tolerance: Duration,
) -> anyhow::Result<(Findings, FaultLog)> {
    let timer_tolerance = match session.plan.rules {
        Rules::Hikyaku => timer_tolerance,
        Rules::Sqs => SQS_TOLERANCE,
    };
    let mut load = Load::new(session, tenants, timer_tolerance);
    let started = session.unless_stopped(async {
        if let Some(injector) = &mut injector {
            schedule::preflight(*injector).await?;
        }
        let round = load.start().await?;
        sleep(Duration::from_millis(100)).await;
        schedule::wait_for_producers(session, FIRST_SEND_LIMIT).await?;
        if let Some(injector) = &mut injector {
            injector.check_queues(load.prefix()).await?;
        }
        anyhow::Ok(round)
    });
    let log = match started.await.context(INTERRUPTED).flatten() {
        Ok(round) => {
            session.note(&format!(
                "sending {} messages per second to the queues {}-*",
                session.plan.rate,
                load.prefix()
            ));
            session.meter.take_window();
            let both = async { tokio::join!(load.run(round), inject(session, injector)).1 };
            tokio::select! {
                log = both => Ok(log),
                never = show_status(session) => match never {},
            }
        }
        Err(error) => Err(error),
    };
    load.clean_up().await;
    Ok((load.findings, log?))
}

async fn inject(session: &Session<'_>, injector: Option<&mut impl Injector>) -> FaultLog {
    let mut log = match injector {
        Some(injector) => schedule::run(session, injector).await,
        None => observe::run(session).await,
    };
    if session.is_interrupted(1) && session.plan.duration.is_some() {
        log.doubts.push("the run was interrupted".to_owned());
    }
    session.halt.send_replace(true);
    log
}

async fn show_status(session: &Session<'_>) -> ! {
    let mut warn_after = STALL_WARNING;
    loop {
        let before = session.meter.acknowledged();
        sleep(Duration::from_secs(1)).await;
        let stall = session.meter.stall();
        if stall >= warn_after {
            let cause = session.meter.last_error();
            session.note(&format!(
                "a send has not been acknowledged for {} s: {cause}",
                stall.as_secs()
            ));
            warn_after *= 2;
        } else if stall < STALL_WARNING {
            warn_after = STALL_WARNING;
        }
        let (sent, seconds) = (
            session.meter.acknowledged(),
            session.epoch.elapsed().as_secs_f64(),
        );
        let text = format!(
            "{seconds:7.1} s  {sent} messages acknowledged, {} per second",
            sent - before
        );
        (session.output)(Event::Status(text));
    }
}
