//! The flags of `hikyaku chaos`, and the plan that they describe.

use clap::builder::NonEmptyStringValueParser;
use clap::{ArgGroup, Args, ValueEnum, value_parser};
use hikyaku_chaos::{Commands, Fault, Plan, Rules};
use hikyaku_units::{duration, seconds, within};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

const LOCAL: &str = "Local cluster";
const ENDPOINT: &str = "Running cluster";

/// Flags that one kind of target would ignore. `requires` alone does not reject them: clap waives it if the required flag
/// conflicts with one that is present.
const RELEASE_FLAGS: [&str; 4] = ["helm_release", "namespace", "kube_context", "force"];
const COMMAND_FLAGS: [&str; 4] = ["inject", "undo", "verify", "ready"];
const ENDPOINT_FLAGS: [&str; 3] = ["endpoint_url", "ca_file", "second_profile"];

fn remote_flags() -> impl Iterator<Item = &'static str> {
    ENDPOINT_FLAGS
        .into_iter()
        .chain(RELEASE_FLAGS)
        .chain(COMMAND_FLAGS)
}

/// The longest run: a week.
const SECONDS_MAX: u64 = 604_800;

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("injection").args(["helm_release", "inject"]).requires("endpoint_url")))]
pub struct Flags {
    /// How long to inject faults; 0 runs until Ctrl-C. The run continues until each kind of fault has run once.
    #[arg(long, default_value_t = 60, value_parser = within(seconds, 0..=SECONDS_MAX))]
    seconds: u64,

    /// The faults to inject, separated by commas. Defaults to kill, pause, partition and wipe on a local cluster, and to
    /// delete, kill, partition and restart on a Helm release.
    #[arg(long, value_enum, value_name = "FAULT,...", value_delimiter = ',')]
    pub faults: Vec<Fault>,

    /// The seed for the order and length of the faults. Defaults to a random one.
    #[arg(long)]
    seed: Option<u64>,

    /// Messages to send per second, across all queues.
    #[arg(long, value_name = "MESSAGES", default_value_t = 1_000, value_parser = value_parser!(u32).range(10..=20_000))]
    rate: u32,

    /// The guarantees to check.
    #[arg(long, value_enum, default_value_t = Rules::Hikyaku)]
    rules: Rules,

    /// Fail if a producer waits longer than this for an acknowledgement, such as 500ms or 2.5s.
    #[arg(long, value_name = "DURATION", value_parser = parse_gap)]
    max_gap: Option<Duration>,

    /// Write a self-contained HTML report to this file.
    #[arg(long, value_name = "FILE")]
    pub report: Option<PathBuf>,

    /// The output format.
    #[arg(short = 'o', long = "output", value_enum, default_value_t = Format::Table)]
    pub format: Format,

    /// The number of nodes.
    #[arg(long, help_heading = LOCAL, default_value_t = 3, conflicts_with_all = remote_flags(), value_parser = value_parser!(u8).range(1..=9))]
    pub nodes: u8,

    /// Serve SQS at this address, with any credentials, so that your application can use the cluster during the faults.
    #[arg(long, help_heading = LOCAL, value_name = "ADDRESS:PORT", conflicts_with_all = remote_flags())]
    pub listen: Option<SocketAddr>,

    /// Start the cluster with this earlier `hikyaku` binary. Between the faults, upgrade it to the running binary one
    /// process at a time, roll it back, upgrade it again and finalize. The run continues until that is complete.
    #[arg(long, help_heading = LOCAL, value_name = "OLD_BINARY", conflicts_with_all = remote_flags())]
    pub upgrade_from: Option<PathBuf>,

    /// Test this SQS endpoint instead of a local cluster. Credentials come from `AWS_ACCESS_KEY_ID` and
    /// `AWS_SECRET_ACCESS_KEY`, from web identity, or from the profile named by `AWS_PROFILE`.
    #[arg(long, help_heading = ENDPOINT, value_name = "URL", value_parser = NonEmptyStringValueParser::new())]
    pub endpoint_url: Option<String>,

