//! Reads a pinned checkpoint as a rate-limited sequence of pieces: the state first, then the bodies.
//!
//! Receivers accept either order. The state tells one that runs out of space which of its own bodies are obsolete.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_proto::node as wire;
use hikyaku_proto::node::snapshot_chunk::Part;
use hikyaku_storage::{ReadError, SnapshotPin, Work};
use prost::Message;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::state_pieces;
use crate::blocking::{DropInBackground, on_disk};

/// Most bodies in a piece: each may cost a disk read.
const PIECE_BODIES: usize = 1_024;

/// What is sent, and how fast.
pub struct Source {
    /// `None` for the state before the first entry.
    pub pin: Option<Arc<DropInBackground<SnapshotPin>>>,
    pub work: Work,
    pub bytes_per_second: u64,
    pub piece_bytes: usize,
    pub message_bytes_max: usize,
}

/// What the receiver already has.
#[derive(Clone, Copy, Default)]
pub struct Position {
    /// Log index and ordinal of the first body that it lacks.
    pub body: (u64, u32),
    /// `None` from an earlier release, which accepts the state only as one message.
    pub state: Option<wire::StateSize>,
}

/// Why the pieces cannot be produced.
#[derive(Debug, thiserror::Error)]
pub enum SourceError {
    #[error("cannot read a message body: {0}")]
    Unreadable(#[from] ReadError),
    #[error(
        "the state has {bytes} bytes, but the receiver's release accepts at most {max}; upgrade that node"
    )]
    TooLarge { bytes: usize, max: usize },
}

impl Position {
    /// Whether more was received than at `other`.
    pub fn is_after(self, other: Self) -> bool {
        let key = |at: Self| (at.body, at.state.map(|it| (it.terms, it.live, it.bytes)));
        key(self) > key(other)
    }
}

impl Source {
    /// What the manifest announces of the state.
    pub async fn summary(&self) -> Option<wire::StateSummary> {
        let pin = self.pin.clone()?;
        Some(on_disk(self.work, move || state_pieces::summary(pin.checkpoint())).await)
    }

    /// Sends everything after `from`. Returns early when the connection closes; its responses have the cause.
    pub async fn feed(
        &self,
        from: Position,
        pieces: mpsc::Sender<Part>,
    ) -> Result<(), SourceError> {
        let mut output = Output {
            pieces,
            bytes_per_second: self.bytes_per_second,
            began: Instant::now(),
            sent_bytes: 0,
        };
        let mut last = Part::State(wire::SnapshotState::default());
        let Some(pin) = &self.pin else {
            output.send(last).await;
            return Ok(());
        };
        if from.state.is_none() {
            let (pin, max) = (Arc::clone(pin), self.message_bytes_max);
            last = on_disk(self.work, move || whole_state(&pin, max)).await?;
        }
        if let Some(from) = from.state {
            for piece in state_pieces::split(pin.checkpoint(), from, self.piece_bytes) {
                if !output.send(Part::StatePiece(piece)).await {
                    return Ok(());
                }
            }
        }
        let mut next = from.body;
        loop {
            let (pin, bytes) = (Arc::clone(pin), self.piece_bytes);
            let bodies = on_disk(self.work, move || read_bodies(&pin, next, bytes)).await?;
            let Some(body) = bodies.last() else { break };
            next = (body.entry.unwrap_or_default().index, body.ordinal + 1);
            if !output
                .send(Part::Bodies(wire::SnapshotBodies { bodies }))
                .await
            {
                return Ok(());
            }
        }
        tracing::trace!(target: "crash_point", "snapshot_bodies_sent");
        output.send(last).await;
        Ok(())
    }
}

/// The connection, behind the rate limit.
struct Output {
    pieces: mpsc::Sender<Part>,
    bytes_per_second: u64,
    began: Instant,
    sent_bytes: usize,
}

impl Output {
    /// Returns `false` when the connection is closed.
    async fn send(&mut self, piece: Part) -> bool {
        let due = self.sent_bytes as f64 / self.bytes_per_second as f64;
        tokio::time::sleep_until(self.began + Duration::from_secs_f64(due)).await;
        self.sent_bytes += piece.encoded_len();
        self.pieces.send(piece).await.is_ok()
    }
}

/// The state as one message of at most `max` bytes.
fn whole_state(pin: &SnapshotPin, max: usize) -> Result<Part, SourceError> {
    let mut pieces = state_pieces::split(pin.checkpoint(), wire::StateSize::default(), usize::MAX);
    let whole = Part::State(pieces.next().unwrap_or_default());
    match whole.encoded_len() {
        bytes if bytes > max => Err(SourceError::TooLarge { bytes, max }),
        _ => Ok(whole),
    }
}

/// The next piece of bodies from a name on; empty when all were read.
fn read_bodies(
    pin: &SnapshotPin,
    (index, ordinal): (u64, u32),
    piece_bytes: usize,
) -> Result<Vec<wire::SnapshotBody>, ReadError> {
    let mut piece = Vec::new();
    let mut bytes = 0;
    for body in pin.bodies(index, ordinal).take(PIECE_BODIES) {
        let (entry, ordinal, body) = body?;
        let entry = Some(wire::LogId {
            term: entry.leader.term,
            index: entry.index,
        });
        let body = wire::SnapshotBody {
            entry,
            ordinal,
            body,
        };
        bytes += body.encoded_len();
        piece.push(body);
        if bytes >= piece_bytes {
            break;
        }
    }
    Ok(piece)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use hikyaku_storage::{Checkpoint, GroupId, LeaderId, Log, LogConfig, LogId, SimDisk};

    use super::*;

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn an_earlier_release_gets_the_state_in_one_message_or_not_at_all() {
        let log = Log::open(Arc::new(SimDisk::new(1)), LogConfig::small(), Work::Task).unwrap();
        let (log, state) = (log.group(GroupId(1)), Bytes::from(vec![7; 5_000]));
        let checkpoint = Checkpoint {
            id: LogId {
                leader: LeaderId::default(),
                index: 1,
            },
            meta: Bytes::new(),
            leaders: Vec::new(),
            live: Vec::new(),
            state: state.clone(),
        };
        log.begin_install().finish(checkpoint).unwrap();
        let mut source = Source {
            pin: Some(Arc::new(DropInBackground::new(
                log.pin().unwrap().load().unwrap(),
            ))),
            work: Work::Task,
            bytes_per_second: 1 << 20,
            piece_bytes: 1_000,
            message_bytes_max: 6_000,
        };
        let (pieces, mut sent) = mpsc::channel(10);
        source
            .feed(Position::default(), pieces.clone())
            .await
            .unwrap();
        assert!(matches!(sent.recv().await, Some(Part::State(whole)) if whole.state == state));
        source.message_bytes_max = 5_000;
        let error = source.feed(Position::default(), pieces).await.unwrap_err();
        assert!(error.to_string().contains("upgrade that node"), "{error}");
        assert_eq!(sent.recv().await, None);
    }
}
