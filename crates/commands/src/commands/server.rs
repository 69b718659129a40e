//! `hikyaku server`: a node, configured by a file, the environment and flags.

use super::version::release;
use crate::connection::VARIABLES;
use crate::flags::ConfigFlags;
use crate::output::note;
use clap::Args;
use hikyaku_server::{Loaded, OnHangup, serve};
use std::env;
use std::io::{Write, stdout};
use std::path::PathBuf;

#[derive(Debug, Args)]
pub struct Server {
    /// The TOML configuration file. Environment variables override it, and flags override both.
    #[arg(long, value_name = "FILE", env = "HIKYAKU_CONFIG")]
    config: Option<PathBuf>,

    /// Print the effective configuration with the source of each value, then exit.
    #[arg(long)]
    print_config: bool,

    /// Exit when the parent process does, even if that is killed. Linux only.
    #[arg(long, hide = true)]
    exit_with_parent: bool,

    /// Inject the disk and clock faults that `hikyaku chaos` writes to standard input.
    #[arg(long, hide = true, requires = "exit_with_parent")]
    faults_from_stdin: bool,

    #[command(flatten)]
    flags: ConfigFlags,
}

impl Server {
    pub fn run(self, commit: &str) -> anyhow::Result<()> {
        #[cfg(target_os = "linux")]
        if self.exit_with_parent {
            rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))?;
        }
        let mut loaded = Loaded::load(None, self.config.as_deref(), variables(), self.flags.0)?
            .fit_to_machine()?;
        if self.print_config {
            for warning in &loaded.warnings {
                note(&format!("hikyaku: {warning}"));
            }
            return Ok(print(&loaded)?);
        }
        loaded.config.release = release(commit);
        if self.faults_from_stdin {
            hikyaku_server::read_faults_from_stdin();
        }
        Ok(serve(loaded, OnHangup::Reload)?)
    }
}

/// The environment variables for the configuration of a node. Those of this command and of the operator's commands are left
/// out, and those that are not UTF-8.
pub fn variables() -> impl Iterator<Item = (String, String)> {
    env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .filter(|(name, _)| name != "HIKYAKU_CONFIG" && !VARIABLES.contains(&&**name))
}

/// Prints the configuration as a file for `--config`, with the origin of each value in a comment.
fn print(loaded: &Loaded) -> std::io::Result<()> {
    let mut out = stdout().lock();
    for (key, value, origin) in loaded.lines() {
        writeln!(out, "{} = {value:?} # {origin}", key.name)?;
    }
    Ok(())
}
