//! Measures how tenants affect each other on three nodes and a router, and compares each result with its target.
//!
//! Every scenario gets a new cluster. A missed target shows in the table and does not change the exit code.

mod cluster;
mod endpoint;
mod events;
mod idle;
mod isolation;
mod load;
mod publishing;
mod quiet;
mod row;
mod shares;
mod topic;

use std::time::Duration;

use clap::{Args, ValueEnum};

use isolation::Flood;
use publishing::Subscribers;
use row::Row;

#[derive(Debug, Args)]
pub struct Arguments {
    /// The scenarios to run; by default all but `idle`.
    #[arg(value_enum)]
    scenarios: Vec<Scenario>,

    /// How long each phase is measured.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=3_600))]
    seconds: u64,

    /// The number of tenants in `idle`.
    #[arg(long, default_value_t = 10_000)]
    tenants: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Scenario {
    /// A quiet tenant beside one that fills the memory budget.
    Memory,
    /// A quiet tenant beside one that holds all connections with long polls.
    Connections,
    /// A quiet tenant beside one that sends 1 MiB bodies, and just after that.
    Large,
    /// A quiet tenant beside one that sends small messages.
    Small,
    /// A quiet tenant beside one that creates queues.
    Queues,
    /// A quiet tenant beside one that receives and deletes nothing.
    Receives,
    /// A quiet tenant beside one whose events are forwarded to many conditions.
    Events,
    /// A quiet tenant beside one whose schedules all fire at once.
    Ticks,
    /// A quiet tenant beside one that publishes to 500 queues.
    FanOut,
    /// A quiet tenant beside one that filters large messages with many conditions.
    Filters,
    /// A quiet tenant beside one whose webhooks never respond.
    Hanging,
    /// A quiet tenant beside one that publishes large messages to slow webhooks.
    Slow,
    /// Two saturating tenants with weights 3:1.
    Weights,
    /// A rate limit over three routers with uneven load, and a change of it.
    Rate,
    /// The CPU time of a cluster with many idle tenants of ten queues each.
    Idle,
}

/// Runs the scenarios and prints the table.
pub async fn run(arguments: Arguments) -> anyhow::Result<()> {
    let mut scenarios = arguments.scenarios;
    if scenarios.is_empty() {
        let all = Scenario::value_variants().iter();
        scenarios.extend(all.filter(|it| **it != Scenario::Idle));
    }
    let phase = Duration::from_secs(arguments.seconds);
    println!("{}", Row::HEADER);
    for scenario in scenarios {
        let rows = match scenario {
            Scenario::Memory => isolation::measure(Flood::Memory, phase).await,
            Scenario::Connections => isolation::measure(Flood::Connections, phase).await,
            Scenario::Large => isolation::measure(Flood::Large, phase).await,
            Scenario::Small => isolation::measure(Flood::Small, phase).await,
            Scenario::Queues => isolation::measure(Flood::Queues, phase).await,
            Scenario::Receives => isolation::measure(Flood::Receives, phase).await,
            Scenario::Events => isolation::measure(Flood::Events, phase).await,
            Scenario::Ticks => isolation::measure(Flood::Ticks, phase).await,
            Scenario::FanOut => publishing::measure(Subscribers::ManyQueues, phase).await,
            Scenario::Filters => publishing::measure(Subscribers::CostlyFilters, phase).await,
            Scenario::Hanging => publishing::measure(Subscribers::HangingEndpoints, phase).await,
            Scenario::Slow => publishing::measure(Subscribers::SlowEndpoints, phase).await,
            Scenario::Weights => shares::measure_weights(phase).await,
            Scenario::Rate => shares::measure_rate_limit(phase).await,
            Scenario::Idle => idle::measure(arguments.tenants, phase).await,
        };
        for row in rows? {
            println!("{row}");
        }
    }
    Ok(())
}
