//! Faults that the user's shell commands inject.

use std::time::Duration;

use tokio::process::Command;

use super::injector::Injector;
use super::process::{self, Output};
use crate::plan::Fault;

/// How long one command may take.
const COMMAND_LIMIT: Duration = Duration::from_mins(5);

/// The shell's exit codes for a program that is not executable or not found.
const CANNOT_RUN: [i32; 2] = [126, 127];

/// Shell commands for one fault.
#[derive(Clone, Debug, Default)]
pub struct Commands {
    /// Injects the fault.
    pub inject: String,
    /// Undoes it.
    pub undo: Option<String>,
    /// Succeeds while the fault is in effect.
    pub verify: Option<String>,
    /// Succeeds when the cluster can take a fault.
    pub ready: Option<String>,
}

/// Runs [`Commands`].
pub struct Shell {
    commands: Commands,
    /// The number of the current fault, from 1.
    number: u64,
}

impl Shell {
    pub fn new(commands: Commands) -> Self {
        Self {
            commands,
            number: 0,
        }
    }

    async fn run(&self, script: &str) -> anyhow::Result<Output> {
        let mut command = Command::new("sh");
        command
            .args(["-c", script])
            .env("CHAOS_FAULT", self.number.to_string());
        process::run(&mut command, "", COMMAND_LIMIT).await
    }
}

impl Injector for Shell {
    async fn obstacle(&mut self) -> anyhow::Result<Option<String>> {
        let Some(ready) = &self.commands.ready else {
            return Ok(None);
        };
        let failure = self.run(ready).await.and_then(Output::success).err();
        Ok(failure.map(|error| format!("the command of --ready fails: {error:#}")))
    }

    async fn choose(&mut self, _: Fault, _: &mut fastrand::Rng) -> anyhow::Result<String> {
        // A command may contain secrets, so reports do not show it.
        self.number += 1;
        Ok(format!("fault {}", self.number))
    }

    async fn inject(&mut self, _: Fault) -> anyhow::Result<()> {
        self.run(&self.commands.inject).await?.success().map(drop)
    }

    async fn took_effect(&mut self, _: Fault) -> anyhow::Result<Option<bool>> {
        let Some(verify) = &self.commands.verify else {
            return Ok(None);
        };
        let output = self.run(verify).await?;
        let has_run = !output
            .status
            .code()
            .is_some_and(|it| CANNOT_RUN.contains(&it));
        anyhow::ensure!(
            has_run,
            "the command of --verify fails: {}",
            output.failure()
        );
        Ok(Some(output.status.success()))
    }

    async fn undo(&mut self, _: Fault) -> anyhow::Result<()> {
        match &self.commands.undo {
            Some(undo) => self.run(undo).await?.success().map(drop),
            None => Ok(()),
        }
    }
}
