//! `hikyaku node stop` and its released spelling, `hikyaku drain`.

use crate::server::Server;
use crate::shown;

#[test]
fn both_spellings_shut_down_the_node_gracefully() {
    for command in [&["node", "stop"][..], &["drain"]] {
        let mut server = Server::start(&[]);
        let flags = ["--admin", &server.operators, "--timeout=20", "-ojson"];
        let report = shown(&[command, &flags].concat(), &[]);
        let report: serde_json::Value = serde_json::from_str(&report).unwrap();
        assert_eq!(report["connections_left"], 0, "{report}");
        let status = server.process.wait_for_exit().unwrap();
        assert!(status.success(), "{command:?}");
    }
}
