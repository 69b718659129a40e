//! `hikyaku completion` and `hikyaku man`: what a shell and `man` know of the commands, written from their definitions.

use anyhow::Context;
use clap::{Args, Command};
use clap_complete::Shell;
use clap_mangen::Man;
use std::fs;
use std::io::{Write, stdout};
use std::path::PathBuf;

#[derive(Debug, Args)]
pub struct Completion {
    /// The target shell. To enable completion in the current bash session, run `source <(hikyaku completion bash)`.
    shell: Shell,
}

#[derive(Debug, Args)]
pub struct Manual {
    /// The command to document, such as `queue list`. Defaults to the top-level page.
    command: Vec<String>,

    /// Write the pages of all commands to this directory.
    #[arg(long, value_name = "DIR", conflicts_with = "command")]
    dir: Option<PathBuf>,
}

impl Completion {
    /// Writes the script for a shell.
    pub fn run(self, mut command: Command) -> anyhow::Result<()> {
        let mut script = Vec::new();
        clap_complete::generate(self.shell, &mut command, "hikyaku", &mut script);
        Ok(stdout().write_all(&script)?)
    }
}

impl Manual {
    /// Writes one page, or all of them.
    pub fn run(self, mut command: Command) -> anyhow::Result<()> {
        command.build();
        if let Some(dir) = self.dir {
            fs::create_dir_all(&dir)?;
            return Ok(clap_mangen::generate_to(command, dir)?);
        }
        let mut page = &command;
        for name in &self.command {
            let below = page.find_subcommand(name);
            page =
                below.with_context(|| format!("{} has no subcommand {name}", page.get_name()))?;
        }
        let mut text = Vec::new();
        Man::new(page.clone()).render(&mut text)?;
        Ok(stdout().write_all(&text)?)
    }
}
