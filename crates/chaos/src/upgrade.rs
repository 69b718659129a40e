//! Plans a rolling upgrade of a local cluster: which binary it starts from, and when each step is due.
//!
//! The steps follow `docs/upgrading.md`: all processes are upgraded, rolled back and upgraded again, and then the cluster is
//! finalized. No node is ever newer than the router.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, ensure};
use serde::Serialize;
use tokio::process::Command;

use crate::faults::process;

/// The version of the running binary.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The first release whose server has all the flags of a local cluster, and the format level that its side loads need.
const OLDEST_VERSION: &str = "0.14.0";

/// The first release that notices a damaged log, and whose format level enforces caps and rates across partitions.
const DAMAGE_DETECTION_SINCE: Version = [0, 15, 0];
const EXACT_LIMITS_SINCE: Version = [0, 15, 0];

/// How long `--version` may take.
const VERSION_LIMIT: Duration = Duration::from_secs(30);

/// The steps are spread over this part of a run. The rest tests the finalized cluster.
const STEPS_SHARE: f64 = 0.75;

/// Major, minor and patch.
type Version = [u32; 3];

/// An upgrade from another binary to the running one.
#[derive(Clone, Debug)]
pub struct Upgrade {
    pub(crate) old_program: PathBuf,
    /// As that binary prints it.
    pub old_version: String,
    pub(crate) steps: Vec<Step>,
}

/// One step of an upgrade.
#[derive(Clone, Copy, Debug)]
pub struct Step {
    pub kind: StepKind,
    /// The process whose binary is replaced; `None` for the finalization.
    pub process: Option<Process>,
    /// Whether the nodes run both binaries afterwards. A single node is compared with the router.
    pub leaves_mixed: bool,
}

/// What a step of an upgrade does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum StepKind {
    /// Restarts a process gracefully with the new binary.
    Upgrade,
    /// Restarts a process gracefully with the old binary.
    Rollback,
    /// Raises the format level.
    Finalize,
}

/// A process of a local cluster.
#[derive(Clone, Copy, Debug)]
pub enum Process {
    Router,
    /// Counted from 0.
    Node(usize),
}

/// What an upgrade needs next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    Step(StepKind),
    /// A fault or more time.
    Wait,
    Done,
}

impl Upgrade {
    /// Plans the upgrade of `nodes` nodes and a router from the binary at `path`, which it runs with `--version`.
    ///
    /// # Errors
    /// If the file cannot be run, is not Hikyaku, is too old, or is newer than the running binary.
    pub async fn from_binary(path: &Path, nodes: usize) -> anyhow::Result<Self> {
        // A bare name would otherwise be looked up in the system's directories.
        let old_program = path.canonicalize()?;
        let mut command = Command::new(&old_program);
        command.env_clear().arg("--version");
        let output = process::run(&mut command, "", VERSION_LIMIT).await?;
        let printed = output.success().context("its --version failed")?;
        Ok(Self {
            old_program,
            old_version: supported_version(&printed, VERSION)?.to_owned(),
            steps: steps(nodes),
        })
    }

    /// Whether the old binary survives the fault `damage`.
    pub fn detects_damage(&self) -> bool {
        parse_version(&self.old_version) >= Some(DAMAGE_DETECTION_SINCE)
    }

    /// Whether caps and rates hold across partitions and purges before the finalization.
    pub(crate) fn has_exact_limits(&self) -> bool {
        parse_version(&self.old_version) >= Some(EXACT_LIMITS_SINCE)
    }

    /// Decides what follows the first `taken` steps, at the time `elapsed` of a run that is to last for `duration`.
    ///
    /// However short the run is, a fault hits each mixed cluster and the finalized one. `lacks_fault` says that the run has
    /// faults, and that none has followed the last step yet.
    pub(crate) fn next(
        &self,
        taken: usize,
        lacks_fault: bool,
        elapsed: Duration,
        duration: Duration,
    ) -> Next {
        let needs_fault = |step: &Step| step.leaves_mixed || step.kind == StepKind::Finalize;
        if lacks_fault && self.steps[..taken].last().is_some_and(needs_fault) {
            return Next::Wait;
        }
        let share = STEPS_SHARE * (taken + 1) as f64 / self.steps.len() as f64;
        match self.steps.get(taken) {
            Some(step) if elapsed >= duration.mul_f64(share) => Next::Step(step.kind),
            Some(_) => Next::Wait,
            None => Next::Done,
        }
    }
}

impl StepKind {
    /// Its name in reports.
    pub fn name(self) -> &'static str {
        match self {
            Self::Upgrade => "upgrade",
            Self::Rollback => "rollback",
            Self::Finalize => "finalize",
        }
    }
}

/// All steps for `nodes` nodes and a router.
pub fn steps(nodes: usize) -> Vec<Step> {
    let router = |kind| Step {
        kind,
        process: Some(Process::Router),
        leaves_mixed: nodes == 1 && kind == StepKind::Upgrade,
    };
    let each_node = |kind| {
        (0..nodes).map(move |node| Step {
            kind,
            process: Some(Process::Node(node)),
            leaves_mixed: node + 1 < nodes || (nodes == 1 && kind == StepKind::Rollback),
        })
    };
    let upgrade = || std::iter::once(router(StepKind::Upgrade)).chain(each_node(StepKind::Upgrade));
    let rollback = each_node(StepKind::Rollback).chain([router(StepKind::Rollback)]);
    let finalize = Step {
        kind: StepKind::Finalize,
        process: None,
        leaves_mixed: false,
    };
    let rolls = upgrade().chain(rollback).chain(upgrade());
    rolls.chain([finalize]).collect()
}

