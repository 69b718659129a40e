//! How commands choose a server, authenticate, retry and fail over.

mod aws_settings;
mod failover;
mod mocks;
mod profiles;
mod retries;
mod targets;

use crate::Output;

/// Runs a command line whose words contain no spaces.
fn run(line: &str, variables: &[(&str, &str)]) -> Output {
    crate::run(&line.split(' ').collect::<Vec<_>>(), variables)
}

/// Asserts the exit code and parts of the standard error.
#[track_caller]
fn assert_exit(output: &Output, code: i32, notes: &[&str]) {
    assert_eq!(output.code, code, "{output:?}");
    for note in notes {
        assert!(output.notes.contains(note), "{note}: {output:?}");
    }
}