    /// Trust the CA certificates in this PEM file instead of the system's.
    #[arg(long, help_heading = ENDPOINT, value_name = "FILE", requires = "endpoint_url")]
    pub ca_file: Option<PathBuf>,

    /// The AWS profile of a second tenant, to check that messages do not cross tenants.
    #[arg(long, help_heading = ENDPOINT, value_name = "NAME", requires = "endpoint_url")]
    pub second_profile: Option<String>,

    /// Inject faults into this Helm release, with kubectl.
    #[arg(long, help_heading = ENDPOINT, value_name = "NAME", conflicts_with_all = COMMAND_FLAGS, value_parser = parse_release)]
    pub helm_release: Option<String>,

    /// The namespace of the release. Defaults to that of the Kubernetes context.
    #[arg(short = 'n', long, help_heading = ENDPOINT, requires = "helm_release")]
    pub namespace: Option<String>,

    /// The Kubernetes context of the release. Defaults to the current one.
    #[arg(long, help_heading = ENDPOINT, value_name = "NAME", requires = "helm_release")]
    pub kube_context: Option<String>,

    /// Inject faults into the release even if it is unhealthy or tolerates no node failure.
    #[arg(long, help_heading = ENDPOINT, requires = "helm_release")]
    pub force: bool,

    /// A shell command that injects one fault.
    #[arg(long, help_heading = ENDPOINT, value_name = "COMMAND", conflicts_with_all = RELEASE_FLAGS, value_parser = parse_command)]
    inject: Option<String>,

    /// A shell command that undoes it. It also runs after a failure and on Ctrl-C.
    #[arg(long, help_heading = ENDPOINT, value_name = "COMMAND", requires = "inject", value_parser = parse_command)]
    undo: Option<String>,

    /// A shell command that succeeds while the fault is in effect. Without it, a fault counts only if clients notice it.
    #[arg(long, help_heading = ENDPOINT, value_name = "COMMAND", requires = "inject", value_parser = parse_command)]
    verify: Option<String>,

    /// A shell command that succeeds when the cluster can take the next fault.
    #[arg(long, help_heading = ENDPOINT, value_name = "COMMAND", requires = "inject", value_parser = parse_command)]
    ready: Option<String>,

    /// Do not prompt for confirmation.
    #[arg(short = 'y', long, help_heading = ENDPOINT)]
    pub yes: bool,
}

/// The form of the verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Human-readable tables.
    Table,
    /// JSON with all fields of the report.
    Json,
}

/// Flags that contradict each other.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct InvalidFlags(String);

impl Flags {
    pub fn plan(&self) -> Result<Plan, InvalidFlags> {
        Ok(Plan {
            duration: (self.seconds > 0).then(|| Duration::from_secs(self.seconds)),
            seed: self.seed.unwrap_or_else(|| fastrand::u64(..1_000_000)),
            rate: self.rate,
            rules: self.rules,
            max_gap: self.max_gap,
            faults: self.faults()?,
            upgrade: None,
        })
    }

    /// A warning if other hosts can reach the local cluster, which then checks no credentials.
    pub fn exposure_warning(&self) -> Option<String> {
        let address = self.listen?;
        (!address.ip().is_loopback()).then(|| {
            format!(
                "warning: anyone who can reach {address} can read and delete all messages, with any credentials; \
                 give --listen a loopback address to prevent that"
            )
        })
    }

    pub fn commands(&self) -> Option<Commands> {
        Some(Commands {
            inject: self.inject.clone()?,
            undo: self.undo.clone(),
            verify: self.verify.clone(),
            ready: self.ready.clone(),
        })
    }

