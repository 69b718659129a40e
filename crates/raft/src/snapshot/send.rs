//! Sending a snapshot: one at a time from this node, no faster than allowed, again after a loss.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use hikyaku_proto::node as wire;
use hikyaku_proto::node::peer_client::PeerClient;
use hikyaku_proto::node::snapshot_chunk::Part;
use hikyaku_proto::node::snapshot_progress::Progress;
use hikyaku_storage::{CheckpointError, Work};
use tokio::sync::{Semaphore, mpsc};
use tonic::{Status, Streaming};

use super::failures::{Failures, SnapshotFailure};
use super::source::{Position, Source, SourceError};
use crate::blocking::{DropInBackground, on_disk};
use crate::config::{RaftConfig, STALL_TIMEOUT};
use crate::consensus::state_machine::SnapshotData;
use crate::transport::connection::ConnectError;
use crate::transport::peers::Peers;

/// Pieces read ahead of the connection.
const PIECES_AHEAD: usize = 2;

/// The size at which a piece is closed. After an interruption, only the pieces in flight are sent again.
const PIECE_BYTES: usize = 256 << 10;

/// The checkpoint is read again after each failure. The pause after a failure keeps these reads below this rate.
const REREAD_BYTES_PER_SECOND: f64 = 32e6;

/// The rest before a lost transfer goes on.
const PAUSE: Duration = Duration::from_millis(500);

/// Losses in a row without any progress, after which openraft is to decide what is sent.
const FAILURES_MAX: u32 = 5;

/// Sends this node's snapshots, one after the other. Cheap to clone.
#[derive(Clone)]
pub struct Sender {
    peers: Peers,
    work: Work,
    timeout: Duration,
    bytes_per_second: u64,
    turn: Arc<Semaphore>,
    /// The group that has the turn, or had it last.
    turn_of: Arc<AtomicU64>,
    failures: Failures,
}

