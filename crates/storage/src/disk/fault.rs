//! Failures that tests inject into a simulated disk.

use std::io;

/// The calls that can be made to fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// `DiskFile::write_vectored_at`.
    Write,
    /// `DiskFile::sync_data`.
    Sync,
    /// `DiskFile::read_at`.
    Read,
    /// `DiskFile::allocate`.
    Allocate,
    /// `Disk::create` and `create_dir`.
    Create,
    /// `Disk::rename`.
    Rename,
    /// `Disk::remove` and `remove_dir`.
    Remove,
    /// `Disk::sync_dir`.
    SyncDir,
    /// `DiskFile::truncate`.
    Truncate,
}

/// One call that will fail.
#[derive(Clone, Copy, Debug)]
pub struct Fault {
    /// The kind of call.
    pub operation: Operation,
    /// How many such calls still succeed before it.
    pub after: u64,
    /// The error that it answers.
    pub error: io::ErrorKind,
}

/// The calls that a simulated disk does not complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hang {
    /// Reads of entries and bodies that are not in memory.
    Reads,
    /// Flushes of the log.
    Flushes,
    /// Both.
    ReadsAndFlushes,
}
