//! Free ports for local servers.

use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::sync::atomic::{AtomicU32, Ordering};

/// Ports of servers, and how often one is drawn until it is free.
const PORTS: std::ops::Range<u16> = 11_000..20_000;
const PORT_DRAWS: u32 = 1_000;

/// A port that was not drawn before, for a server that may come back to it: outside the range from which the system
/// draws the ports of outgoing connections, or one of those could have it while the server is down.
pub fn hold_port(host: Ipv4Addr) -> io::Result<TcpListener> {
    static DRAWN: AtomicU32 = AtomicU32::new(0);
    let draw = |_| {
        let drawn = DRAWN.fetch_add(1, Ordering::Relaxed);
        let place = std::process::id().wrapping_mul(61).wrapping_add(drawn);
        (u32::from(PORTS.start) + place % PORTS.len() as u32) as u16
    };
    (0..PORT_DRAWS)
        .map(draw)
        .find_map(|port| TcpListener::bind((host, port)).ok())
        .ok_or_else(|| io::ErrorKind::AddrInUse.into())
}
