//! The command line of `hikyaku`: the development server, a node of a cluster, and the operator's commands.

mod commands;
mod connection;
mod definitions;
mod flags;
mod help;
mod leading_flags;
mod output;
#[cfg(test)]
mod reference;
mod times;

use anyhow::Error;
use clap::{CommandFactory, FromArgMatches, Parser};
use hikyaku_bench::BenchError;
use hikyaku_server::ServeError;
use hikyaku_server::config::ConfigError;
use hikyaku_worker::WorkerError;
use output::note;
use std::process::ExitCode;

/// A self-hosted, replicated message queue with the Amazon SQS, SNS and EventBridge APIs.
#[derive(Debug, Parser)]
#[command(name = "hikyaku", version, arg_required_else_help = true)]
struct Cli {
    #[command(subcommand)]
    command: commands::Command,
}

/// Exit code for invalid flags, as clap uses it, and for an invalid configuration.
const EXIT_USAGE: u8 = 2;

/// Exit code for a command that was answered, but reports a problem or unfinished work.
const EXIT_UNHEALTHY: u8 = 3;

/// All commands with their flags. Those of the connection and the output may also stand before the command.
fn command() -> clap::Command {
    help::group_commands(leading_flags::add(Cli::command()))
}

/// Runs the command in the process's arguments. `commit` identifies the sources, and is empty if the build did not know it.
pub fn run(commit: &str) -> ExitCode {
    let root = command();
    let arguments = leading_flags::reorder(&root, std::env::args_os());
    let matches = root.clone().get_matches_from(arguments);
    if let Some(warning) = leading_flags::ignored(&root, &matches) {
        note(&warning);
    }
    let cli = Cli::from_arg_matches(&matches);
    let cli = cli.unwrap_or_else(|error| error.exit());
    cli.command
        .run(command, commit)
        .unwrap_or_else(|error| fail(&error))
}

fn fail(error: &Error) -> ExitCode {
    note(&format!("hikyaku: {}", error_chain(error)));
    exit_code(error)
}

/// An error and its causes in one line. Many errors include the text of their cause, so a text that is already in the line is
/// left out.
fn error_chain(error: &Error) -> String {
    let mut line = error.to_string();
    for cause in error.chain().skip(1).map(ToString::to_string) {
        if !line.contains(&cause) {
            line.push_str(": ");
            line.push_str(&cause);
        }
    }
    line
}

fn exit_code(error: &Error) -> ExitCode {
    let refused = error.is::<ConfigError>()
        || error.is::<commands::chaos::InvalidFlags>()
        || error.is::<hikyaku_outbox::DatabaseUrlError>()
        || matches!(error.downcast_ref(), Some(ServeError::Configuration(_)))
        || matches!(error.downcast_ref(), Some(WorkerError::Options(_)))
        || matches!(error.downcast_ref(), Some(BenchError::Plan(_)));
    if refused {
        ExitCode::from(EXIT_USAGE)
    } else if error.is::<commands::Unhealthy>() {
        ExitCode::from(EXIT_UNHEALTHY)
    } else {
        ExitCode::FAILURE
    }
}

#[cfg(test)]
mod tests {
    use super::{Cli, command, error_chain};
    use clap::{Arg, Command, FromArgMatches};

    #[test]
    fn a_cause_is_in_the_line_once() {
        let cause = std::io::Error::other("the disk is on fire");
        let error = anyhow::Error::new(cause).context("cannot open: the disk is on fire");
        assert_eq!(error_chain(&error), "cannot open: the disk is on fire");
        let error = error.context("cannot start");
        assert_eq!(
            error_chain(&error),
            "cannot start: cannot open: the disk is on fire"
        );
    }

    fn parse(line: &str) -> String {
        let words = ["hikyaku"].into_iter().chain(line.split(' '));
        let matches = command().try_get_matches_from(words).unwrap();
        format!("{:?}", Cli::from_arg_matches(&matches).unwrap())
    }

    #[test]
    fn a_bare_number_is_in_the_unit_of_its_flag() {
        for (flag, bare, with_unit) in [
            ("top --interval", "120", "2m"),
            ("bench --body-bytes", "2048", "2KiB"),
            ("backup create b --rate", "0.5", "512KiB"),
            ("outbox --database-url u --poll-interval-ms", "2000", "2s"),
            ("queue set q VisibilityTimeout", "120", "2m"),
            ("queue set q MaximumMessageSize", "2048", "2KiB"),
        ] {
            let parse_value = |value| parse(&format!("{flag}={value}"));
            assert_eq!(parse_value(bare), parse_value(with_unit));
        }
    }

    #[test]
    fn every_numeric_flag_accepts_units_or_is_a_count() {
        const COUNTS: &str = "BATCH CONSUMERS COUNT GROUPS MAX MESSAGES NODES NUMBER PARTITION PRIORITY PRODUCERS \
                              QUEUES REPLICAS REQUESTS SEED";
        let mut commands = vec![command()];
        while let Some(command) = commands.pop() {
            commands.extend(command.get_subcommands().cloned());
            for flag in command.get_arguments() {
                let accepts = |text: &str| {
                    let value = Arg::new("value").value_parser(flag.get_value_parser().clone());
                    let probe = Command::new("probe").arg(value);
                    probe.try_get_matches_from(["probe", text]).is_ok()
                };
                if accepts("x") || !["1", "60", "4096"].into_iter().any(accepts) {
                    continue;
                }
                let name = flag.get_value_names().unwrap()[0].as_str();
                let is_count = COUNTS.split(' ').any(|count| count == name);
                let has_units = ["1s", "60s", "1MiB"].into_iter().any(accepts);
                assert_ne!(is_count, has_units, "{command}: {}", flag.get_id());
            }
        }
    }

    #[test]
    fn released_names_are_aliases_of_the_standard_ones() {
        for (released, standard) in [
            ("cluster found --force", "cluster bootstrap --force"),
            ("cluster recover --plan", "cluster recover --dry-run"),
            ("send q --deduplication d", "send q --deduplication-id d"),
            ("peek q --look-at 5", "peek q --scan-limit 5"),
            ("bench --phase lives", "bench --phase lifecycle"),
        ] {
            assert_eq!(parse(released), parse(standard));
        }
    }

    #[test]
    fn commands_are_well_formed() {
        command().debug_assert();
    }
}
