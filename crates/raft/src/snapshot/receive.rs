//! Receiving a snapshot: bodies to the disk as they come, then the state, then openraft decides.
//!
//! openraft stops its core if an install fails. So it gets a snapshot only after all of it is on the disk.

use std::collections::VecDeque;
use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::Stream;
use futures_util::future::BoxFuture;
use hikyaku_proto::node as wire;
use hikyaku_proto::node::snapshot_chunk::Part;
use hikyaku_proto::node::snapshot_progress::Progress;
use openraft::storage::Snapshot;
use prost::Message;
use tokio::sync::OwnedMutexGuard;
use tokio::time::Instant;
use tonic::{Status, Streaming};

use super::incoming::{Partial, refused};
use super::space_wait::{SpaceWait, make_space};
use super::state_pieces::ReceivedState;
use crate::blocking::on_disk;
use crate::config::STALL_TIMEOUT;
use crate::consensus::codec;
use crate::consensus::state_machine::{MachineSnapshot, ReceivedSnapshot, SnapshotData};
use crate::consensus::types::{SnapshotMeta, Vote};
use crate::group::GroupCore;
use crate::group::directory::Directory;
use crate::group::fetch::log_id;
use crate::old_copy::divergence;

/// How often the sender is told that the snapshot is still being installed.
const SIGN_OF_LIFE: Duration = Duration::from_secs(2);

type Slot = OwnedMutexGuard<Option<Partial>>;

/// Takes one snapshot; says how far it has come.
pub fn receive(
    directory: Directory,
    chunks: Streaming<wire::SnapshotChunk>,
) -> impl Stream<Item = Result<wire::SnapshotProgress, Status>> + Send + 'static {
    let start = Some((Stage::Start(directory), chunks));
    futures_util::stream::unfold(start, |state| async move {
        let (stage, mut chunks) = state?;
        match stage.next(&mut chunks).await {
            Ok((progress, next)) => {
                let next = next.map(|stage| (stage, chunks));
                Some((Ok(progress), next))
            }
            Err(status) => {
                if status.code() == tonic::Code::Internal {
                    tracing::warn!(cause = status.message(), "cannot store a received snapshot");
                }
                Some((Err(status), None))
            }
        }
    })
}

/// The progress to report, and the next stage unless the snapshot is installed.
type Step = Result<(wire::SnapshotProgress, Option<Stage>), Status>;

enum Stage {
    Start(Directory),
    Pieces(Receiving),
    Installing {
        installed: BoxFuture<'static, Result<wire::Vote, Status>>,
        progress: wire::SnapshotProgress,
    },
}

struct Receiving {
    core: Arc<GroupCore>,
    slot: Slot,
    vote: wire::Vote,
    meta: SnapshotMeta,
    progress: wire::SnapshotProgress,
    /// The bodies of the last piece that wait for disk space.
    unwritten: VecDeque<wire::SnapshotBody>,
    space_wait: SpaceWait,
}

impl Stage {
    /// Goes on until there is progress to report; gives the stage after it, if there is one.
    async fn next(self, chunks: &mut Streaming<wire::SnapshotChunk>) -> Step {
        match self {
            Self::Start(directory) => {
                let Part::Manifest(manifest) = part(chunks).await? else {
                    return Err(refused("a snapshot must start with its manifest"));
                };
                let receiving = Receiving::begin(&directory, manifest).await?;
                Ok((receiving.progress, Some(Self::Pieces(receiving))))
            }
            Self::Pieces(mut receiving) if !receiving.unwritten.is_empty() => {
                let paused = receiving.space_wait.pause(&receiving.core).await;
                // An error takes the same path as that of a write, which discards the snapshot.
                receiving
                    .add(move |receiving| paused.and_then(|()| receiving.write_bodies()))
                    .await
            }
            Self::Pieces(mut receiving) => match receiving.next_part(chunks).await? {
                Part::Manifest(_) => Err(refused("the snapshot has a second manifest")),
                Part::Bodies(bodies) => {
                    receiving.unwritten = bodies.bodies.into();
                    receiving.add(Receiving::write_bodies).await
                }
                Part::StatePiece(piece) => {
                    receiving
                        .add(|receiving| {
                            partial_in(&mut receiving.slot)?
                                .state
                                .add(piece)
                                .map_err(refused)
                        })
                        .await
                }
                Part::State(state) => {
                    let progress = receiving.progress;
                    let installed = Box::pin(receiving.install(state));
                    Ok((
                        progress,
                        Some(Self::Installing {
                            installed,
                            progress,
                        }),
                    ))
                }
            },
            Self::Installing {
                mut installed,
                progress,
            } => match tokio::time::timeout(SIGN_OF_LIFE, &mut installed).await {
                Ok(vote) => {
                    let progress = Some(Progress::Installed(vote?));
                    Ok((
                        wire::SnapshotProgress {
                            progress,
                            state: None,
                        },
                        None,
                    ))
                }
                Err(_) => Ok((
                    progress,
                    Some(Self::Installing {
                        installed,
                        progress,
                    }),
                )),
            },
        }
    }
}

