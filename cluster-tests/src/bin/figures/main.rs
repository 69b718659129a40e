//! Measures loads on a local cluster, and beside each the least that such a load can cost on this machine.
//!
//! Three nodes and a router run as processes and are loaded with `hikyaku bench`. The same load then goes to a server
//! that only keeps queues in memory (`http`): that is what HTTP, JSON and the load itself cost. The entries of the
//! load are also written to three logs, without consensus and queues (`log`). With `--slow-disk` each flush of the
//! disk takes a millisecond longer, as on the network disks of clouds.
//!
//! `figures tenancy` is a benchmark of its own: see `tenancy`.
//!
//! The table goes to standard output, ready for `docs/benchmarks.md`.

#![expect(clippy::print_stdout, reason = "the table is what this program is for")]

mod http;
mod log;
mod processor_time;
mod slow_disk;
mod tenancy;

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, ensure};
use clap::{Parser, Subcommand, ValueEnum};
use hikyaku_cluster_tests::process::{Server, binary};
use serde_json::Value;

use processor_time::busy_seconds;

/// As many as by default.
const PARTITIONS: u32 = 32;

#[derive(Debug, Parser)]
struct Arguments {
    #[command(subcommand)]
    mode: Option<Mode>,

    /// The loads to measure; all by default.
    #[arg(value_enum)]
    profiles: Vec<Profile>,

    /// How long each is measured.
    #[arg(long, default_value_t = 20)]
    seconds: u64,

    /// Each flush takes a millisecond longer.
    #[arg(long)]
    slow_disk: bool,
}

/// Another benchmark, or what the program starts itself as to measure a baseline.
#[derive(Debug, Subcommand)]
enum Mode {
    /// Measures the isolation between tenants, their weights and their rate limits.
    Tenancy(tenancy::Arguments),
    /// Serves queues in memory until it is killed, and prints its address.
    #[command(hide = true)]
    Http,
    /// Writes entries to three logs, and prints how many messages and their processor time.
    #[command(hide = true)]
    Log { batch: usize, seconds: u64 },
}

/// A load.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Profile {
    /// No clients.
    Idle,
    /// 200 messages a second, one a call.
    Calm,
    /// As many messages as go, one a call.
    Single,
    /// As many messages as go, ten a call.
    Batches,
    /// The same on a FIFO queue with 1,000 message groups, one a call.
    Fifo,
}

impl Profile {
    /// The flags of `hikyaku bench`; `None` without a load.
    fn flags(self) -> Option<&'static [&'static str]> {
        match self {
            Self::Idle => None,
            Self::Calm => Some(&["--batch", "1", "--rate", "200"]),
            Self::Single => Some(&["--batch", "1"]),
            Self::Batches => Some(&["--batch", "10"]),
            Self::Fifo => Some(&["--batch", "1", "--fifo", "--groups", "1000"]),
        }
    }

    /// Messages in one entry of the log, if clients go as fast as they can.
    fn batch(self) -> Option<usize> {
        match self {
            Self::Idle | Self::Calm => None,
            Self::Single | Self::Fifo => Some(1),
            Self::Batches => Some(10),
        }
    }
}

/// What a load did and cost.
#[derive(Clone, Copy, Debug)]
struct Cost {
    messages: f64,
    /// Processor time of the servers.
    busy_seconds: f64,
    seconds: f64,
}

