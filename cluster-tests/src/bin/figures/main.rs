//! Benchmarks that drive a local cluster from Rust. Throughput and latency are measured by `cluster-tests/benchmark/run`.
//!
//! The table goes to standard output, ready for `docs/benchmarks.md`.

#![expect(clippy::print_stdout, reason = "the table is what this program is for")]

mod processor_time;
mod tenancy;

use clap::Parser;

#[derive(Debug, Parser)]
enum Benchmark {
    /// Measures the isolation between tenants, their weights and their rate limits.
    Tenancy(tenancy::Arguments),
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let Benchmark::Tenancy(arguments) = Benchmark::parse();
    tenancy::run(arguments).await
}
