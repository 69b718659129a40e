//! `hikyaku chaos`: confirms the target, runs the plan and prints the verdict.

mod flags;
mod verdict;

use super::run_on;
use crate::connection::context::Context as Chosen;
use crate::connection::endpoint::credentials;
use crate::output::progress::Progress;
use crate::output::{confirm, escape, note, write};
use anyhow::{Context, Error, ensure};
use clap::Args;
pub use flags::InvalidFlags;
use flags::{Flags, Format, names};
use hikyaku_chaos::report::{Verdict, page};
use hikyaku_chaos::{
    Event, Fault, Injection, Plan, REQUEST_TIMEOUT, Release, Report, Target, Upgrade,
};
use hikyaku_client::{SqsConnector, Trust, profile};
use std::cell::RefCell;
use std::fs::{self, OpenOptions};
use std::io::{IsTerminal, stderr};
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, SystemTime};
use tokio::runtime::Builder;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

const EXIT_FAILED: u8 = 3;
const EXIT_INCONCLUSIVE: u8 = 4;

/// The threads for the clients and the proxies.
const THREADS: usize = 2;

/// Credentials must outlast the planned run by this much, for the last fault and the drain.
const CREDENTIALS_MARGIN: Duration = Duration::from_mins(5);

#[derive(Debug, Args)]
pub struct Chaos {
    #[command(flatten)]
    flags: Flags,
}

impl Chaos {
    pub fn run(self) -> anyhow::Result<ExitCode> {
        let flags = &self.flags;
        let mut plan = flags.plan()?;
        flags.report.as_deref().map(check_writable).transpose()?;
        let report = run_on(Builder::new_multi_thread().worker_threads(THREADS), async {
            plan_upgrade(flags, &mut plan).await?;
            let power_cut_skipped = skip_impossible_power_cut(flags, &mut plan).await?;
            let target = target(flags, &plan).await?;
            let report = execute(&plan, target).await?;
            anyhow::Ok(Report {
                power_cut_skipped,
                ..report
            })
        })?;
        let saved = flags.report.as_deref().map(|path| {
            fs::write(path, page(&report))
                .with_context(|| format!("cannot write {}", path.display()))
        });
        write(&match flags.format {
            Format::Table => format!("\n{}", verdict::render(&report)),
            Format::Json => escape::json(&format!("{}\n", serde_json::to_string_pretty(&report)?)),
        })?;
        saved.transpose()?;
        Ok(match report.verdict {
            Verdict::Pass => ExitCode::SUCCESS,
            Verdict::Fail => ExitCode::from(EXIT_FAILED),
            Verdict::Inconclusive => ExitCode::from(EXIT_INCONCLUSIVE),
        })
    }
}

/// Adds the upgrade of `--upgrade-from`, and removes from `--faults all` what the old binary cannot survive.
async fn plan_upgrade(flags: &Flags, plan: &mut Plan) -> anyhow::Result<()> {
    let Some(path) = &flags.upgrade_from else {
        return Ok(());
    };
    let upgrade = Upgrade::from_binary(path, flags.nodes.into()).await;
    let upgrade = upgrade.with_context(|| format!("cannot upgrade from {}", path.display()))?;
    if plan.faults.contains(&Fault::Damage) && !upgrade.detects_damage() {
        let version = &upgrade.old_version;
        let reason = format!("version {version} does not detect the fault damage");
        ensure!(!flags.faults.contains(&Fault::Damage), "{reason}");
        plan.faults.retain(|fault| *fault != Fault::Damage);
        note(&format!("Skipping a fault: {reason}"));
    }
    plan.upgrade = Some(upgrade);
    Ok(())
}

/// Removes the power cut from `--faults all` if it is impossible here, and returns the reason.
async fn skip_impossible_power_cut(
    flags: &Flags,
    plan: &mut Plan,
) -> anyhow::Result<Option<String>> {
    if !plan.faults.contains(&Fault::PowerCut) {
        return Ok(None);
    }
    match hikyaku_chaos::probe_power_cut().await {
        Ok(()) => Ok(None),
        Err(error) if flags.faults.contains(&Fault::PowerCut) => Err(error),
        Err(error) => {
            plan.faults.retain(|fault| *fault != Fault::PowerCut);
            note(&format!("Skipping a fault: {error:#}"));
            Ok(Some(format!("{error:#}")))
        }
    }
}

/// Fails before the run rather than after it, and leaves an earlier report intact.
fn check_writable(path: &Path) -> anyhow::Result<()> {
    let is_new = path.symlink_metadata().is_err();
    let opened = OpenOptions::new().append(true).create(true).open(path);
    opened.with_context(|| format!("cannot write {}", path.display()))?;
    if is_new {
        fs::remove_file(path)?;
    }
    Ok(())
}

