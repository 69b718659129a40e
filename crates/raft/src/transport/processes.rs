//! Which process is which node, as far as it is known. `node_search` finds it out.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

/// How long a node must not answer where it was before it is taken for one that has moved. Longer than
/// most restarts: a process that comes from elsewhere meanwhile may be a copy.
pub const MOVED_AFTER: Duration = Duration::from_secs(10);

/// Two attempts without an answer belong to one silence if they are no further apart.
const SILENCE_GAP: Duration = Duration::from_secs(5);

/// How long a refusal holds before the node is looked for again.
const REFUSAL: Duration = Duration::from_secs(2);

/// Nodes whose processes are remembered: as many as a cluster may ever have had. Beyond that all are
/// forgotten, and looked for again.
const REMEMBERED_MAX: usize = 4_096;

/// Why a process is not listened to as the node whose id it has.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OtherProcess {
    /// The node is another process.
    #[error("node {node:016x} runs at {address}; the request came from a copy of its volume")]
    Elsewhere {
        /// The node.
        node: u64,
        /// Where it answered.
        address: String,
    },
    /// Nothing answers where the node was, for too short a time to be sure that it has moved.
    #[error("node {node:016x} was recently at {address} and may return there")]
    MayComeBack {
        /// The node.
        node: u64,
        /// Where it was.
        address: String,
    },
}

/// Which process is which node.
#[derive(Default)]
pub struct Processes(BTreeMap<u64, Known>);

#[derive(Default)]
struct Known {
    /// The one that is listened to.
    admitted: Option<u64>,
    /// The one that was refused last, when, and why.
    refused: Option<(u64, Instant, OtherProcess)>,
    /// Since when, and until when, nothing answered where the node was.
    silent: Option<(Instant, Instant)>,
}

impl Processes {
    /// What was decided of a process, if that still holds.
    pub fn verdict(&self, node: u64, process: u64) -> Option<Result<(), OtherProcess>> {
        let known = self.0.get(&node)?;
        if known.admitted == Some(process) {
            return Some(Ok(()));
        }
        let refused = known.refused.as_ref();
        let refused = refused.filter(|(it, at, _)| *it == process && at.elapsed() < REFUSAL);
        refused.map(|(_, _, why)| Err(why.clone()))
    }

    fn of(&mut self, node: u64) -> &mut Known {
        if self.0.len() >= REMEMBERED_MAX && !self.0.contains_key(&node) {
            self.0.clear();
        }
        self.0.entry(node).or_default()
    }

    pub fn admit(&mut self, node: u64, process: u64) {
        let admitted = Some(process);
        *self.of(node) = Known {
            admitted,
            ..Known::default()
        };
    }

    pub fn refuse(&mut self, node: u64, process: u64, why: OtherProcess) {
        let known = self.of(node);
        known.silent = None;
        known.refused = Some((process, Instant::now(), why));
    }

    /// Notes that nothing answers where a node was; whether that has lasted long enough.
    pub fn is_gone(&mut self, node: u64) -> bool {
        let now = Instant::now();
        let silent = &mut self.of(node).silent;
        let since = match *silent {
            Some((since, until)) if now - until <= SILENCE_GAP => since,
            Some(_) | None => now,
        };
        *silent = Some((since, now));
        now - since >= MOVED_AFTER
    }
}
