//! A real server with ports of its own.

use std::io::{BufRead, BufReader};
use std::net::Ipv4Addr;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// A `hikyaku dev`, which ends with the test.
pub struct Server {
    process: Child,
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
        let mut process = Command::new(env!("CARGO_BIN_EXE_hikyaku"))
            .args(["dev", "--listen", &clients, "--admin-listen", &operators])
            .arg("--data-dir")
            .arg(folder.path().join("volume"))
            .args(arguments)
            .env_clear()
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let mut log = BufReader::new(process.stderr.take().unwrap()).lines();
        let mut lines = Vec::new();
        while !lines
            .last()
            .is_some_and(|line: &String| line.contains("serving"))
        {
            let line = log.next().unwrap_or_else(|| panic!("it ended: {lines:#?}"));
            lines.push(line.unwrap());
        }
        // Its log has to be read, or it stops when the pipe is full.
        thread::spawn(move || log.count());
        Self {
            process,
            clients,
            operators,
            _folder: folder,
        }
    }

    /// Waits up to a minute for the process to exit with code 0.
    pub fn exits_successfully(&mut self) -> bool {
        let deadline = Instant::now() + Duration::from_secs(60);
        while Instant::now() < deadline {
            if let Some(status) = self.process.try_wait().unwrap() {
                return status.success();
            }
            thread::sleep(Duration::from_millis(10));
        }
        false
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
