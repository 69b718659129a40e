//! `hikyaku fault`: signals the server of this container. `hikyaku chaos` runs it with `kubectl exec`, since the image has
//! no other program.

use anyhow::{Context, ensure};
use clap::{Args, ValueEnum};
use rustix::process::{Pid, Signal, kill_process};
use std::fs;

#[derive(Debug, Args)]
pub struct Fault {
    /// The fault.
    kind: Kind,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Kind {
    /// Only check that faults can be injected.
    Check,
    /// Exit without a graceful shutdown.
    Crash,
    /// Close all peer connections.
    Disconnect,
}

impl Fault {
    pub fn run(self) -> anyhow::Result<()> {
        let is_server = fs::read_link("/proc/1/exe")
            .is_ok_and(|it| fs::read_link("/proc/self/exe").is_ok_and(|own| own == it));
        ensure!(
            is_server,
            "the first process of this container is not hikyaku"
        );
        let signal = match self.kind {
            Kind::Check => return Ok(()),
            Kind::Crash => Signal::QUIT,
            Kind::Disconnect => Signal::USR1,
        };
        kill_process(Pid::INIT, signal).context("cannot signal the server")
    }
}