/// The version in the output of `--version`, if it can be upgraded to `running`. An equal one can: it may be another build.
fn supported_version<'a>(printed: &'a str, running: &str) -> anyhow::Result<&'a str> {
    let first_line = printed.lines().next().unwrap_or_default();
    let version = first_line.strip_prefix("hikyaku ").unwrap_or_default();
    let numbers = parse_version(version);
    ensure!(
        numbers.is_some(),
        "it is not a hikyaku binary: its --version prints {first_line:?}"
    );
    ensure!(
        numbers >= parse_version(OLDEST_VERSION),
        "its version {version} is too old: the test needs {OLDEST_VERSION} or later"
    );
    ensure!(
        numbers <= parse_version(running),
        "its version {version} is newer than this binary's, {running}: run the command with the newer binary"
    );
    Ok(version)
}

/// Ignores a suffix such as `-rc.1`.
fn parse_version(text: &str) -> Option<Version> {
    let numbers = text.split(['-', '+']).next()?.split('.');
    let numbers: Option<Vec<u32>> = numbers.map(|number| number.parse().ok()).collect();
    numbers?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn upgrade(old_version: &str, nodes: usize) -> Upgrade {
        Upgrade {
            old_program: PathBuf::new(),
            old_version: old_version.to_owned(),
            steps: steps(nodes),
        }
    }

    /// A run whose steps take no time and whose faults take a second each. `+1` upgrades the first node, `-r` rolls the router
    /// back, `F` finalizes, and a dot is a fault, or a second without one.
    fn timeline(nodes: usize, seconds: u64, has_faults: bool) -> String {
        let (upgrade, duration) = (upgrade(VERSION, nodes), Duration::from_secs(seconds));
        let (mut text, mut taken, mut elapsed) = (String::new(), 0, Duration::ZERO);
        loop {
            let lacks_fault = has_faults && !text.ends_with('.');
            match upgrade.next(taken, lacks_fault, elapsed, duration) {
                Next::Step(kind) => {
                    text.push(match kind {
                        StepKind::Upgrade => '+',
                        StepKind::Rollback => '-',
                        StepKind::Finalize => 'F',
                    });
                    match upgrade.steps[taken].process {
                        Some(Process::Router) => text.push('r'),
                        Some(Process::Node(node)) => text.push_str(&(node + 1).to_string()),
                        None => {}
                    }
                    taken += 1;
                }
                Next::Wait => {
                    text.push('.');
                    elapsed += Duration::from_secs(1);
                }
                Next::Done => return text,
            }
        }
    }

    #[test]
    fn the_shortest_run_has_a_fault_in_each_mixed_cluster_and_after_the_finalization() {
        assert_eq!(timeline(3, 0, true), "+r+1.+2.+3-1.-2.-3-r+r+1.+2.+3F.");
        assert_eq!(timeline(2, 0, true), "+r+1.+2-1.-2-r+r+1.+2F.");
        assert_eq!(timeline(1, 0, true), "+r.+1-1.-r+r.+1F.");
    }

    #[test]
    fn a_run_without_faults_waits_for_none() {
        assert_eq!(timeline(2, 0, false), "+r+1+2-1-2-r+r+1+2F");
    }

    #[test]
    fn the_steps_are_spread_over_three_quarters_of_a_long_run() {
        // A step is due every 1.93 s.
        assert_eq!(timeline(1, 18, true), "..+r..+1..-1..-r..+r..+1..F.");
    }

    #[test]
    fn only_a_supported_version_that_is_not_newer_is_accepted() {
        let check = |printed| supported_version(printed, "0.20.1");
        assert_eq!(check("hikyaku 0.14.0\n").unwrap(), "0.14.0");
        assert_eq!(check("hikyaku 0.20.1-rc.1\n").unwrap(), "0.20.1-rc.1");
        assert_eq!(check("hikyaku 0.20.1\n").unwrap(), "0.20.1");
        for (printed, cause) in [
            ("hikyaku 0.9.1\n", "too old"),
            ("hikyaku 0.100.0\n", "is newer"),
            ("hikyaku 0.20\n", "not a hikyaku binary"),
            ("other 0.20.1\n", "not a hikyaku binary"),
            ("", "not a hikyaku binary"),
        ] {
            let error = check(printed).unwrap_err().to_string();
            assert!(error.contains(cause), "{printed}: {error}");
        }
    }

    #[test]
    fn the_test_spares_an_old_release_what_it_does_not_promise() {
        for (version, expected) in [("0.14.2", false), ("0.15.0", true)] {
            let upgrade = upgrade(version, 3);
            assert_eq!(upgrade.detects_damage(), expected);
            assert_eq!(upgrade.has_exact_limits(), expected);
        }
    }

    #[tokio::test(crate = "seeded")]
    async fn a_file_that_cannot_be_run_is_rejected_with_the_cause() {
        let file = tempfile::NamedTempFile::new().unwrap().into_temp_path();
        for (path, cause) in [
            (file.to_path_buf(), "Permission denied"),
            (file.with_extension("missing"), "No such file"),
        ] {
            let error = Upgrade::from_binary(&path, 3).await.unwrap_err();
            assert!(format!("{error:#}").contains(cause), "{error:#}");
        }
    }
}
