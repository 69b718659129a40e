//! The operator's commands as their users see them, with servers on loopback.

#![expect(
    clippy::unwrap_used,
    reason = "these are tests; clippy sees only the functions marked so"
)]

mod apply;
mod apply_events;
mod apply_topics;
mod attributes;
mod connection;
mod contexts;
mod dev;
mod doctor;
mod events;
mod fake;
mod iam_roles;
mod messages;
mod missing_queues;
mod options;
mod proxy_variables;
mod queues;
mod replay;
mod scripts;
mod server;
mod stop;
mod tenancy;
mod test_server;
mod topics;

use std::process::Command;

/// What a command did.
#[derive(Debug)]
struct Output {
    code: i32,
    /// Its standard output.
    shown: String,
    /// Its standard error.
    notes: String,
}

/// Runs a command with these variables alone.
fn run(arguments: &[&str], variables: &[(&str, &str)]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_hikyaku"));
    let command = command.args(arguments).env_clear();
    // Without a home of its own it would find that of the user who runs the tests.
    let command = command.env("HOME", "/nonexistent");
    let output = command.envs(variables.iter().copied()).output().unwrap();
    Output {
        code: output.status.code().unwrap(),
        shown: String::from_utf8(output.stdout).unwrap(),
        notes: String::from_utf8(output.stderr).unwrap(),
    }
}

/// Runs a command that has to succeed, and gives what it shows.
#[track_caller]
fn shown(arguments: &[&str], variables: &[(&str, &str)]) -> String {
    let output = run(arguments, variables);
    assert_eq!(output.code, 0, "{arguments:?}: {}", output.notes);
    output.shown
}
