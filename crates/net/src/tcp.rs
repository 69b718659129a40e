//! TCP connections to a host with several addresses, some of which may drop packets.
//!
//! Attempts start one after the other and overlap, and the first connection wins. So a silent address takes only a small
//! part of the caller's time limit. It is then tried last for a while, so that not every connection waits for it.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::Poll;
use std::time::{Duration, Instant};

use tokio::net::{TcpStream, ToSocketAddrs, lookup_host};
use tokio::time::timeout;

/// How long an address is tried before the next one joins it: longer than most round trips.
const HEAD_START: Duration = Duration::from_millis(250);

/// The most sockets of one call. A further attempt ends the oldest.
const ATTEMPTS_MAX: usize = 4;

/// How long an address is tried before the next one replaces it: enough for one retransmitted SYN.
const TURN: Duration = Duration::from_millis(2_500);

/// How long an address that lost to a later one is tried last, and so how soon its recovery is noticed.
const DEMOTION_TIME: Duration = Duration::from_secs(30);

/// The most demoted addresses. Further ones cost each connection their head start.
const DEMOTED_MAX: usize = 1_024;

/// When each address was demoted.
static DEMOTED: Mutex<BTreeMap<SocketAddr, Instant>> = Mutex::new(BTreeMap::new());

/// Resolves a host and connects to one of its addresses, with `TCP_NODELAY`.
pub async fn connect(host: impl ToSocketAddrs) -> io::Result<TcpStream> {
    let addresses = lookup_host(host).await?.collect();
    connect_any(addresses).await
}

/// Connects to one of these addresses, with `TCP_NODELAY`. If all fail, returns the last error.
pub async fn connect_any(addresses: Vec<SocketAddr>) -> io::Result<TcpStream> {
    connect_staggered(addresses, HEAD_START, ATTEMPTS_MAX).await
}

/// Like [`connect_any`], but slower and with one socket at a time: for hosts that tenants choose.
pub async fn connect_in_turn(addresses: Vec<SocketAddr>) -> io::Result<TcpStream> {
    connect_staggered(addresses, TURN, 1).await
}

async fn connect_staggered(
    mut addresses: Vec<SocketAddr>,
    head_start: Duration,
    attempts_max: usize,
) -> io::Result<TcpStream> {
    addresses.sort_by_cached_key(is_demoted);
    let mut untried = addresses.iter().copied().enumerate();
    let mut attempts = Vec::new();
    let mut last_error = io::Error::new(ErrorKind::InvalidInput, "the host has no address");
    loop {
        if let Some((rank, address)) = untried.next() {
            if attempts.len() == attempts_max {
                drop(attempts.remove(0));
            }
            attempts.push((rank, Box::pin(TcpStream::connect(address))));
        } else if attempts.is_empty() {
            return Err(last_error);
        }
        let next_result = poll_fn(|context| {
            for (index, (_, attempt)) in attempts.iter_mut().enumerate() {
                if let Poll::Ready(result) = attempt.as_mut().poll(context) {
                    return Poll::Ready((attempts.remove(index).0, result));
                }
            }
            Poll::Pending
        });
        match timeout(head_start, next_result).await {
            Ok((rank, Ok(stream))) => {
                addresses[..rank].iter().for_each(demote);
                stream.set_nodelay(true)?;
                return Ok(stream);
            }
            Ok((_, Err(error))) => last_error = error,
            Err(_) => {}
        }
    }
}

fn is_demoted(address: &SocketAddr) -> bool {
    let since = demoted().get(address).copied();
    since.is_some_and(|since| since.elapsed() < DEMOTION_TIME)
}

fn demote(address: &SocketAddr) {
    let (mut demoted, now) = (demoted(), Instant::now());
    demoted.retain(|_, since| now - *since < DEMOTION_TIME);
    if demoted.len() < DEMOTED_MAX {
        demoted.insert(*address, now);
    }
}

fn demoted() -> MutexGuard<'static, BTreeMap<SocketAddr, Instant>> {
    DEMOTED.lock().unwrap_or_else(PoisonError::into_inner)
}
