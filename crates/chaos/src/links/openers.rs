//! Finds the node that opened a connection, from the sockets that its process holds. Needs Linux's `/proc`.

use std::collections::HashMap;
use std::ffi::OsString;
use std::fs;
use std::net::SocketAddr;
use std::time::Instant;

use tokio::sync::Mutex;

/// A connection to a proxy.
#[derive(Clone, Copy, Debug)]
pub struct Accepted {
    pub from: SocketAddr,
    pub to: SocketAddr,
    pub at: Instant,
}

/// Nodes by the local and remote address of a socket, in the form of `/proc/net/tcp`.
type Sockets = HashMap<(String, String), usize>;

/// The last scan of the sockets, and when it began. A scan is slow, so one runs at a time and serves all that wait.
#[derive(Debug, Default)]
pub struct Openers(Mutex<Option<(Instant, Sockets)>>);

impl Openers {
    /// The position in `pids` of the process that opened a connection; `None` if it is none of them.
    pub async fn find(&self, connection: Accepted, pids: Vec<Option<u32>>) -> Option<usize> {
        let mut last = self.0.lock().await;
        if last.as_ref().is_none_or(|(at, _)| *at < connection.at) {
            let began = Instant::now();
            *last = Some((
                began,
                tokio::task::spawn_blocking(move || scan(&pids))
                    .await
                    .ok()?,
            ));
        }
        let key = (
            format_address(connection.from)?,
            format_address(connection.to)?,
        );
        last.as_ref()?.1.get(&key).copied()
    }
}

fn scan(pids: &[Option<u32>]) -> Sockets {
    let mut holders = HashMap::new();
    for (node, pid) in pids.iter().enumerate() {
        let files = pid.and_then(|pid| fs::read_dir(format!("/proc/{pid}/fd")).ok());
        let targets = files
            .into_iter()
            .flatten()
            .filter_map(|file| fs::read_link(file.ok()?.path()).ok());
        holders.extend(targets.map(|target| (target.into_os_string(), node)));
    }
    let table = fs::read_to_string("/proc/net/tcp").unwrap_or_default();
    let socket = |row: &str| {
        let columns: Vec<&str> = row.split_whitespace().collect();
        let name = OsString::from(format!("socket:[{}]", columns.get(9)?));
        Some((
            (columns[1].to_owned(), columns[2].to_owned()),
            *holders.get(&name)?,
        ))
    };
    table.lines().filter_map(socket).collect()
}

/// In hexadecimal, with the IP address in the machine's byte order.
fn format_address(address: SocketAddr) -> Option<String> {
    let SocketAddr::V4(address) = address else {
        return None;
    };
    Some(format!(
        "{:08X}:{:04X}",
        u32::from_ne_bytes(address.ip().octets()),
        address.port()
    ))
}
