//! `hikyaku node stop` and its released spelling, `hikyaku drain`.

use crate::run;
use crate::server::Server;

#[test]
fn both_spellings_shut_down_the_node_gracefully() {
    for command in [&["node", "stop"][..], &["drain"]] {
        let mut server = Server::start(&[]);
        let flags = ["--admin", &server.operators, "--timeout=20", "-ojson"];
        let output = run(&[command, &flags].concat(), &[]);
        assert_eq!(output.code, 0, "{}", output.notes);
        let names_node_drain = output.notes.contains("`hikyaku node drain` moves");
        assert_eq!(names_node_drain, command.len() == 1, "{}", output.notes);
        let report: serde_json::Value = serde_json::from_str(&output.shown).unwrap();
        assert_eq!(report["connections_left"], 0, "{report}");
        let status = server.process.wait_for_exit().unwrap();
        assert!(status.success(), "{command:?}");
    }
}

#[test]
fn the_help_lists_drain_only_under_node() {
    let lists_drain = |arguments: &[&str]| {
        let help = run(arguments, &[]).shown;
        help.lines().any(|line| line.starts_with("  drain "))
    };
    assert!(lists_drain(&["node", "--help"]));
    assert!(!lists_drain(&["--help"]));
}

/// `script` of util-linux provides the terminal.
#[cfg(target_os = "linux")]
#[test]
fn drain_asks_first_on_a_terminal() {
    for (rest, answer, asks) in [("", "y", true), ("--yes", "", false), ("| cat", "", false)] {
        let mut server = crate::messages::Fixture(Server::start(&[]));
        let drain = |rest: &str, answer: &str| {
            let session = "echo \"$ANSWER\" | SHELL=/bin/sh script -qc \"$SESSION\" /dev/null";
            let mut command = server.shell(session);
            command.env("SESSION", format!("\"$H\" drain {rest}"));
            let output = command.env("ANSWER", answer).output().unwrap();
            String::from_utf8(output.stdout).unwrap()
        };
        let declined = drain("", "n");
        assert!(declined.contains("nothing was changed"), "{declined}");
        server.ok("queue list");

        let shown = drain(rest, answer);
        assert_eq!(shown.contains("stop the node? [y/N]"), asks, "{shown}");
        assert!(server.0.process.wait_for_exit().unwrap().success());
    }
}
