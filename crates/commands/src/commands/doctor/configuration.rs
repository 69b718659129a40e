//! The configuration of a node of this machine, and whether the node is ready.

use super::report::Report;
use crate::commands::server::variables;
use crate::connection::port::get;
use hikyaku_server::{Config, Loaded, check_files, check_volume};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;

/// Checks the file, what it names, and the volume. `None` if no node can have this configuration.
pub fn check(file: &Path, report: &mut Report) -> Option<Config> {
    let loaded = Loaded::load(None, Some(file), variables(), []).and_then(Loaded::fit_to_machine);
    let loaded = loaded.and_then(|loaded| loaded.check_servable().map(|()| loaded));
    let Loaded {
        config, warnings, ..
    } = match loaded {
        Ok(loaded) => loaded,
        Err(error) => {
            report.fault("configuration", error.to_string());
            return None;
        }
    };
    for warning in warnings {
        report.fault("configuration", format!("{warning}: correct or unset it"));
    }
    report.good("configuration", format!("{} is valid", file.display()));
    match check_files(&config) {
        Ok(()) => report.good("files", "certificates, keys, tokens and policies are valid"),
        Err(error) => report.fault("files", error.to_string()),
    }
    match check_volume(&config) {
        Ok(()) => report.good("volume", config.data_dir.display().to_string()),
        Err(error) => report.fault("volume", error.to_string()),
    }
    Some(config)
}

/// Asks the node's port of clients whether it is ready. With TLS only the operators' port is asked.
pub async fn check_ready(config: &Config, report: &mut Report) {
    if config.scheme() != "http" {
        return;
    }
    let address = reachable(config.listen);
    match get(&address, "/readyz").await {
        Ok(answer) if answer.status == 200 => report.good("node", format!("ready at {address}")),
        Ok(answer) if answer.body.starts_with("not ready") => {
            let reason = answer.body.lines().collect::<Vec<_>>().join("; ");
            report.fault(
                "node",
                format!("{reason}; see docs/troubleshooting.md"),
            );
        }
        Ok(_) => report.fault(
            "node",
            format!(
                "another program is listening on {address}: stop it, or configure another port (listen)"
            ),
        ),
        Err(error) => report.fault(
            "node",
            format!(
                "cannot reach {address} ({error}): start the node, or check its log for why it exited"
            ),
        ),
    }
}

/// Where the configured node answers operators, seen from this machine.
pub fn operators_port(config: &Config) -> Option<String> {
    config.admin.listen.map(reachable)
}

/// An address that listens everywhere is reached on loopback.
fn reachable(mut address: SocketAddr) -> String {
    if address.ip().is_unspecified() {
        address.set_ip(IpAddr::V4(Ipv4Addr::LOCALHOST));
    }
    address.to_string()
}
