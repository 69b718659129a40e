//! The simulated clients' way to the servers, and the queues that they create there.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use hikyaku_chaos::client::Connection;
use hikyaku_chaos::recorder::{Recorder, Target};
use hikyaku_chaos::workload::Dial;

use super::retry::Retry;

/// Where servers listen for clients.
pub const PORT: u16 = 9324;

/// Of the queue.
pub const VISIBILITY_TIMEOUT: Duration = Duration::from_secs(5);

/// Of simulated time. TCP does not repeat what the simulation loses, so only a timeout ends the wait.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Which promises a queue makes beyond those of every queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// No order.
    Standard,
    /// Order within each message group; deduplication over the whole queue.
    Fifo,
    /// Order within each message group; deduplication within each of them.
    FifoByMessageGroup,
}

/// Dials one server after the other.
#[derive(Debug, Clone)]
pub struct Dialer {
    servers: Arc<Vec<&'static str>>,
    next: Arc<AtomicUsize>,
}

impl Dialer {
    pub fn new(servers: &[&'static str]) -> Self {
        Self {
            servers: Arc::new(servers.to_vec()),
            next: Arc::default(),
        }
    }
}

impl Dial for Dialer {
    async fn dial(&self) -> anyhow::Result<Connection> {
        let place = self.next.fetch_add(1, Ordering::Relaxed) % self.servers.len();
        let server = self.servers[place];
        let connect = turmoil::net::TcpStream::connect((server, PORT));
        let stream = tokio::time::timeout(TIMEOUT, connect).await??;
        Ok(Connection::open(stream, server, TIMEOUT).await?)
    }
}

/// The queue's name, as its kind wants it.
pub fn full_name(kind: Kind, name: &str) -> String {
    match kind {
        Kind::Standard => name.to_owned(),
        Kind::Fifo | Kind::FifoByMessageGroup => format!("{name}.fifo"),
    }
}

/// Asks until a server answers; creating a queue twice is creating it once.
pub async fn create_queue(
    dialer: &Dialer,
    kind: Kind,
    name: &str,
    redrive_policy: Option<String>,
    recorder: &Recorder,
) -> Target {
    let timeout = VISIBILITY_TIMEOUT.as_secs().to_string();
    let mut attributes = vec![("VisibilityTimeout", timeout.as_str())];
    let name = full_name(kind, name);
    if let Some(policy) = &redrive_policy {
        attributes.push(("RedrivePolicy", policy));
    }
    if kind != Kind::Standard {
        attributes.push(("FifoQueue", "true"));
    }
    if kind == Kind::FifoByMessageGroup {
        attributes.push(("DeduplicationScope", "messageGroup"));
    }
    // A loop, because a spawned task needs this future to be `Send`.
    let mut retry = Retry::new(&name);
    loop {
        let created = async {
            let mut connection = dialer.dial().await?;
            let target = recorder.create_queue(&mut connection, &name, &attributes);
            anyhow::Ok(target.await?)
        };
        match created.await {
            Ok(target) => return target,
            Err(error) => retry.after(error).await,
        }
    }
}

/// On which partitions a queue is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Spread {
    /// Its owner leaves them to the cluster.
    OfItsKind,
    /// Its owner changes them while producers work.
    Changing,
}
