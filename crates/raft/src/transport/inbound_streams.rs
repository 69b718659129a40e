//! Tracks which peers have a request stream open to this node.

use std::collections::BTreeMap;

use tokio::sync::watch;

/// The number of open streams by node; a node without one has no entry.
pub type StreamCounts = BTreeMap<u64, usize>;

/// The open streams. Clones share them.
#[derive(Clone, Default)]
pub struct InboundStreams(watch::Sender<StreamCounts>);

/// Counts a stream until it is dropped.
pub struct InboundStream {
    counts: watch::Sender<StreamCounts>,
    node: u64,
}

impl InboundStreams {
    /// Counts a stream that `node` has opened.
    pub fn open(&self, node: u64) -> InboundStream {
        self.0
            .send_modify(|counts| *counts.entry(node).or_default() += 1);
        let counts = self.0.clone();
        InboundStream { counts, node }
    }

    pub fn watch(&self) -> watch::Receiver<StreamCounts> {
        self.0.subscribe()
    }
}

impl Drop for InboundStream {
    fn drop(&mut self) {
        self.counts.send_modify(|counts| {
            if let Some(others @ 1..) = counts.remove(&self.node).map(|count| count - 1) {
                counts.insert(self.node, others);
            }
        });
    }
}