async fn part(chunks: &mut Streaming<wire::SnapshotChunk>) -> Result<Part, Status> {
    match tokio::time::timeout(STALL_TIMEOUT, chunks.message()).await {
        Ok(Ok(Some(chunk))) => chunk
            .part
            .ok_or_else(|| refused("a snapshot chunk is empty")),
        Ok(Ok(None)) => Err(Status::aborted("the snapshot ended before its state")),
        Ok(Err(status)) => Err(status),
        Err(_) => Err(Status::aborted("timed out waiting for the sender")),
    }
}

fn internal(error: impl std::fmt::Display) -> Status {
    Status::internal(error.to_string())
}

fn partial_in(slot: &mut Slot) -> Result<&mut Partial, Status> {
    slot.as_mut()
        .ok_or_else(|| internal("no snapshot transfer is in progress"))
}

impl Receiving {
    async fn begin(
        directory: &Directory,
        mut manifest: wire::SnapshotManifest,
    ) -> Result<Self, Status> {
        let core = directory
            .get(manifest.group, manifest.target)
            .map_err(|error| Status::failed_precondition(error.to_string()))?;
        core.incoming.check_not_declining()?;
        let vote = manifest
            .vote
            .take()
            .ok_or_else(|| refused("the manifest has no vote"))?;
        let announced = manifest.state.take();
        let last = manifest
            .last
            .ok_or_else(|| refused("the manifest has no log id"))?;
        let membership = manifest
            .membership
            .clone()
            .ok_or_else(|| refused("the manifest has no membership"))?;
        let meta = SnapshotMeta {
            last_log_id: Some(codec::log_id_from_wire(last)),
            last_membership: codec::stored_membership_from_wire(membership)
                .map_err(|error| Status::failed_precondition(error.to_string()))?,
        };
        // A transfer over a lost connection gives the lock back when its piece is written.
        let slot = async {
            let slot = Arc::clone(&core.incoming.partial).lock_owned();
            let busy = |_| Status::aborted("another snapshot of the group is being received");
            tokio::time::timeout(STALL_TIMEOUT, slot)
                .await
                .map_err(busy)
        };
        let mut slot = core.incoming.unless_closed(slot).await?;
        let resumes = slot
            .as_ref()
            .is_some_and(|partial| partial.name == manifest);
        if resumes {
            tracing::trace!(target: "rare_path", "snapshot_transfer_resumed");
        } else {
            *slot = None;
            let log = core.log.clone();
            let install = on_disk(core.work, move || log.begin_install()).await;
            *slot = Some(Partial {
                name: manifest,
                install,
                next: (0, 0),
                state: ReceivedState::default(),
                touched: Instant::now(),
            });
        }
        let partial = slot.as_mut().expect("resumed or just begun");
        partial.state.begin(announced).map_err(refused)?;
        let progress = partial.progress();
        tracing::info!(
            group = core.id,
            index = last.index,
            next = ?partial.next,
            state_bytes = announced.and_then(|it| it.size).map(|it| it.bytes),
            "receiving a snapshot"
        );
        Ok(Self {
            core,
            slot,
            vote,
            meta,
            progress,
            unwritten: VecDeque::new(),
            space_wait: SpaceWait::default(),
        })
    }

    async fn next_part(&self, chunks: &mut Streaming<wire::SnapshotChunk>) -> Result<Part, Status> {
        self.core.incoming.unless_closed(part(chunks)).await
    }

    /// Writes a piece. A connection that is lost meanwhile loses nothing of it.
    async fn add(self, add: impl FnOnce(&mut Self) -> Result<(), Status> + Send + 'static) -> Step {
        let work = self.core.work;
        let mut receiving = self;
        on_disk(work, move || {
            match add(&mut receiving) {
                Ok(()) => {
                    tracing::trace!(target: "crash_point", "snapshot_piece_received");
                    let partial = partial_in(&mut receiving.slot)?;
                    partial.touched = Instant::now();
                    receiving.progress = partial.progress();
                    Ok((receiving.progress, Some(Stage::Pieces(receiving))))
                }
                Err(status) => {
                    // What is half written is of no use.
                    *receiving.slot = None;
                    Err(status)
                }
            }
        })
        .await
    }

