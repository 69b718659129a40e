//! Damaged files that are kept beside the log, because they may hold the last copy of a message.
//!
//! A salvage keeps single segments, as `segment.damaged-NAME`. Releases before 0.21 kept the whole log, as
//! `log.damaged-N`, `ckpt.damaged-N` and `extent.damaged-N`, and began an empty one.

use crate::checkpoint::CHECKPOINT_DIR;
use crate::config::LogConfig;
use crate::disk::{Disk, read_exact_at, write_at};
use crate::error::OpenError;
use crate::extent::{EXTENT_FILE, Extent, ExtentFile};
use crate::integrity::loss_marker;
use crate::recovery::recover;
use crate::segment::{LOG_DIR, Named, parse_name};
use std::io;
use std::sync::Arc;

const INFIX: &str = ".damaged-";
const SEGMENT: &str = "segment";

/// A segment is copied only if so many copies would fit, because the repair needs space too.
const COPIES_THAT_MUST_FIT: u64 = 4;

/// Copies a segment into quarantine, if there is space.
pub(crate) fn copy_segment(disk: &dyn Disk, path: &str) -> io::Result<()> {
    let segment = disk.open(path)?;
    let length = segment.len()?;
    if disk.free_bytes()? < COPIES_THAT_MUST_FIT * length {
        tracing::error!(path, "no space to quarantine a corrupted segment");
        return Ok(());
    }
    let copy = disk.create(&quarantined_name(path))?;
    write_at(&*copy, &read_exact_at(&*segment, length as usize, 0)?, 0)?;
    copy.sync_data()?;
    disk.sync_dir("")
}

/// Moves a segment into quarantine.
pub(crate) fn move_segment(disk: &dyn Disk, path: &str) -> io::Result<()> {
    disk.rename(path, &quarantined_name(path))?;
    disk.sync_dir("")?;
    disk.sync_dir(LOG_DIR)
}

fn quarantined_name(segment_path: &str) -> String {
    segment_path.replacen(&format!("{LOG_DIR}/"), &format!("{SEGMENT}{INFIX}"), 1)
}

/// The quarantined files and directories. A name that an operator has changed is not among them.
pub(crate) fn list(disk: &dyn Disk) -> io::Result<Vec<String>> {
    let mut names = disk.list("")?;
    names.retain(|name| match name.split_once(INFIX) {
        Some((LOG_DIR | CHECKPOINT_DIR | EXTENT_FILE, number)) => number.parse::<u32>().is_ok(),
        Some((SEGMENT, segment)) => parse_name(segment) != Named::Unknown,
        _ => false,
    });
    Ok(names)
}

/// Deletes all that is in quarantine.
pub(crate) fn delete(disk: &dyn Disk) -> io::Result<()> {
    for name in list(disk)? {
        remove_tree(disk, &name)?;
    }
    disk.sync_dir("")
}

fn remove_tree(disk: &dyn Disk, path: &str) -> io::Result<()> {
    // This fails for a directory, with an error that depends on the system.
    if disk.remove(path).is_ok() {
        return Ok(());
    }
    for name in disk.list(path)? {
        remove_tree(disk, &format!("{path}/{name}"))?;
    }
    disk.sync_dir(path)?;
    disk.remove_dir(path)
}

/// Puts back the log that an earlier release has quarantined, if the cluster has not begun to replace its replicas. That
/// log then has to be salvaged. The next call completes an interrupted one. Blocks.
pub fn restore_quarantined_log(disk: &Arc<dyn Disk>, config: &LogConfig) -> Result<(), OpenError> {
    let Some(log) = newest_directory(&**disk, LOG_DIR)? else {
        return Ok(());
    };
    if !loss_marker::is_set(&**disk)? || may_have_replicas(disk, config)? {
        return Ok(());
    }
    let disk = &**disk;
    tracing::warn!(log, "restoring a log that an earlier release quarantined");
    // The empty log leaves in one step.
    let emptied = format!("{LOG_DIR}{INFIX}0");
    disk.create_dir(&emptied)?;
    remove_tree(disk, &emptied)?;
    disk.create_dir(LOG_DIR)?;
    disk.rename(LOG_DIR, &emptied)?;
    disk.sync_dir("")?;
    remove_tree(disk, &emptied)?;
    // An extent beyond the restored log keeps that log from opening without a salvage.
    let epoch = newest_epoch(disk, &log)?.unwrap_or(0) + 1;
    let extent = Extent { epoch, end: 0 };
    ExtentFile::open(disk, extent)?;
    if Extent::read(disk)? != Some(extent) {
        return Err(io::Error::from(io::ErrorKind::StorageFull).into());
    }
    if disk.list(CHECKPOINT_DIR)?.is_empty()
        && let Some(checkpoints) = newest_directory(disk, CHECKPOINT_DIR)?
    {
        disk.create_dir(CHECKPOINT_DIR)?;
        disk.remove_dir(CHECKPOINT_DIR)?;
        disk.rename(&checkpoints, CHECKPOINT_DIR)?;
        disk.sync_dir("")?;
    }
    disk.rename(&log, LOG_DIR)?;
    Ok(disk.sync_dir("")?)
}

fn may_have_replicas(disk: &Arc<dyn Disk>, config: &LogConfig) -> Result<bool, OpenError> {
    if newest_epoch(&**disk, LOG_DIR)?.is_none() {
        return Ok(false);
    }
    match recover(Arc::clone(disk), config) {
        Ok(log) => Ok(!log.state.groups.is_empty()),
        Err(OpenError::Damaged { .. }) => Ok(true),
        Err(error) => Err(error),
    }
}

/// The newest quarantined copy of a directory that is not empty.
fn newest_directory(disk: &dyn Disk, original: &str) -> io::Result<Option<String>> {
    let prefix = format!("{original}{INFIX}");
    let mut newest = None;
    for name in disk.list("")? {
        if let Some(Ok(number)) = name.strip_prefix(&prefix).map(str::parse::<u32>)
            && !disk.list(&name)?.is_empty()
        {
            newest = newest.max(Some((number, name)));
        }
    }
    Ok(newest.map(|(_, name)| name))
}

fn newest_epoch(disk: &dyn Disk, directory: &str) -> io::Result<Option<u64>> {
    let names = disk.list(directory)?;
    let epochs = names.iter().filter_map(|name| match parse_name(name) {
        Named::Segment(epoch, _) => Some(epoch),
        Named::Footer(_) | Named::Spare(_) | Named::Unknown => None,
    });
    Ok(epochs.max())
}
