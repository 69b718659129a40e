//! How a command runs and ends.

use std::pin::{Pin, pin};
use tokio::runtime::Builder;

/// The command was answered, but reports a problem or unfinished work.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Unhealthy(pub(super) String);

/// Runs a command on a runtime of its own.
pub fn block_on(command: impl Future<Output = anyhow::Result<()>>) -> anyhow::Result<()> {
    // As a trait object, so that the runtime's scheduler is compiled once and not for each command.
    let command: Pin<&mut dyn Future<Output = _>> = pin!(command);
    run_on(&mut Builder::new_current_thread(), command)
}

pub fn run_on<T>(
    runtime: &mut Builder,
    command: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<T> {
    let runtime = runtime.enable_all().build()?;
    let result = runtime.block_on(command);
    // Does not wait for the name lookup of an address that was abandoned.
    runtime.shutdown_background();
    result
}
