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
pub mod schedule;
pub mod server;
pub mod shovel;
pub mod tenant;
pub mod token;
pub mod topic;
pub mod version;
pub mod volume;
pub mod worker;

use tokio::runtime::Builder;

/// The command was answered, but reports a problem or unfinished work.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Unhealthy(String);

/// Runs a command on a runtime of its own.
fn block_on(command: impl Future<Output = anyhow::Result<()>>) -> anyhow::Result<()> {
    run_on(&mut Builder::new_current_thread(), command)
}

fn run_on<T>(
    runtime: &mut Builder,
    command: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<T> {
    let runtime = runtime.enable_all().build()?;
    let result = runtime.block_on(command);
    // Does not wait for the name lookup of an address that was abandoned.
    runtime.shutdown_background();
    result
}