/// Why a snapshot was not installed.
#[derive(Debug, thiserror::Error)]
pub enum SendError {
    #[error(transparent)]
    Connect(#[from] ConnectError),
    #[error("no connection within {0:?}")]
    ConnectTimeout(Duration),
    #[error("the receiver rejected it: {}", .0.message())]
    Refused(Status),
    #[error("the transfer was interrupted: {}", .0.message())]
    Lost(Status),
    #[error("the receiver ended the transfer")]
    Ended,
    #[error("no progress for {0:?}")]
    Stalled(Duration),
    #[error(transparent)]
    Source(#[from] SourceError),
    #[error(transparent)]
    Checkpoint(#[from] CheckpointError),
    #[error("a snapshot that is being received cannot be sent")]
    NotOurs,
}

impl SendError {
    /// Whether another attempt may go better.
    fn may_pass(&self) -> bool {
        match self {
            Self::Connect(_)
            | Self::ConnectTimeout(_)
            | Self::Lost(_)
            | Self::Ended
            | Self::Stalled(_) => true,
            Self::Refused(_) | Self::Source(_) | Self::Checkpoint(_) | Self::NotOurs => false,
        }
    }

    fn is_unreachable(&self) -> bool {
        matches!(self, Self::Connect(_) | Self::ConnectTimeout(_))
    }
}

impl Sender {
    /// What the settings allow.
    pub fn new(peers: Peers, work: Work, settings: &RaftConfig) -> Self {
        Self {
            peers,
            work,
            timeout: settings.rpc_timeout(),
            bytes_per_second: settings.snapshot_bytes_per_second,
            turn: Arc::new(Semaphore::new(1)),
            turn_of: Arc::default(),
            failures: Failures::default(),
        }
    }

    /// The snapshots that this sender and its clones repeatedly fail to send.
    pub fn failures(&self) -> Vec<SnapshotFailure> {
        self.failures.all()
    }

    /// Whether a snapshot of the group is being transferred.
    pub fn is_sending(&self, group: u64) -> bool {
        self.turn.available_permits() == 0 && self.turn_of.load(Ordering::Relaxed) == group
    }

    /// Sends `data` to `node` until it is installed there; gives the receiver's vote.
    pub async fn send(
        &mut self,
        node: u64,
        manifest: wire::SnapshotManifest,
        data: SnapshotData,
    ) -> Result<wire::Vote, SendError> {
        let pin = match data {
            SnapshotData::Pinned(pin) => {
                let loaded = on_disk(self.work, move || pin.load()).await;
                let loaded = loaded.map_err(SendError::from);
                if let Err(error) = &loaded {
                    self.report(manifest.group, node, error);
                    tokio::time::sleep(PAUSE).await;
                }
                Some(Arc::new(DropInBackground::new(loaded?)))
            }
            SnapshotData::Empty => None,
            SnapshotData::Received(_) => return Err(SendError::NotOurs),
        };
        let state_bytes = pin.as_ref().map_or(0, |pin| pin.checkpoint().state.len());
        let source = Source {
            pin,
            work: self.work,
            bytes_per_second: self.bytes_per_second,
            piece_bytes: PIECE_BYTES.min(self.peers.batch_bytes()),
            message_bytes_max: self.peers.message_bytes_max(),
        };
        let group = manifest.group;
        let sent = self.persist(node, manifest, source).await;
        if let Err(error) = &sent {
            self.report(group, node, error);
            let pause = Duration::from_secs_f64(state_bytes as f64 / REREAD_BYTES_PER_SECOND);
            tokio::time::sleep(pause.max(PAUSE)).await;
        }
        sent
    }

    fn report(&mut self, group: u64, node: u64, error: &SendError) {
        let cause = error.to_string();
        let failure = (!error.is_unreachable()).then_some(SnapshotFailure { group, node, cause });
        let failures = self.failures.record(failure);
        // A lasting failure must not fill the log.
        if failures.is_power_of_two() {
            tracing::warn!(group, node = format_args!("{node:016x}"), failures, %error, "cannot send a snapshot");
        }
    }

    /// Attempts again after a loss, as long as attempts get further.
    async fn persist(
        &self,
        node: u64,
        mut manifest: wire::SnapshotManifest,
        source: Source,
    ) -> Result<wire::Vote, SendError> {
        // An unreachable node must not take the turn from the others.
        drop(self.connect(node).await?);
        let _turn = self.turn.acquire().await;
        self.turn_of.store(manifest.group, Ordering::Relaxed);
        manifest.state = source.summary().await;
        let mut furthest = Position::default();
        let mut failures = 0;
        loop {
            let mut reached = Position::default();
            let attempt = self.attempt(node, &manifest, &source, &mut reached);
            let error = match attempt.await {
                Ok(vote) => return Ok(vote),
                Err(error) => error,
            };
            if reached.is_after(furthest) {
                (furthest, failures) = (reached, 0);
            }
            failures += 1;
            if !error.may_pass() || failures == FAILURES_MAX {
                return Err(error);
            }
            tracing::trace!(target: "rare_path", "snapshot_transfer_interrupted");
            tracing::info!(group = manifest.group, node = format_args!("{node:016x}"), %error, "resuming a snapshot transfer");
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Opens a stream on a connection of its own.
    async fn connect(&self, node: u64) -> Result<(mpsc::Sender<Part>, Reports), SendError> {
        let (pieces, outbound) = mpsc::channel(PIECES_AHEAD);
        let opening = async {
            let channel = self.peers.connect(node).await?;
            let outbound = futures_util::stream::unfold(outbound, |mut outbound| async move {
                let part = Some(outbound.recv().await?);
                Some((wire::SnapshotChunk { part }, outbound))
            });
            let mut client = PeerClient::new(channel)
                .max_decoding_message_size(self.peers.message_bytes_max())
                .max_encoding_message_size(self.peers.message_bytes_max());
            let response = client.snapshot(outbound).await;
            Ok((pieces, response.map_err(SendError::Refused)?.into_inner()))
        };
        let limit = self.peers.latency(node).extend(self.timeout);
        let opened = tokio::time::timeout(limit, opening).await;
        opened.unwrap_or(Err(SendError::ConnectTimeout(limit)))
    }

    async fn attempt(
        &self,
        node: u64,
        manifest: &wire::SnapshotManifest,
        source: &Source,
        reached: &mut Position,
    ) -> Result<wire::Vote, SendError> {
        let (pieces, mut reports) = self.connect(node).await?;
        let manifest = Part::Manifest(manifest.clone());
        pieces.send(manifest).await.map_err(|_| SendError::Ended)?;
        if let Some(vote) = next_report(&mut reports, reached).await? {
            return Ok(vote);
        }
        let mut feed = std::pin::pin!(source.feed(*reached, pieces));
        let mut fed = false;
        loop {
            // Losing the feed ends the attempt; losing a wait for progress loses none.
            tokio::select! {
                result = &mut feed, if !fed => {
                    result?;
                    fed = true;
                }
                installed = next_report(&mut reports, reached) => {
                    if let Some(vote) = installed? {
                        return Ok(vote);
                    }
                }
            }
        }
    }
}

/// The receiver reports after each piece, and periodically while it installs.
type Reports = Streaming<wire::SnapshotProgress>;

/// Updates `reached` from the next report. Returns the receiver's vote once the snapshot is installed.
async fn next_report(
    reports: &mut Reports,
    reached: &mut Position,
) -> Result<Option<wire::Vote>, SendError> {
    let report = match tokio::time::timeout(STALL_TIMEOUT, reports.message()).await {
        Ok(Ok(report)) => report.ok_or(SendError::Ended),
        Ok(Err(status)) if status.code() == tonic::Code::FailedPrecondition => {
            Err(SendError::Refused(status))
        }
        Ok(Err(status)) => Err(SendError::Lost(status)),
        Err(_) => Err(SendError::Stalled(STALL_TIMEOUT)),
    }?;
    match report.progress.ok_or(SendError::Ended)? {
        Progress::Installed(vote) => Ok(Some(vote)),
        Progress::Next(name) => {
            *reached = Position {
                body: (name.index, name.ordinal),
                state: report.state,
            };
            Ok(None)
        }
    }
}
