//! What becomes of freed segments: they are reused if the log will grow into them, and otherwise freed in steps.
//!
//! After a purge the log grows back to its purge budget. So spares are kept for that much, which takes no more space than
//! the log had before the purge, and under a steady load no segment is allocated or freed.

use crate::disk::is_full;
use crate::log::shared::Shared;
use crate::log::state::Draining;
use crate::segment::LOG_DIR;
use crate::segment::files::Spare;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Spares kept beyond the reserve and the purge budget, which the log exceeds before it is purged.
const EXTRA_SPARES: usize = 2;

/// Turns freed segments without readers into spares.
pub(super) fn drain(shared: &Shared) -> io::Result<()> {
    let drained: Vec<Draining> = {
        let mut state = shared.state();
        let (free, held) = std::mem::take(&mut state.draining)
            .into_iter()
            .partition(|draining| {
                Arc::strong_count(&draining.segment) == 1
                    && Arc::strong_count(&draining.segment.file) == 1
            });
        state.draining = held;
        free
    };
    for Draining { segment, spare } in drained {
        let file = segment.file.clone();
        let spare = Spare {
            number: spare,
            bytes: file.len()?,
            file,
            is_recycled: true,
        };
        if shared.files.suits(spare.bytes) && !spare.file.is_copy_on_write()? {
            shared.files.give(spare);
        } else {
            shared.files.discard(spare);
        }
    }
    Ok(())
}

/// Keeps the reserve of spares at its size, and the spares at theirs, as far as the disk has room.
pub(super) fn refill(shared: &Shared) -> io::Result<()> {
    let files = &shared.files;
    files.suit(shared.state().log_bytes(), shared.has_room());
    while files.suitable_count() <= shared.config.reserve_segments {
        match files.create_spare(0) {
            Ok(spare) => files.give(spare),
            Err(error) if is_full(&error) => return Ok(()),
            Err(error) => return Err(error),
        }
    }
    for replaced in files.take_unsuitable() {
        files.discard(replaced);
    }
    Ok(())
}

/// Frees what cannot wait for its turn. On a disk that is short of space, that is all but the reserve.
pub(super) fn free_urgent(shared: &Shared) -> io::Result<()> {
    let (files, disk) = (&shared.files, shared.disk());
    if shared.is_short_of_space() {
        // Extra spares may hold the very space that sends are waiting for.
        files.discard_surplus(shared.config.reserve_segments + 1);
        if !files.free_queue.is_empty() {
            files.free_queue.free(disk, u64::MAX)?;
            // The space of a file comes back when its name is gone for good.
            disk.sync_dir(LOG_DIR)?;
        }
    }
    // Where segments cannot be reused, the writer may be faster than steps with pauses.
    while files.free_queue.bytes() > shared.config.purge_budget_bytes
        && !shared.stopping.load(Ordering::Acquire)
    {
        files.free_queue.free(disk, files.free_step_bytes())?;
    }
    Ok(())
}

/// Frees one step. Returns whether there was anything to free.
pub(super) fn free_step(shared: &Shared) -> io::Result<bool> {
    let files = &shared.files;
    if files.free_queue.is_empty() {
        // One at a time, so that the writer can still use the others.
        let all_but_one = files.spare_count().saturating_sub(1);
        files.discard_surplus(spares_to_keep(shared).max(all_but_one));
    }
    if files.free_queue.is_empty() {
        return Ok(false);
    }
    let step = files.free_step_bytes();
    files.free_queue.free(shared.disk(), step)?;
    Ok(true)
}

fn spares_to_keep(shared: &Shared) -> usize {
    let unpurged = shared.unpurged_bytes.load(Ordering::Relaxed);
    let growth = shared.purge_budget().saturating_sub(unpurged);
    let files = &shared.files;
    let spare_bytes = files.largest_spare().unwrap_or(0).max(files.usual_bytes());
    shared.config.reserve_segments + EXTRA_SPARES + (growth / spare_bytes) as usize
}
