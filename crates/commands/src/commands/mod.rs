//! The commands, with a folder for each resource that has several.
//!
//! An admin command sends a request to the operators' port of one node, which may be any node of the cluster. It prints a table,
//! or CSV, names or JSON for scripts. The exit code is 1 for an error, and 3 if the answer reports a problem or unfinished work. All
//! commands may be repeated, but for `send`, `publish` and `receive`, which then take another message.

mod all_tenants;
pub mod apply;
pub mod audit;
pub mod backup;
pub mod bus;
pub mod chaos;
pub mod cluster;
pub mod config;
pub mod context;
mod deliveries;
pub mod dev;
pub mod doctor;
pub mod encryption;
pub mod fault;
mod input;
pub mod issuer;
pub mod kubernetes;
pub mod manual;
pub mod message;
pub mod outbox;
pub mod queue;
mod records;
mod runtime;
pub mod schedule;
pub mod server;
pub mod shovel;
pub mod tenant;
pub mod token;
pub mod topic;
pub mod version;
pub mod volume;
pub mod worker;

use crate::connection::{ConnectionArgs, TenantArgs};
use clap::{Args, Subcommand};
use std::process::ExitCode;

pub use runtime::{Unhealthy, block_on, run_on};

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run a development server: no configuration needed, any credentials accepted.
    Dev(dev::Dev),
    /// Run a cluster node.
    Server(server::Server),
    /// Validate a node's configuration, or print an example.
    #[command(subcommand)]
    Config(config::Command),
    /// Diagnose connection, configuration and cluster problems.
    ///
    /// Each finding names the cause and a fix. Nothing is changed. Exits with 3 if a problem is found.
    Doctor(doctor::Doctor),
    /// List, cordon, drain, decommission and stop nodes.
    Node(Group<ConnectionArgs, cluster::node::Command>),
    /// Show partitions, their leaders and their replicas.
    Partition(Group<ConnectionArgs, cluster::partition::Command>),
    /// Show cluster health, set the replication factor, finalize upgrades and recover from quorum loss.
    Cluster(Group<ConnectionArgs, cluster::Command>),
    /// List, create, configure, pause, purge, redrive, replay and delete queues.
    Queue(Group<TenantArgs, queue::Command>),
    /// List, create, configure and delete topics, and manage their subscriptions.
    Topic(Group<TenantArgs, topic::Command>),
    /// List, create, configure and delete schedules, and preview their ticks.
    Schedule(Group<TenantArgs, schedule::Command>),
    /// Manage event buses with their rules and targets, and test or send events.
    Bus(Group<TenantArgs, bus::Command>),
    /// Monitor the depth and message rates of active queues.
    Top(queue::top::Top),
    /// Create and update queues, topics, buses and schedules to match a TOML file.
    Apply(apply::Apply),
    /// Print queues, topics, buses and recurring schedules as a TOML file for `apply`.
    Export(apply::export::Export),
    /// Send a message to a queue and print its id.
    Send(message::send::Send),
    /// Publish a message to a topic and print its id.
    Publish(topic::publish::Publish),
    /// Receive messages from a queue and print them.
    ///
    /// Without --delete, the messages become visible again when their visibility timeout expires.
    Receive(message::receive::Receive),
    /// Deliver the messages of a queue to a Lambda handler or an HTTP service.
    ///
    /// Runs until SIGTERM or Ctrl-C. A message is deleted when the handler has processed it.
    #[command(override_usage = worker::USAGE)]
    Worker(Box<worker::Worker>),
    /// Kill the handlers of a worker when standard input ends.
    #[command(name = worker::WATCHDOG, hide = true)]
    WorkerWatchdog,
    /// Relay the rows of a PostgreSQL table to queues and topics.
    ///
    /// Runs until SIGTERM or Ctrl-C. Of several relays for one table, one is active and the others are standbys.
    Outbox(Box<outbox::Outbox>),
    /// Move the messages of a queue to another queue, between any two SQS endpoints.
    ///
    /// Runs until SIGTERM or Ctrl-C, or with --until-empty. Exits with 3 if the destination rejected messages, or if
    /// --until-empty was interrupted.
    Shovel(Box<shovel::Shovel>),
    /// Show the oldest messages in a queue without receiving them.
    Peek(message::send::Peek),
    /// Manage individual messages in a queue.
    Message(Group<TenantArgs, message::Command>),
    /// Manage tenants, the accounts that own queues and access keys.
    Tenant(Group<ConnectionArgs, tenant::Command>),
    /// Manage the access keys of tenants.
    Key(Group<ConnectionArgs, tenant::key::Command>),
    /// Manage the trusted issuers of web identity tokens, such as a Kubernetes cluster.
    Issuer(Group<ConnectionArgs, issuer::Command>),
    /// Manage IAM roles, which pods assume with their service account instead of an access key.
    IamRole(Group<ConnectionArgs, tenant::iam_role::Command>),
    /// Show and enable encryption at rest, and rotate its keys.
    Encryption(Group<ConnectionArgs, encryption::Command>),
    /// Manage plans: named sets of tenant limits.
    Plan(Group<ConnectionArgs, tenant::plan::Command>),
    /// Manage named tokens for the admin port, each with a role.
    Token(Group<ConnectionArgs, token::Command>),
    /// Show the metered usage of tenants, for billing.
    ///
    /// JSON and CSV have more fields than the table.
    Usage(tenant::usage::Usage),
    /// Show the audit log, oldest record first.
    Audit(audit::Audit),
    /// Create, verify, restore and prune backups.
    Backup(Group<ConnectionArgs, backup::Command>),
    /// Shut down one node gracefully; an alias of `node stop`.
    #[command(hide = true)]
    Drain(cluster::stop::Drain),
    /// Modify the data directory of a stopped node.
    #[command(subcommand)]
    Volume(volume::Command),
    /// Commands that the Helm chart runs in its pods.
    #[command(hide = true)]
    Kubernetes(kubernetes::Kubernetes),
    /// Manage contexts: named, saved connection settings.
    Context(Group<TenantArgs, context::Command>),
    /// Show the versions of this client and of the cluster's nodes.
    Version(version::Version),
    /// Print a shell completion script.
    Completion(manual::Completion),
    /// Generate man pages.
    Man(manual::Manual),
    /// Benchmark an SQS endpoint and verify the messages it delivers.
    Bench(Box<hikyaku_bench::Options>),
    /// Inject faults under load and verify that no guarantee is violated.
    ///
    /// Without flags, tests a temporary local cluster for a minute. Exits with 3 if a rule is violated, and with 4 if the
    /// run is inconclusive.
    Chaos(Box<chaos::Chaos>),
    /// Inject a fault into the server of this container.
    #[command(hide = true)]
    Fault(fault::Fault),
}

