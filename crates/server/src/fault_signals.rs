//! Signals that inject the two faults that Kubernetes cannot cause from outside a container.

use crate::listeners::close_peer_connections;
use std::io;
use tokio::signal::unix::{SignalKind, signal};
use tracing::warn;

/// 128 plus the number of SIGQUIT.
const QUIT_EXIT: i32 = 131;

/// Installs the handlers; the returned future runs them. Only the first process of a container needs them.
///
/// - SIGQUIT exits at once. The kernel does not deliver SIGKILL to that process from inside its container.
/// - SIGUSR1 closes the peer connections, since a new NetworkPolicy usually lets established ones continue.
pub fn listen() -> io::Result<impl Future<Output = ()>> {
    let mut quit = signal(SignalKind::quit())?;
    let mut disconnect = signal(SignalKind::user_defined1())?;
    Ok(async move {
        loop {
            tokio::select! {
                _ = quit.recv() => {
                    warn!(signal = "SIGQUIT", "exiting immediately");
                    std::process::exit(QUIT_EXIT);
                }
                _ = disconnect.recv() => {
                    let connections = close_peer_connections();
                    warn!(signal = "SIGUSR1", connections, "closed all peer connections");
                }
            }
        }
    })
}