/// The target, once the user has agreed to it.
async fn target(flags: &Flags, plan: &Plan) -> anyhow::Result<Target> {
    let Some(url) = flags.endpoint_url.clone() else {
        if let Some(warning) = flags.exposure_warning() {
            note(&warning);
        }
        return Ok(Target::Local {
            program: std::env::current_exe()?,
            nodes: flags.nodes.into(),
            listen: flags.listen,
        });
    };
    let tenants = tenants(flags, &url, plan)?;
    let mut lines = vec![
        format!("Endpoint: {url}"),
        format!(
            "Load:     {} messages per second, on new queues and topics named hikyaku-chaos-*",
            plan.rate
        ),
    ];
    let injection = if let Some(name) = &flags.helm_release {
        let (namespace, context) = (flags.namespace.as_deref(), flags.kube_context.as_deref());
        let release = Release::find(name, namespace, context, flags.force, &plan.faults).await?;
        lines.push(format!("Target:   {}", release.describe()));
        let scope = if flags.force {
            "even beyond its fault tolerance"
        } else {
            "one node at a time"
        };
        lines.push(format!(
            "Faults:   {}; {scope}; they affect all its clients",
            names(&plan.faults)
        ));
        Injection::Helm(release)
    } else if let Some(commands) = flags.commands() {
        lines.push(format!("Inject:   {}", commands.inject));
        lines.push(format!(
            "Undo:     {}",
            commands.undo.as_deref().unwrap_or("nothing")
        ));
        lines.push(format!(
            "Ready:    {}",
            commands.ready.as_deref().unwrap_or(
                "as soon as sends succeed, which may exceed the cluster's fault tolerance; see --ready"
            )
        ));
        Injection::Commands(commands)
    } else {
        let is_external = plan.faults.contains(&Fault::External);
        lines.push(format!(
            "Faults:   none{}",
            if is_external {
                "; inject them during the run"
            } else {
                ", only load; to check the faults of another tool, add --faults external"
            }
        ));
        Injection::None
    };
    note(&lines.join("\n"));
    confirm("run against this endpoint", flags.yes)?;
    Ok(Target::Endpoint {
        url,
        tenants,
        injection,
    })
}

fn tenants(flags: &Flags, url: &str, plan: &Plan) -> anyhow::Result<Vec<SqsConnector>> {
    let chosen = Chosen {
        ca_file: flags.ca_file.clone(),
        ..Chosen::default()
    };
    let ca_file = flags.ca_file.as_deref();
    let mut tenants = vec![(credentials(&chosen, url)?, Trust::configured(ca_file, None))];
    if let Some(name) = &flags.second_profile {
        // Both tenants use the same server, so the first one's CAs serve a profile without its own.
        let trust = match Trust::of_profile(ca_file, name) {
            Trust::System => Trust::configured(None, None),
            own => own,
        };
        let server = profile::Server { url, trust: &trust };
        let loaded = profile::credentials_of(server, name, profile::region_variable())?;
        tenants.push((loaded, trust));
    }
    let ends_at = SystemTime::now() + plan.duration.unwrap_or_default() + CREDENTIALS_MARGIN;
    let connectors = tenants
        .into_iter()
        .map(|((credentials, expires_at), trust)| {
            ensure!(
                expires_at.is_none_or(|expiry| expiry > ends_at),
                "the credentials would expire during the run"
            );
            SqsConnector::new(url, trust, credentials, REQUEST_TIMEOUT).map_err(Error::new)
        });
    connectors.collect()
}

/// Runs the plan with progress on standard error. Signals end it in order, so that no fault stays in place.
async fn execute(plan: &Plan, target: Target) -> anyhow::Result<Report> {
    let progress = RefCell::new(Progress::new());
    let output = |event| match event {
        Event::Note(text) => {
            // Dropping it clears the status line.
            progress.replace(Progress::new());
            note(&text);
        }
        Event::Status(text) if stderr().is_terminal() => progress.borrow_mut().show(&text),
        Event::Status(_) => {}
    };
    let (mut interrupt, mut terminate) = (
        signal(SignalKind::interrupt())?,
        signal(SignalKind::terminate())?,
    );
    // Under `nohup`, the run outlives its terminal.
    let mut hangup = (!hikyaku_server::is_hangup_ignored())
        .then(|| signal(SignalKind::hangup()))
        .transpose()?;
    let interrupts = watch::Sender::new(0);
    let mut run = std::pin::pin!(hikyaku_chaos::run(
        plan,
        target,
        interrupts.subscribe(),
        &output
    ));
    loop {
        tokio::select! {
            report = &mut run => return report,
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
            Some(()) = async { hangup.as_mut()?.recv().await } => {}
        }
        interrupts.send_modify(|times| *times += 1);
        let text = match *interrupts.borrow() {
            1 => "Stopping; interrupt again to skip the drain of the queues",
            2 => {
                "Skipping the drain; interrupt again to stop waiting until the current fault is undone"
            }
            _ => "Deleting the queues",
        };
        output(Event::Note(text.to_owned()));
    }
}
