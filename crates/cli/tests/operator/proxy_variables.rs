//! Warnings about malformed proxy variables. No test here opens a connection.

use std::process::Command;

use hikyaku_test_support::process::{Log, Process};

use crate::run;

#[test]
fn a_server_names_a_malformed_proxy_variable_and_starts() {
    let folder = tempfile::tempdir().unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_hikyaku"));
    command.args(["dev", "--ephemeral", "--free-ports"]);
    command.env_clear().env("TMPDIR", folder.path()).envs([
        ("HTTPS_PROXY", "htp://user:hunter2@127.0.0.1:3128"),
        ("all_proxy", "http://user:hunter2"),
        ("ALL_PROXY", "http://user:hunter2/#@127.0.0.1:3128"),
    ]);
    let mut process = Process::spawn(&mut command, Log(folder.path().join("log"))).unwrap();
    process.wait_for_line("serving").unwrap();

    let log = process.log.text();
    assert!(
        log.contains("HTTPS_PROXY") && log.contains("all_proxy"),
        "{log}"
    );
    assert!(
        !log.contains("ALL_PROXY") && !log.contains("hunter2"),
        "{log}"
    );
}

#[test]
fn a_backup_command_names_a_malformed_proxy_variable() {
    for (name, value, is_malformed) in [
        ("HTTPS_PROXY", "htp://user:hunter2@127.0.0.1:3128", true),
        ("https_proxy", "http://127.0.0.1:3128\n", true),
        ("HTTP_PROXY", "http://127.0.0.1:99999", true),
        ("ALL_PROXY", "http://user:1/hunter2@127.0.0.1:3128", true),
        ("AWS_PROXY_URL", "ftp://127.0.0.1", true),
        ("HTTPS_PROXY", "http://user:hunter2%2F@[::1]:3128/", false),
        ("HTTPS_PROXY", "127.0.0.1:3128", false),
        ("HTTPS_PROXY", "", false),
    ] {
        // Without credentials, it fails before its first request.
        let notes = run(&["backup", "list", "s3://bucket"], &[(name, value)]).notes;
        assert!(notes.contains("no S3 credentials"), "{notes}");
        assert_eq!(notes.contains(name), is_malformed, "{value:?}: {notes}");
        assert!(!notes.contains("hunter2"), "{notes}");
    }
}
