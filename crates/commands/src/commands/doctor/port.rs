//! The operators' port of a node: its name, the port, TLS, and what it answers.

use super::report::{Report, check_clock};
use crate::connection::address::AdminAddress;
use crate::connection::admin::Connection;
use crate::connection::context::Context;
use crate::connection::port::connection_fault;
use hikyaku_net::tcp;
use hikyaku_proto::admin as wire;
use std::time::Duration;
use tokio::net::lookup_host;
use tokio::time::timeout;

/// The released name of this check in JSON and CSV. The table shows "admin port".
pub const CHECK: &str = "operator's port";

/// How long a port may take to accept a connection.
const CONNECT_LIMIT: Duration = Duration::from_secs(5);

/// Checks a port, and gives the connection and the status of the cluster if the node there responds.
pub async fn check(
    chosen: &Context,
    address: &str,
    report: &mut Report,
) -> Option<(Connection, wire::Survey)> {
    let parsed = AdminAddress::parse(address, chosen.ca_file.is_some());
    let authority = report.take("name", parsed)?.authority;
    is_open(&authority, "name", report).await?;
    let opened = Connection::open_at(chosen, address).await;
    let mut connection = report.take(CHECK, opened)?;
    let answer = connection.dated_survey().await;
    let (survey, date) = report.take(CHECK, answer)?;
    report.good(CHECK, format!("{address} is reachable"));
    check_clock(date.as_deref(), report);
    Some((connection, survey))
}

/// Checks that a host has an address and that something listens there. `None` if not.
pub async fn is_open(address: &str, check: &'static str, report: &mut Report) -> Option<()> {
    let Some((host, _)) = address
        .rsplit_once(':')
        .filter(|(_, port)| port.parse::<u16>().is_ok())
    else {
        report.fault(check, format!("{address:?} is not HOST:PORT: add the port"));
        return None;
    };
    let addresses: Vec<_> = match lookup_host(address).await {
        Ok(addresses) => addresses.collect(),
        Err(error) => {
            report.fault(
                check,
                format!("cannot resolve {host} ({error}): check the host name and this machine's DNS settings"),
            );
            return None;
        }
    };
    match timeout(CONNECT_LIMIT, tcp::connect_any(addresses)).await {
        Ok(Ok(_)) => Some(()),
        Ok(Err(error)) => {
            let fault = connection_fault(&error, "--ca-file");
            report.fault("port", format!("{address}: {fault}"));
            None
        }
        Err(_) => {
            report.fault(
                "port",
                format!("{address}: connection timed out: check that the host is up and that no firewall blocks the \
                    port"),
            );
            None
        }
    }
}
