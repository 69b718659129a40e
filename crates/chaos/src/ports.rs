//! Free ports for local servers.

use std::collections::VecDeque;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, PoisonError};

use tokio::net::TcpSocket;

/// Ports of servers, and how often one is drawn until it is free.
const PORTS: std::ops::Range<u16> = 11_000..20_000;
const PORT_DRAWS: u32 = 1_000;

/// How many of its latest reservations a process keeps. Each costs a file descriptor.
const KEPT_RESERVATIONS: usize = 128;

/// An address that was not drawn before, for a server that may come back to it: outside the range from which the system
/// draws the ports of outgoing connections, or one of those could have it while the server is down.
///
/// Other processes that call this skip the address, because this one holds the UDP port of the same number.
pub fn reserve_address(host: Ipv4Addr) -> io::Result<SocketAddr> {
    static DRAWN: AtomicU32 = AtomicU32::new(0);
    static RESERVATIONS: Mutex<VecDeque<UdpSocket>> = Mutex::new(VecDeque::new());
    let draw = |_| {
        let drawn = DRAWN.fetch_add(1, Ordering::Relaxed);
        let place = std::process::id().wrapping_mul(61).wrapping_add(drawn);
        let port = (u32::from(PORTS.start) + place % PORTS.len() as u32) as u16;
        SocketAddr::from((host, port))
    };
    let (address, reservation) = (0..PORT_DRAWS)
        .map(draw)
        .find_map(|address| Some((address, reserve(address).ok()?)))
        .ok_or(io::ErrorKind::AddrInUse)?;
    let mut reservations = RESERVATIONS.lock().unwrap_or_else(PoisonError::into_inner);
    reservations.push_front(reservation);
    reservations.truncate(KEPT_RESERVATIONS);
    Ok(address)
}

/// Listens on a reserved address.
pub fn hold_port(host: Ipv4Addr) -> io::Result<TcpListener> {
    TcpListener::bind(reserve_address(host)?)
}

/// Fails if the address is reserved or in use.
fn reserve(address: SocketAddr) -> io::Result<UdpSocket> {
    let reservation = UdpSocket::bind(address)?;
    // The probe does not listen. A child that another thread is spawning holds a copy of it for a moment, and a listening
    // copy would keep the server from binding.
    let probe = TcpSocket::new_v4()?;
    probe.set_reuseaddr(true)?;
    probe.bind(address)?;
    Ok(reservation)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reserved_address_is_free_for_its_server_but_not_for_another_reservation() {
        let address = reserve_address(Ipv4Addr::LOCALHOST).unwrap();
        let second = reserve(address).unwrap_err();
        assert_eq!(second.kind(), io::ErrorKind::AddrInUse);
        TcpListener::bind(address).unwrap();
    }

    #[test]
    fn an_address_with_a_listener_cannot_be_reserved() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let rejected = reserve(listener.local_addr().unwrap()).unwrap_err();
        assert_eq!(rejected.kind(), io::ErrorKind::AddrInUse);
    }
}