    /// Writes the waiting bodies until the disk is full. Blocks.
    fn write_bodies(&mut self) -> Result<(), Status> {
        let partial = partial_in(&mut self.slot)?;
        while let Some(body) = self.unwritten.front() {
            let entry = body
                .entry
                .ok_or_else(|| refused("a message body has no id"))?;
            if (entry.index, body.ordinal) < partial.next {
                return Err(refused("a message body is out of order"));
            }
            match partial
                .install
                .add(log_id(entry), body.ordinal, body.body.clone())
            {
                Ok(()) => {}
                Err(error) if error.is_disk_full() => {
                    // Releases before 0.21.0 send the state after the bodies.
                    let Some(outline) = partial.state.outline(partial.last()) else {
                        return Ok(());
                    };
                    return make_space(&self.core, self.vote, &mut partial.install, &outline);
                }
                Err(error) => return Err(internal(error)),
            }
            partial.next = (entry.index, body.ordinal.saturating_add(1));
            self.unwritten.pop_front();
            self.space_wait = SpaceWait::default();
        }
        Ok(())
    }

    async fn install(mut self, state: wire::SnapshotState) -> Result<wire::Vote, Status> {
        let partial = self.slot.take();
        let partial = partial.ok_or_else(|| internal("no snapshot transfer is in progress"))?;
        let _installing = Arc::clone(&self.core.incoming.installing);
        drop(self.slot);
        let received = on_disk(self.core.work, move || partial.finish(state)).await?;
        let received = prepare(&self.core, self.vote, received).await?;
        divergence::check_snapshot(&self.core, &received.checkpoint).map_err(internal)?;
        let snapshot = Snapshot {
            meta: self.meta,
            snapshot: SnapshotData::Received(Box::new(received)),
        };
        let vote = codec::vote_from_wire(self.vote);
        let vote = put(&self.core, vote, snapshot).await.map_err(internal)?;
        Ok(codec::vote_to_wire(&vote))
    }
}

/// Writes the last bodies and the checkpoint, and waits for space if necessary.
async fn prepare(
    core: &Arc<GroupCore>,
    vote: wire::Vote,
    mut received: ReceivedSnapshot,
) -> Result<ReceivedSnapshot, Status> {
    let mut space_wait = SpaceWait::default();
    loop {
        let group = Arc::clone(core);
        let attempt = move || match received.install.prepare(&received.checkpoint) {
            Ok(()) => Ok(ControlFlow::Break(received)),
            Err(error) if error.is_disk_full() => {
                make_space(&group, vote, &mut received.install, &received.checkpoint)?;
                Ok(ControlFlow::Continue(received))
            }
            Err(error) => Err(internal(error)),
        };
        received = match on_disk(core.work, attempt).await? {
            ControlFlow::Break(prepared) => return Ok(prepared),
            ControlFlow::Continue(unprepared) => unprepared,
        };
        space_wait.pause(core).await?;
    }
}

/// Gives a snapshot to a replica's core; on return what it covers is on the disk, however it came there.
async fn put(core: &GroupCore, vote: Vote, snapshot: MachineSnapshot) -> io::Result<Vote> {
    let installed = core.raft().install_full_snapshot(vote, snapshot).await;
    Ok(installed.map_err(io::Error::other)?.vote)
}

impl Partial {
    fn progress(&self) -> wire::SnapshotProgress {
        let (index, ordinal) = self.next;
        wire::SnapshotProgress {
            progress: Some(Progress::Next(wire::BodyName { index, ordinal })),
            state: Some(self.state.size()),
        }
    }

    fn finish(self, piece: wire::SnapshotState) -> Result<ReceivedSnapshot, Status> {
        let last = self.last();
        let meta = Bytes::from(self.name.membership.unwrap_or_default().encode_to_vec());
        let checkpoint = self.state.finish(piece, last, meta);
        Ok(ReceivedSnapshot {
            install: self.install,
            checkpoint: checkpoint.map_err(refused)?,
        })
    }

    /// The last entry that the snapshot contains.
    fn last(&self) -> hikyaku_storage::LogId {
        log_id(self.name.last.expect("checked when the transfer began"))
    }
}

#[cfg(test)]
mod tests;