impl Command {
    /// `root` builds the definition of all commands.
    pub fn run(self, root: fn() -> clap::Command, commit: &str) -> anyhow::Result<ExitCode> {
        let result = match self {
            Self::Dev(dev) => dev.run(commit),
            Self::Server(server) => server.run(commit),
            Self::Config(config) => config.run(),
            Self::Doctor(doctor) => doctor.run(),
            Self::Node(group) => group.command.run(&group.flags),
            Self::Partition(group) => group.command.run(&group.flags),
            Self::Cluster(group) => group.command.run(&group.flags),
            Self::Queue(group) => group.command.run(&group.flags),
            Self::Topic(group) => group.command.run(&group.flags),
            Self::Schedule(group) => group.command.run(&group.flags),
            Self::Bus(group) => group.command.run(&group.flags),
            Self::Top(top) => top.run(),
            Self::Apply(apply) => apply.run(),
            Self::Export(export) => export.run(),
            Self::Send(send) => send.run(),
            Self::Publish(publish) => publish.run(),
            Self::Receive(receive) => receive.run(),
            Self::Worker(worker) => worker.run(),
            Self::WorkerWatchdog => {
                hikyaku_worker::watchdog::run(std::io::stdin().lock());
                Ok(())
            }
            Self::Outbox(outbox) => outbox.run(),
            Self::Shovel(shovel) => shovel.run(),
            Self::Peek(peek) => peek.run(),
            Self::Message(group) => group.command.run(&group.flags),
            Self::Tenant(group) => group.command.run(&group.flags),
            Self::Key(group) => group.command.run(&group.flags),
            Self::Issuer(group) => group.command.run(&group.flags),
            Self::IamRole(group) => group.command.run(&group.flags),
            Self::Encryption(group) => group.command.run(&group.flags),
            Self::Plan(group) => group.command.run(&group.flags),
            Self::Token(group) => group.command.run(&group.flags),
            Self::Usage(usage) => usage.run(),
            Self::Audit(audit) => audit.run(),
            Self::Backup(group) => group.command.run(&group.flags),
            Self::Drain(drain) => drain.run(),
            Self::Volume(volume) => volume.run(),
            Self::Kubernetes(kubernetes) => kubernetes.run(),
            Self::Context(group) => group.command.run(&group.flags),
            Self::Version(version) => version.run(commit),
            Self::Completion(completion) => completion.run(root()),
            Self::Man(manual) => manual.run(root()),
            Self::Bench(options) => hikyaku_bench::run(*options).map_err(anyhow::Error::new),
            Self::Chaos(chaos) => return chaos.run(),
            Self::Fault(fault) => fault.run(),
        };
        result.map(|()| ExitCode::SUCCESS)
    }
}

// Subcommands with the flags that they share. Not a doc comment, which would become their help.
#[derive(Debug, Args)]
pub struct Group<Flags: Args, Commands: Subcommand> {
    #[command(flatten)]
    flags: Flags,

    #[command(subcommand)]
    command: Commands,
}