    /// The target in words, its default faults, and the others that it supports.
    fn repertoire(&self) -> (&'static str, &'static [Fault], Vec<Fault>) {
        use Fault::{
            ClockJump, Combined, Command, Damage, Delete, External, FullDisk, Kill, KillAll,
            OneWay, Partition, Pause, PowerCut, Restart, Router, SlowDisk, SlowLink, Starve, Wipe,
        };
        let local = |more: &[Fault]| {
            let common = [
                Restart, KillAll, Router, Starve, SlowDisk, FullDisk, PowerCut,
            ];
            [&common[..], more, &[Fault::None]].concat()
        };
        if self.helm_release.is_some() {
            (
                "a Helm release",
                &[Delete, Kill, Partition, Restart],
                vec![],
            )
        } else if self.inject.is_some() {
            ("--inject", &[Command], vec![])
        } else if self.endpoint_url.is_some() {
            (
                "an endpoint without --helm-release or --inject",
                &[Fault::None],
                vec![External],
            )
        } else if self.nodes < 3 {
            (
                "a local cluster of fewer than three nodes",
                &[Kill, Pause],
                local(&[]),
            )
        } else if cfg!(target_os = "linux") {
            (
                "a local cluster",
                &[Kill, Pause, Partition, Wipe],
                local(&[ClockJump, Damage, SlowLink, OneWay, Combined]),
            )
        } else {
            (
                "a local cluster on this system",
                &[Kill, Pause, Wipe],
                local(&[ClockJump, Damage]),
            )
        }
    }

    fn faults(&self) -> Result<Vec<Fault>, InvalidFlags> {
        let (target, defaults, others) = self.repertoire();
        let supported = [defaults, others.as_slice()].concat();
        let mut faults = if self.faults.is_empty() {
            defaults.to_vec()
        } else {
            self.faults.clone()
        };
        if faults.contains(&Fault::All) {
            faults.retain(|fault| *fault != Fault::All);
            faults.extend(supported.iter().filter(|fault| **fault != Fault::None));
        }
        faults.sort_unstable();
        faults.dedup();
        if let Some(fault) = faults.iter().find(|it| !supported.contains(it)) {
            let (fault, supported) = (fault.name(), names(&supported));
            return Err(InvalidFlags(format!(
                "the fault {fault} is not available for {target}; choose from {supported}"
            )));
        }
        if faults.len() > 1 && faults.contains(&Fault::None) {
            return Err(InvalidFlags(
                "--faults none cannot be combined with other faults".to_owned(),
            ));
        }
        faults.retain(|it| *it != Fault::None);
        Ok(faults)
    }
}

/// The names of faults, separated by commas.
pub fn names(faults: &[Fault]) -> String {
    faults
        .iter()
        .map(|it| it.name())
        .collect::<Vec<_>>()
        .join(", ")
}

fn parse_gap(text: &str) -> Result<Duration, &'static str> {
    // Before a single unit, the number may be any float, such as `.5` or `1e3`.
    let gap = duration(text).ok().or_else(|| {
        let number = text.trim_end_matches(char::is_alphabetic);
        let unit = duration(&text.replacen(number, "1", 1)).ok()?;
        Duration::try_from_secs_f64(number.parse::<f64>().ok()? * unit.as_secs_f64()).ok()
    });
    gap.filter(|it| it.as_millis() > 0)
        .ok_or("expected a positive duration with a unit, such as 500ms or 2.5s")
}

/// The name goes into a label selector, where other characters would select other pods.
fn parse_release(text: &str) -> Result<String, &'static str> {
    let is_allowed =
        |it: char| it.is_ascii_lowercase() || it.is_ascii_digit() || it == '-' || it == '.';
    let is_valid = !text.is_empty() && text.chars().all(is_allowed);
    is_valid
        .then(|| text.to_owned())
        .ok_or("expected lower-case letters, digits, '-' and '.'")
}

