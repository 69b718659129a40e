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
