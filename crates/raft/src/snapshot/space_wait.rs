//! What the receiver of a snapshot does when its disk is full: it releases obsolete bodies, waits for reclaim, and
//! declines the snapshot if no space appears.

use std::time::Duration;

use hikyaku_proto::node as wire;
use hikyaku_storage::{Checkpoint, Install};
use tokio::time::Instant;
use tonic::Status;

use super::incoming::refused;
use crate::group::GroupCore;
use crate::old_copy::divergence;
use crate::old_copy::progress::Progress;

/// How long one write waits for space. A node sends one snapshot at a time, and its next one may free the space.
const WAIT_MAX: Duration = Duration::from_secs(15);

/// The pause between two attempts to write.
const PAUSE: Duration = Duration::from_millis(250);

/// How long a write has found the disk full.
#[derive(Default)]
pub struct SpaceWait {
    since: Option<Instant>,
}

impl SpaceWait {
    /// Pauses before the next attempt. Fails if the snapshot is declined, or the group was closed.
    pub async fn pause(&mut self, core: &GroupCore) -> Result<(), Status> {
        if self.since.get_or_insert_with(Instant::now).elapsed() >= WAIT_MAX {
            tracing::warn!(
                group = core.id,
                "declining a snapshot: the disk has no space for it"
            );
            return Err(core.incoming.decline());
        }
        let pause = async {
            tokio::time::sleep(PAUSE).await;
            Ok(())
        };
        core.incoming.unless_closed(pause).await
    }
}

/// Releases the bodies that `snapshot` does not name, if its sender has the right to replace them. Blocks.
pub fn make_space(
    core: &GroupCore,
    vote: wire::Vote,
    install: &mut Install,
    snapshot: &Checkpoint,
) -> Result<(), Status> {
    // A replica that has diverged may hold the only copies of its messages.
    divergence::check_snapshot(core, snapshot).map_err(refused)?;
    let is_deposed = vote.term < Progress::end_of(&core.log).term;
    if !is_deposed && core.participation.takes_requests() {
        install.release_obsolete_bodies(snapshot);
    }
    Ok(())
}
