//! `hikyaku`: a queue service on a laptop, a node of a cluster, and the operator's commands.

mod commands;
mod connection;
mod definitions;
mod flags;
mod leading_flags;
mod output;
#[cfg(test)]
mod reference;
mod times;

use anyhow::Error;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use hikyaku_bench::BenchError;
use hikyaku_server::ServeError;
use hikyaku_server::config::ConfigError;
use hikyaku_worker::WorkerError;
use mimalloc::MiMalloc;
use output::note;
use std::process::ExitCode;

/// A request takes a few dozen small allocations, which are freed by other threads. mimalloc saves a fifth of the processor
/// time of a message compared with the C library's allocator.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

/// A self-hosted, replicated queue service with the Amazon SQS and SNS APIs.
#[derive(Debug, Parser)]
#[command(version, arg_required_else_help = true)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a development server: no configuration needed, any credentials accepted.
    Dev(commands::dev::Dev),
    /// Run a cluster node.
    Server(commands::server::Server),
    /// Validate a node's configuration, or print an example.
    Config(commands::config::Config),
    /// Diagnose connection, configuration and cluster problems.
    ///
    /// Each finding names the cause and a fix. Nothing is changed. Exits with 3 if a problem is found.
    Doctor(commands::doctor::Doctor),
    /// List, cordon, drain, decommission and stop nodes.
    Node(commands::cluster::node::Node),
    /// Show partitions, their leaders and their replicas.
    Partition(commands::cluster::partition::Partition),
    /// Show cluster health, set the replication factor, finalize upgrades and recover from quorum loss.
    Cluster(commands::cluster::Cluster),
    /// List, create, configure, pause, purge, redrive, replay and delete queues.
    Queue(commands::queue::Queue),
    /// List, create, configure and delete topics, and manage their subscriptions.
    Topic(commands::topic::Topic),
    /// List, create, configure and delete schedules, and preview their ticks.
    Schedule(commands::schedule::Schedule),
    /// Manage event buses with their rules and targets, and test or send events.
    Bus(commands::bus::Bus),
    /// Monitor the depth and message rates of active queues.
    Top(commands::queue::top::Top),
    /// Create and update queues, topics, buses and schedules to match a TOML file.
    Apply(commands::apply::Apply),
    /// Print queues, topics, buses and recurring schedules as a TOML file for `apply`.
    Export(commands::apply::export::Export),
    /// Send a message to a queue and print its id.
    Send(commands::message::send::Send),
    /// Publish a message to a topic and print its id.
    Publish(commands::topic::publish::Publish),
    /// Receive messages from a queue and print them.
    ///
    /// Without --delete, the messages become visible again when their visibility timeout expires.
    Receive(commands::message::receive::Receive),
    /// Deliver the messages of a queue to a Lambda handler or an HTTP service.
    ///
    /// Runs until SIGTERM or Ctrl-C. A message is deleted when the handler has processed it.
    #[command(override_usage = commands::worker::USAGE)]
    Worker(Box<commands::worker::Worker>),
    /// Kill the handlers of a worker when standard input ends.
    #[command(name = commands::worker::WATCHDOG, hide = true)]
    WorkerWatchdog,
    /// Relay the rows of a PostgreSQL table to queues and topics.
    ///
    /// Runs until SIGTERM or Ctrl-C. Of several relays for one table, one is active and the others are standbys.
    Outbox(Box<commands::outbox::Outbox>),
    /// Move the messages of a queue to another queue, between any two SQS endpoints.
    ///
    /// Runs until SIGTERM or Ctrl-C, or with --until-empty. Exits with 3 if the destination rejected messages, or if
    /// --until-empty was interrupted.
    Shovel(Box<commands::shovel::Shovel>),
    /// Show the oldest messages in a queue without receiving them.
    Peek(commands::message::send::Peek),
    /// Manage individual messages in a queue.
    Message(commands::message::Message),
    /// Manage tenants, the accounts that own queues and access keys.
    Tenant(commands::tenant::Tenant),
    /// Manage the access keys of tenants.
    Key(commands::tenant::key::Key),
    /// Manage the trusted issuers of web identity tokens, such as a Kubernetes cluster.
    Issuer(commands::issuer::Issuer),
    /// Manage IAM roles, which pods assume with their service account instead of an access key.
    IamRole(commands::tenant::iam_role::IamRole),
    /// Show and enable encryption at rest, and rotate its keys.
    Encryption(commands::encryption::Encryption),
    /// Manage plans: named sets of tenant limits.
    Plan(commands::tenant::plan::Plan),
    /// Manage named tokens for the admin port, each with a role.
    Token(commands::token::Token),
    /// Show the metered usage of tenants, for billing.
    ///
    /// JSON and CSV have more fields than the table.
    Usage(commands::tenant::usage::Usage),
    /// Show the audit log, oldest record first.
    Audit(commands::audit::Audit),
    /// Create, verify, restore and prune backups.
    Backup(commands::backup::Backup),
    /// Shut down one node gracefully; an alias of `node stop`.
    Drain(commands::cluster::stop::Drain),
    /// Modify the data directory of a stopped node.
    Volume(commands::volume::Volume),
    /// Commands that the Helm chart runs in its pods.
    #[command(hide = true)]
    Kubernetes(commands::kubernetes::Kubernetes),
    /// Manage contexts: named, saved connection settings.
    Context(commands::context::ContextCommand),
    /// Show the versions of this client and of the cluster's nodes.
    Version(commands::version::Version),
    /// Print a shell completion script.
    Completion(commands::manual::Completion),
    /// Generate man pages.
    Man(commands::manual::Manual),
    /// Benchmark an SQS endpoint and verify the messages it delivers.
    Bench(Box<hikyaku_bench::Options>),
    /// Inject faults under load and verify that no guarantee is violated.
    ///
    /// Without flags, tests a temporary local cluster for a minute. Exits with 3 if a rule is violated, and with 4 if the
    /// run is inconclusive.
    Chaos(Box<commands::chaos::Chaos>),
    /// Inject a fault into the server of this container.
    #[command(hide = true)]
    Fault(commands::fault::Fault),
}

