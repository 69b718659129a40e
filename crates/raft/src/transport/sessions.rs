//! What this node has with each peer: a control stream, an append stream, and bytes to fill it with.

use std::collections::BTreeMap;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use hikyaku_tasks::{Mutex, Task};
use tokio::sync::Semaphore;

use super::clocks::Clocks;
use super::connection::StreamKind;
use super::peers::Peers;
use super::request_stream::{RequestStream, StreamSettings};
use super::stats::{StreamCounters, TransportStats};

/// Entries on their way to one peer and not answered, bytes. A group may have [`GROUP_BYTES`] of them;
/// a request without room waits, first come first served.
///
/// [`GROUP_BYTES`]: crate::consensus::pipeline::GROUP_BYTES
pub const PEER_BYTES: usize = 32 << 20;

/// Requests on the control stream that follow another within this time go together.
const WINDOW: Duration = Duration::from_millis(3);

/// Sessions by node. Cheap to clone; the tasks end with [`Sessions::stop`].
#[derive(Clone)]
pub struct Sessions(Arc<Shared>);

struct Shared {
    peers: Peers,
    clocks: Clocks,
    timeout: Duration,
    open: Mutex<Open>,
    control: StreamCounters,
    append: StreamCounters,
}

#[derive(Default)]
struct Open {
    by_node: BTreeMap<u64, Session>,
    tasks: Vec<Task>,
}

/// The streams to one peer.
#[derive(Clone)]
pub struct Session {
    pub control: RequestStream,
    pub append: RequestStream,
    /// One permit for each byte that may be under way on the append stream.
    pub append_bytes: Arc<Semaphore>,
}

impl Sessions {
    /// A peer that is silent for `timeout` while something waits counts as lost.
    pub fn new(peers: Peers, clocks: Clocks, timeout: Duration) -> Self {
        Self(Arc::new(Shared {
            peers,
            clocks,
            timeout,
            open: Mutex::default(),
            control: StreamCounters::default(),
            append: StreamCounters::default(),
        }))
    }

    /// The session with `node`; its streams are opened on first use.
    pub fn with(&self, node: u64) -> Session {
        let shared = &self.0;
        let mut open = self.lock();
        if let Some(session) = open.by_node.get(&node) {
            return session.clone();
        }
        let stream = |tasks: &mut Vec<Task>, kind, window, counters: &StreamCounters| {
            let timeout = shared.timeout;
            let (stream, task) = RequestStream::new(
                node,
                kind,
                StreamSettings {
                    timeout,
                    window,
                    batch_bytes: shared.peers.batch_bytes(),
                },
                shared.peers.destination(node),
                // A probe that is queued behind entries would skew the reading.
                (kind == StreamKind::Control).then(|| shared.clocks.clone()),
                counters.clone(),
            );
            tasks.push(
                shared
                    .peers
                    .supervisor()
                    .spawn_critical("peer_stream", task),
            );
            stream
        };
        let control = stream(
            &mut open.tasks,
            StreamKind::Control,
            WINDOW,
            &shared.control,
        );
        let append = stream(
            &mut open.tasks,
            StreamKind::Append,
            Duration::ZERO,
            &shared.append,
        );
        let session = Session {
            control,
            append,
            append_bytes: Arc::new(Semaphore::new(PEER_BYTES)),
        };
        open.by_node.insert(node, session.clone());
        session
    }

    /// Keeps the control streams to all known peers open, for their clocks are read over them, and lets
    /// go of the sessions with nodes that were removed.
    pub fn keep_open(&self) {
        let nodes = self.0.peers.nodes();
        {
            let mut open = self.lock();
            open.by_node.retain(|node, _| nodes.contains(node));
            open.tasks.retain(|task| !task.is_finished());
        }
        for node in nodes {
            self.with(node).control.wake();
        }
    }

    /// Keeps a task until [`Sessions::stop`].
    pub fn keep(&self, task: Task) {
        self.lock().tasks.push(task);
    }

    pub fn peers(&self) -> &Peers {
        &self.0.peers
    }

    pub fn clocks(&self) -> &Clocks {
        &self.0.clocks
    }

    pub fn stats(&self) -> TransportStats {
        TransportStats {
            control: self.0.control.read(),
            append: self.0.append.read(),
            forward: self.0.peers.sent().forward.read(),
        }
    }

    /// Ends all streams; requests that wait for an answer fail at once.
    pub fn stop(&self) {
        // Not dropped under the lock: what ends here may ask for a session once more.
        let open = std::mem::take(&mut *self.lock());
        drop(open);
    }

    fn lock(&self) -> MutexGuard<'_, Open> {
        self.0.open.lock()
    }
}
