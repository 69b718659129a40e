//! A real server with ports of its own.

use hikyaku_test_support::process::{Log, Process};
use std::net::Ipv4Addr;
use std::process::Command;
use tempfile::TempDir;

/// A `hikyaku dev`, which ends with the test.
pub struct Server {
    pub process: Process,
    pub clients: String,
    pub operators: String,
    _folder: TempDir,
}

/// A loopback address where nothing listens. Its port is below the ephemeral range, so no other socket gets it by chance.
pub fn free_address() -> String {
    let address = hikyaku_chaos::ports::reserve_address(Ipv4Addr::LOCALHOST);
    address.expect("a port is free").to_string()
}

impl Server {
    /// Starts it, and waits until it serves.
    pub fn start(arguments: &[&str]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let (clients, operators) = (free_address(), free_address());
        let mut command = Command::new(env!("CARGO_BIN_EXE_hikyaku"));
        command
            .args(["dev", "--listen", &clients, "--admin-listen", &operators])
            .arg("--data-dir")
            .arg(folder.path().join("volume"))
            .args(arguments)
            .env_clear();
        let mut process = Process::spawn(&mut command, Log(folder.path().join("log"))).unwrap();
        process.wait_for_line("serving").unwrap();
        Self {
            process,
            clients,
            operators,
            _folder: folder,
        }
    }
}