/// Exit code for invalid flags, as clap uses it, and for an invalid configuration.
const EXIT_USAGE: u8 = 2;

/// Exit code for a command that was answered, but reports a problem or unfinished work.
const EXIT_UNHEALTHY: u8 = 3;

/// All commands with their flags. Those of the connection and the output may also stand before the command.
fn command() -> clap::Command {
    leading_flags::add(Cli::command())
}

fn main() -> ExitCode {
    let root = command();
    let arguments = leading_flags::reorder(&root, std::env::args_os());
    let matches = root.clone().get_matches_from(arguments);
    if let Some(warning) = leading_flags::ignored(&root, &matches) {
        note(&warning);
    }
    let cli = Cli::from_arg_matches(&matches);
    let result = match cli.unwrap_or_else(|error| error.exit()).command {
        Command::Dev(dev) => dev.run(),
        Command::Server(server) => server.run(),
        Command::Config(config) => config.run(),
        Command::Doctor(doctor) => doctor.run(),
        Command::Node(node) => node.run(),
        Command::Partition(partition) => partition.run(),
        Command::Cluster(cluster) => cluster.run(),
        Command::Queue(queue) => queue.run(),
        Command::Topic(topic) => topic.run(),
        Command::Schedule(schedule) => schedule.run(),
        Command::Bus(bus) => bus.run(),
        Command::Top(top) => top.run(),
        Command::Apply(apply) => apply.run(),
        Command::Export(export) => export.run(),
        Command::Send(send) => send.run(),
        Command::Publish(publish) => publish.run(),
        Command::Receive(receive) => receive.run(),
        Command::Worker(worker) => worker.run(),
        Command::WorkerWatchdog => {
            hikyaku_worker::watchdog::run(std::io::stdin().lock());
            Ok(())
        }
        Command::Outbox(outbox) => outbox.run(),
        Command::Shovel(shovel) => shovel.run(),
        Command::Peek(peek) => peek.run(),
        Command::Message(message) => message.run(),
        Command::Tenant(tenant) => tenant.run(),
        Command::Key(key) => key.run(),
        Command::Issuer(issuer) => issuer.run(),
        Command::IamRole(role) => role.run(),
        Command::Encryption(encryption) => encryption.run(),
        Command::Plan(plan) => plan.run(),
        Command::Token(token) => token.run(),
        Command::Usage(usage) => usage.run(),
        Command::Audit(audit) => audit.run(),
        Command::Backup(backup) => backup.run(),
        Command::Drain(drain) => drain.run(),
        Command::Volume(volume) => volume.run(),
        Command::Kubernetes(kubernetes) => kubernetes.run(),
        Command::Context(context) => context.run(),
        Command::Version(version) => version.run(),
        Command::Completion(completion) => completion.run(command()),
        Command::Man(manual) => manual.run(command()),
        Command::Bench(options) => hikyaku_bench::run(*options).map_err(Error::new),
        Command::Chaos(chaos) => return chaos.run().unwrap_or_else(|error| fail(&error)),
        Command::Fault(fault) => fault.run(),
    };
    result.map_or_else(|error| fail(&error), |()| ExitCode::SUCCESS)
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
