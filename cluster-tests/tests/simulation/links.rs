//! Faults of connections between nodes that the simulated network lacks: limited bandwidth, and firewalls that block
//! connections in one direction.

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};
use turmoil::net::TcpStream;

/// How often a blocked connection is retried, like a retransmission of TCP.
const RETRANSMIT: Duration = Duration::from_millis(200);

/// Connections take turns on a slow link after this many bytes.
const BURST_BYTES: usize = 4 << 10;

/// The links between all machines, by their numbers. Clones share them.
#[derive(Clone, Default)]
pub struct Links(Arc<Mutex<BTreeMap<(u64, u64), Link>>>);

/// One direction between two machines.
#[derive(Default)]
struct Link {
    is_blocked: bool,
    bytes_per_second: Option<u64>,
    /// When the bytes written so far have been transmitted.
    busy_until: Duration,
    sent_bytes: u64,
}

/// One end of a connection, subject to the faults of its link.
pub struct ShapedStream {
    stream: TcpStream,
    links: Links,
    /// The machines that opened and accepted the connection.
    opened: (u64, u64),
    /// This end, and the other one.
    outbound: (u64, u64),
    read_delay: Option<Pin<Box<Sleep>>>,
    write_delay: Option<Pin<Box<Sleep>>>,
}

impl Links {
    /// Stalls new and established connections from `client` to `server`, or resumes them. Connections that `server` opens
    /// are not affected.
    pub fn set_blocked(&self, client: u64, server: u64, is_blocked: bool) {
        self.with((client, server), |link| link.is_blocked = is_blocked);
    }

    /// Limits the bandwidth that all connections between two machines share, in each direction.
    pub fn set_bandwidth(&self, one: u64, other: u64, bytes_per_second: Option<u64>) {
        for ends in [(one, other), (other, one)] {
            self.with(ends, |link| link.bytes_per_second = bytes_per_second);
        }
    }

    /// Bytes sent since the start of the run.
    pub fn sent_bytes(&self, from: u64, to: u64) -> u64 {
        self.with((from, to), |link| link.sent_bytes)
    }

    /// Waits until `client` may connect to `server`.
    pub async fn unblocked(&self, client: u64, server: u64) {
        while self.with((client, server), |link| link.is_blocked) {
            sleep(RETRANSMIT).await;
        }
    }

    /// Wraps the end at machine `here` of a connection that `client` opened to `server`.
    pub fn shape(
        &self,
        stream: TcpStream,
        here: u64,
        (client, server): (u64, u64),
    ) -> ShapedStream {
        ShapedStream {
            stream,
            links: self.clone(),
            opened: (client, server),
            outbound: (here, if here == client { server } else { client }),
            read_delay: None,
            write_delay: None,
        }
    }

    fn with<T>(&self, ends: (u64, u64), access: impl FnOnce(&mut Link) -> T) -> T {
        let mut links = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        access(links.entry(ends).or_default())
    }
}

impl Link {
    /// Accounts for written bytes. Returns how long their connection has to wait before it writes again.
    fn transmit(&mut self, bytes: u64) -> Option<Duration> {
        self.sent_bytes += bytes;
        let takes = Duration::from_micros(bytes * 1_000_000 / self.bytes_per_second?);
        let now = turmoil::sim_elapsed()?;
        self.busy_until = self.busy_until.max(now) + takes;
        Some(self.busy_until - now)
    }
}

fn poll_delay(delay: &mut Option<Pin<Box<Sleep>>>, context: &mut Context<'_>) -> Poll<()> {
    if let Some(sleep) = delay {
        ready!(sleep.as_mut().poll(context));
    }
    *delay = None;
    Poll::Ready(())
}

impl AsyncRead for ShapedStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        loop {
            ready!(poll_delay(&mut self.read_delay, context));
            if !self.links.with(self.opened, |link| link.is_blocked) {
                return Pin::new(&mut self.stream).poll_read(context, buffer);
            }
            self.read_delay = Some(Box::pin(sleep(RETRANSMIT)));
        }
    }
}

impl AsyncWrite for ShapedStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        mut bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(poll_delay(&mut self.write_delay, context));
        if self
            .links
            .with(self.outbound, |link| link.bytes_per_second.is_some())
        {
            bytes = &bytes[..bytes.len().min(BURST_BYTES)];
        }
        let written = ready!(Pin::new(&mut self.stream).poll_write(context, bytes))?;
        let delay = self
            .links
            .with(self.outbound, |link| link.transmit(written as u64));
        self.write_delay = delay.map(|delay| Box::pin(sleep(delay)));
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
