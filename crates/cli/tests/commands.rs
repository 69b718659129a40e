//! The binary as its users see it: output and exit codes.

#![expect(
    clippy::unwrap_used,
    reason = "these are tests; clippy sees only the functions marked so"
)]

use hikyaku_test_support::process::{Log, Process};
use rustix::process::Signal;
use std::path::Path;
use std::process::{Command, Output};

fn hikyaku(arguments: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_hikyaku"));
    command.args(arguments).env_clear().output().unwrap()
}

fn stdout(output: &Output) -> &str {
    std::str::from_utf8(&output.stdout).unwrap()
}

fn stderr(output: &Output) -> &str {
    std::str::from_utf8(&output.stderr).unwrap()
}

#[test]
fn shows_every_value_with_its_origin() {
    let output = hikyaku(&["server", "--region", "eu-west-1", "--print-config"]);
    assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
    let text = stdout(&output);
    assert!(
        text.contains("region = \"eu-west-1\" # from --region\n"),
        "{text}"
    );
    assert!(
        text.contains("listen = \"127.0.0.1:9324\" # default\n"),
        "{text}"
    );
}

#[test]
fn the_printed_configuration_is_a_valid_file() {
    let shown = hikyaku(&["server", "--cluster-partitions", "7", "--print-config"]);
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("hikyaku.toml");
    std::fs::write(&path, &shown.stdout).unwrap();
    let path = path.to_str().unwrap();
    let output = hikyaku(&["server", "--config", path, "--print-config"]);
    let text = stdout(&output);
    let line = format!("cluster.partitions = \"7\" # from {path}\n");
    assert!(text.contains(&line), "{text}{}", stderr(&output));
}

#[test]
fn an_invalid_configuration_exits_with_2() {
    let output = hikyaku(&["server", "--raft-heartbeat-ms", "400"]);
    assert_eq!(output.status.code(), Some(2));
    let text = stderr(&output);
    assert!(
        text.starts_with("hikyaku: raft.election_min_ms = 600 (default)"),
        "{text}"
    );

    let output = hikyaku(&["server", "--no-such-flag"]);
    assert_eq!(output.status.code(), Some(2));
}

#[test]
fn a_server_without_credentials_does_not_start() {
    let output = hikyaku(&["server", "--data-dir", "/nonexistent/hikyaku"]);
    assert_eq!(output.status.code(), Some(2));
    let text = stderr(&output);
    assert!(text.starts_with("hikyaku: auth.keys = not set"), "{text}");
    assert!(text.contains("auth.accept_any_credentials"), "{text}");
}

#[test]
fn a_development_server_is_ephemeral_or_has_a_directory() {
    let output = hikyaku(&["dev", "--ephemeral", "--data-dir", "/tmp/x"]);
    assert_eq!(output.status.code(), Some(2));
    assert!(
        stderr(&output).contains("cannot be used with"),
        "{}",
        stderr(&output)
    );
}

#[test]
fn help_describes_every_key() {
    let text = hikyaku(&["server", "--help"]);
    let text = stdout(&text);
    for flag in [
        "--listen",
        "--data-dir",
        "--storage-purge-budget-bytes",
        "--log-level",
    ] {
        assert!(text.contains(flag), "{flag} is not in {text}");
    }
}

/// Starts a server, and waits until it serves.
fn start(subcommand: &str, directory: &Path) -> Process {
    // The shell that runs the tests may ignore hangups, which children inherit.
    let mut command = Command::new("/usr/bin/env");
    command
        .arg("--default-signal=HUP")
        .arg(env!("CARGO_BIN_EXE_hikyaku"))
        .args([subcommand, "--listen", "127.0.0.1:0"])
        .args(["--auth-accept-any-credentials", "true"])
        .arg("--data-dir")
        .arg(directory.join("data"))
        .env_clear();
    let mut process = Process::spawn(&mut command, Log(directory.join("log"))).unwrap();
    process.wait_for_line("serving").unwrap();
    process
}

#[test]
fn a_hangup_stops_a_development_server_in_order() {
    let directory = tempfile::tempdir().unwrap();
    let mut dev = start("dev", directory.path());
    dev.signal(Signal::HUP).unwrap();
    dev.wait_for_line("SIGHUP").unwrap();
    dev.wait_for_line("stopped").unwrap();
    assert!(dev.wait_for_exit().unwrap().success());
}

#[test]
fn a_server_reads_its_files_again_after_a_hangup() {
    let directory = tempfile::tempdir().unwrap();
    let mut server = start("server", directory.path());
    server.signal(Signal::HUP).unwrap();
    server.wait_for_line("reloading certificates").unwrap();
    server.signal(Signal::TERM).unwrap();
    server.wait_for_line("SIGTERM").unwrap();
    assert!(server.wait_for_exit().unwrap().success());
}
