//! Requests to the HTTP API of an admin port.

use std::process::Command;

use hikyaku_cluster_tests::process::Server;
use serde_json::Value;

pub fn curl(server: &Server, method: &str, path: &str, body: &Value) -> Command {
    let mut curl = Command::new("curl");
    curl.args(["-sS", "-m", "120", "--noproxy", "*", "-X", method])
        .args(["-H", "Content-Type: application/json"])
        .args(["-d", &body.to_string()])
        .arg(format!("http://{}{path}", server.admin()));
    curl
}
