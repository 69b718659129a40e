//! The source of connections: a trait for the server's loop, and the TCP port that implements it.

use std::future::Future;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

/// Connections that may wait to be accepted. The kernel uses `net.core.somaxconn` if that is less, 4,096 by default.
/// Clients beyond it try again after one second, and then after two, four and eight.
const BACKLOG: u32 = 65_535;

/// TCP keepalive: how long a connection is silent before the first probe, the time between probes, and how many may
/// go unanswered. Without it, connections of machines that are gone would stay open for the long idle timeout.
const PROBE_AFTER: Duration = Duration::from_secs(60);
const PROBE_INTERVAL: Duration = Duration::from_secs(15);
const PROBES: u32 = 4;

/// A source of connections. The simulation has its own.
pub trait Listener: Send {
    /// A connection.
    type Io: AsyncRead + AsyncWrite + Send + Unpin + 'static;

    /// Waits for the next connection, and gives it with the client's address. Dropping the future loses no
    /// connection.
    fn accept(&mut self) -> impl Future<Output = io::Result<(Self::Io, IpAddr)>> + Send;
}

/// A TCP port.
pub struct TcpPort(TcpListener);

/// Opens a TCP port for clients.
///
/// # Errors
/// When the address cannot be listened on.
pub fn listen_tcp(address: SocketAddr) -> io::Result<TcpPort> {
    let socket = bound_socket(address, TcpSocket::new_v6)?;
    let probes = TcpKeepalive::new().with_time(PROBE_AFTER);
    let probes = probes.with_interval(PROBE_INTERVAL).with_retries(PROBES);
    // Accepted connections inherit this from the listening socket.
    SockRef::from(&socket).set_tcp_keepalive(&probes)?;
    socket.listen(BACKLOG).map(TcpPort)
}

/// Opens a TCP port. `[::]` accepts IPv4 and IPv6, or only IPv4 on a host without IPv6.
///
/// # Errors
/// When the address cannot be listened on.
pub fn bind_tcp(address: SocketAddr) -> io::Result<TcpListener> {
    bound_socket(address, TcpSocket::new_v6)?.listen(BACKLOG)
}

fn bound_socket(
    address: SocketAddr,
    new_v6: fn() -> io::Result<TcpSocket>,
) -> io::Result<TcpSocket> {
    let bind = |socket: TcpSocket, address| {
        // A restarted process can listen while connections of the one before it are still closing.
        socket.set_reuseaddr(true)?;
        socket.bind(address).map(|()| socket)
    };
    if address.is_ipv4() {
        return bind(TcpSocket::new_v4()?, address);
    }
    let bound = new_v6().and_then(|socket| {
        // The default depends on `net.ipv6.bindv6only`.
        SockRef::from(&socket).set_only_v6(false)?;
        bind(socket, address)
    });
    match bound {
        Err(error) if address.ip().is_unspecified() && error.kind() != io::ErrorKind::AddrInUse => {
            let ipv4 = SocketAddr::from((Ipv4Addr::UNSPECIFIED, address.port()));
            let socket = bind(TcpSocket::new_v4()?, ipv4)?;
            tracing::info!(%address, %error, "IPv6 is unavailable; listening on IPv4 only");
            Ok(socket)
        }
        bound => bound,
    }
}

impl TcpPort {
    /// The local address; its port is the chosen one if port 0 was asked for.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }

    /// Another handle. The port stays open, and queues connections, while any handle exists.
    pub fn try_clone(&self) -> io::Result<Self> {
        let socket = SockRef::from(&self.0).try_clone()?;
        TcpListener::from_std(socket.into()).map(Self)
    }
}

impl Listener for TcpPort {
    type Io = TcpStream;

    async fn accept(&mut self) -> io::Result<(TcpStream, IpAddr)> {
        let (stream, peer) = self.0.accept().await?;
        // An answer is written at once; waiting for more to send would only delay it.
        if let Err(error) = stream.set_nodelay(true) {
            tracing::debug!(%error, "connection closed before it was served");
        }
        Ok((stream, peer.ip().to_canonical()))
    }
}

#[cfg(test)]
mod tests {
    use socket2::SockRef;

    use super::*;

    /// A socket as `net.ipv6.bindv6only=1` makes it.
    fn only_v6() -> io::Result<TcpSocket> {
        let socket = TcpSocket::new_v6()?;
        SockRef::from(&socket).set_only_v6(true)?;
        Ok(socket)
    }

    fn no_v6() -> io::Result<TcpSocket> {
        Err(io::ErrorKind::Unsupported.into())
    }

    #[tokio::test(crate = "seeded")]
    async fn the_ipv6_wildcard_accepts_ipv4_clients_under_their_ipv4_address() {
        for new_v6 in [TcpSocket::new_v6, only_v6, no_v6] {
            let socket = bound_socket("[::]:0".parse().unwrap(), new_v6).unwrap();
            let mut port = TcpPort(socket.listen(1).unwrap());
            let address = port.local_addr().unwrap();
            let client = TcpStream::connect((Ipv4Addr::LOCALHOST, address.port()));
            let _client = client.await.unwrap();
            assert_eq!(port.accept().await.unwrap().1, Ipv4Addr::LOCALHOST);
            let again = bind_tcp(address).unwrap_err();
            assert_eq!(again.kind(), io::ErrorKind::AddrInUse);
        }
    }

    #[test]
    fn a_specific_ipv6_address_does_not_fall_back_to_ipv4() {
        assert!(bound_socket("[::1]:0".parse().unwrap(), no_v6).is_err());
    }

    #[tokio::test(crate = "seeded")]
    async fn a_burst_of_clients_waits_to_be_accepted_and_vanished_ones_are_found() {
        let mut port = listen_tcp(SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
        let address = port.local_addr().unwrap();
        let mut waiting = Vec::new();
        // None is accepted meanwhile: one that did not fit would wait for ever.
        for _ in 0..500 {
            waiting.push(TcpStream::connect(address).await.unwrap());
        }
        let (accepted, from) = port.accept().await.unwrap();
        assert_eq!(from, address.ip());
        let socket = SockRef::from(&accepted);
        assert!(socket.keepalive().unwrap());
        assert_eq!(socket.tcp_keepalive_time().unwrap(), PROBE_AFTER);
    }
}