fn parse_command(text: &str) -> Result<String, &'static str> {
    (!text.trim().is_empty())
        .then(|| text.to_owned())
        .ok_or("the command is empty")
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::{Command, FromArgMatches};

    fn faults(line: &str) -> Result<String, String> {
        let words = ["chaos"].into_iter().chain(line.split_whitespace());
        let matches = Flags::augment_args(Command::new("chaos")).try_get_matches_from(words);
        let flags = Flags::from_arg_matches(&matches.map_err(|it| it.to_string())?).unwrap();
        flags
            .plan()
            .map(|it| names(&it.faults))
            .map_err(|it| it.to_string())
    }

    #[test]
    fn each_target_has_its_default_faults() {
        for (line, expected) in [
            #[cfg(target_os = "linux")]
            ("", "kill, pause, partition, wipe"),
            ("--nodes 1", "kill, pause"),
            (
                "--nodes 1 --faults all,kill",
                "kill, pause, restart, kill-all, router, starve, slow-disk, full-disk, power-cut",
            ),
            ("--faults wipe,kill,kill", "kill, wipe"),
            ("--endpoint-url u", ""),
            ("--endpoint-url u --inject c", "command"),
            (
                "--endpoint-url u --helm-release r",
                "kill, partition, restart, delete",
            ),
        ] {
            assert_eq!(faults(line).as_deref(), Ok(expected), "{line}");
        }
    }

    #[test]
    fn contradictions_are_rejected_with_their_cause() {
        for (line, cause) in [
            ("--nodes 2 --faults wipe", "fewer than three nodes"),
            ("--nodes 2 --faults all,combined", "fewer than three nodes"),
            ("--nodes 2 --faults clock-jump", "fewer than three nodes"),
            ("--nodes 2 --faults damage", "fewer than three nodes"),
            ("--faults none,all", "cannot be combined"),
            ("--faults none,kill", "cannot be combined"),
            ("--endpoint-url u --faults kill", "without --helm-release"),
            ("--helm-release r", "--endpoint-url"),
            ("--endpoint-url u --helm-release a,b", "lower-case"),
            (
                "--endpoint-url u --helm-release r --inject c",
                "cannot be used with",
            ),
            ("--endpoint-url u --nodes 3", "cannot be used with"),
            ("--endpoint-url u --upgrade-from old", "cannot be used with"),
            ("--faults upgrade", "invalid value"),
        ] {
            let error = faults(line).unwrap_err();
            assert!(error.contains(cause), "{line}: {error}");
        }
    }

    #[test]
    fn no_flag_of_another_target_is_ignored() {
        let of_release = ["-n queues", "--kube-context c", "--force"];
        let of_commands = ["--undo c", "--verify c", "--ready c"];
        let of_endpoint = [
            "--helm-release r",
            "--inject c",
            "--ca-file f",
            "--second-profile p",
        ];
        let not_local = [&of_endpoint[..], &of_release, &of_commands].concat();
        for (target, others) in [
            ("--nodes 3", &not_local[..]),
            ("--listen 127.0.0.1:9324", &not_local),
            ("--upgrade-from old", &not_local),
            ("--endpoint-url u --helm-release r", &of_commands),
            ("--endpoint-url u --inject c", &of_release),
        ] {
            for other in others {
                let line = format!("{target} {other}");
                let error = faults(&line).expect_err(&line);
                assert!(error.contains("cannot be used with"), "{line}: {error}");
            }
        }
    }

    #[test]
    fn only_an_address_beyond_loopback_gets_a_warning() {
        let warns = |address: &str| {
            let command = Flags::augment_args(Command::new("chaos"));
            let matches = command.get_matches_from(["chaos", "--listen", address]);
            let flags = Flags::from_arg_matches(&matches).unwrap();
            flags.exposure_warning().is_some()
        };
        assert!(warns("0.0.0.0:9324"));
        assert!(!warns("127.0.0.1:9324") && !warns("[::1]:9324"));
    }

    #[test]
    fn a_gap_needs_a_unit_and_a_finite_positive_number() {
        for text in ["500ms", ".5s", "5e2ms", "0m0.5s"] {
            assert_eq!(parse_gap(text), Ok(Duration::from_millis(500)), "{text}");
        }
        assert_eq!(parse_gap("2.5s"), Ok(Duration::from_millis(2_500)));
        for text in ["", "500", "s", "0ms", "-1s", "NaNs", "infs", "1e99s", "5 s"] {
            assert!(parse_gap(text).is_err(), "{text}");
        }
    }
}