impl Cost {
    /// Messages a second, and processor seconds for 100,000 of them; for a load with a fixed rate the share of a core.
    fn cells(self, profile: Profile) -> [String; 2] {
        let share = self.busy_seconds / self.seconds;
        match profile.batch() {
            None => [String::new(), format!("{share:.3} of a core")],
            Some(_) => [
                format!("{:.0}", self.messages / self.seconds),
                format!("{:.1} s", self.busy_seconds / self.messages * 100_000.0),
            ],
        }
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let arguments = Arguments::parse();
    match arguments.mode {
        Some(Mode::Tenancy(arguments)) => return tenancy::run(arguments).await,
        Some(Mode::Http) => return http::serve().await,
        Some(Mode::Log { batch, seconds }) => return log::measure(batch, seconds),
        None => {}
    }
    let slow_disk = arguments.slow_disk.then(slow_disk::build).transpose()?;
    let slow_disk = slow_disk.as_ref().map(slow_disk::Library::path);
    let profiles = if arguments.profiles.is_empty() {
        Profile::value_variants()
    } else {
        &arguments.profiles
    };
    println!("| load | messages per second | CPU time | HTTP baseline | log baseline |");
    println!("|---|---|---|---|---|");
    for profile in profiles {
        let name = profile.to_possible_value().context("it has a name")?;
        let [rate, cost] = on_cluster(*profile, arguments.seconds, slow_disk)
            .await?
            .cells(*profile);
        let http = on_http(*profile, arguments.seconds)?.map(|it| it.cells(*profile)[1].clone());
        let log = on_logs(*profile, arguments.seconds, slow_disk)?;
        let log = log.map(|it| it.cells(*profile)[1].clone());
        let (http, log) = (http.unwrap_or_default(), log.unwrap_or_default());
        println!(
            "| `{}` | {rate} | {cost} | {http} | {log} |",
            name.get_name()
        );
    }
    Ok(())
}

/// The load on three nodes and a router.
async fn on_cluster(
    profile: Profile,
    seconds: u64,
    slow_disk: Option<&Path>,
) -> anyhow::Result<Cost> {
    let mut servers = Server::partitioned_cluster(3, PARTITIONS)?;
    for server in &mut servers {
        // A queue that grows during the run would be another load.
        server.argue(&["--cluster-grow-queues", "false"]);
        if let Some(library) = slow_disk {
            server.preload(library);
        }
    }
    let starts = servers.iter_mut().map(Server::restart);
    futures_util::future::try_join_all(starts).await?;
    servers.push(Server::start_router(&servers).await?);
    // What a start leaves to do is not part of the load.
    tokio::time::sleep(Duration::from_secs(5)).await;
    let processes: Vec<u32> = servers.iter().map(Server::pid).collect();
    load(
        profile,
        seconds,
        &servers[3].address().to_string(),
        &processes,
    )
}

/// The load on queues in memory.
fn on_http(profile: Profile, seconds: u64) -> anyhow::Result<Option<Cost>> {
    if profile.flags().is_none() {
        return Ok(None);
    }
    let mut server = http::Process::start()?;
    let address = server.address()?;
    load(profile, seconds, &address, &[server.pid()]).map(Some)
}

/// The entries of the load on three logs.
fn on_logs(
    profile: Profile,
    seconds: u64,
    slow_disk: Option<&Path>,
) -> anyhow::Result<Option<Cost>> {
    let Some(batch) = profile.batch() else {
        return Ok(None);
    };
    let mut program = Command::new(std::env::current_exe()?);
    program.args(["log", &batch.to_string(), &seconds.to_string()]);
    if let Some(library) = slow_disk {
        program.env("LD_PRELOAD", library);
    }
    let output = program.stderr(Stdio::inherit()).output()?;
    let text = String::from_utf8(output.stdout)?;
    let numbers: Result<Vec<f64>, _> = text.split_whitespace().map(str::parse).collect();
    let [messages, busy_seconds] = numbers?[..] else {
        anyhow::bail!("the logs were not measured: {text}");
    };
    Ok(Some(Cost {
        messages,
        busy_seconds,
        seconds: seconds as f64,
    }))
}

/// Loads the endpoint and counts the processor time of these processes.
fn load(profile: Profile, seconds: u64, address: &str, processes: &[u32]) -> anyhow::Result<Cost> {
    let before = busy_seconds(processes)?;
    let began = std::time::Instant::now();
    let messages = match profile.flags() {
        None => {
            std::thread::sleep(Duration::from_secs(seconds));
            0.0
        }
        Some(flags) => {
            let output = Command::new(binary()?)
                .args(["bench", "--json", "--seconds", &seconds.to_string()])
                .args(["--endpoint", &format!("http://{address}")])
                .args(flags)
                .stderr(Stdio::inherit())
                .output()?;
            ensure!(output.status.success(), "hikyaku bench failed");
            let report: Value = serde_json::from_slice(&output.stdout)?;
            let received = &report["check"]["received"];
            received
                .as_f64()
                .context("a report has what was received")?
        }
    };
    Ok(Cost {
        messages,
        busy_seconds: busy_seconds(processes)? - before,
        seconds: began.elapsed().as_secs_f64(),
    })
}
