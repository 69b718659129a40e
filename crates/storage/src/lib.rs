//! One node's storage: the shared log, its checkpoints, and the catalogue cache.
//!
//! The log is the message store: entries, votes and markers of all Raft groups go into one sequence
//! of preallocated, recycled segments, with one write and one fdatasync for all that waits (group
//! commit). A message body is written once; the state machine names it by (log index, ordinal) and
//! `GroupLog::read_body` finds it as long as a kept checkpoint names it.
//!
//! This crate knows nothing of Raft's rules or of queues. It promises: what `Done` answered is
//! durable; what is damaged is never served and never mistaken for the end of the log; nothing that
//! a kept checkpoint names is reclaimed, unless a later snapshot shows that it was deleted.

mod catalogue;
mod checkpoint;
mod codec;
mod config;
mod counter;
mod disk;
mod error;
mod extent;
mod integrity;
mod log;
mod note;
mod read;
mod reclaim;
mod recovery;
mod segment;
mod stats;
mod types;

pub use catalogue::{Catalogue, CatalogueError, Pairs};
pub use checkpoint::install::Install;
pub use checkpoint::pin::{CheckpointPin, SnapshotPin};
pub use config::{ConfigError, FIRST_SEGMENT_MIN, LogConfig};
pub use disk::fault::{Fault, Hang, Operation};
pub use disk::real::RealDisk;
pub use disk::sim::{CrashKind, SimDisk};
pub use disk::space::{DiskSpace, SpaceLevel};
pub use disk::watchdog::{DiskState, DiskWatchdog};
pub use disk::{Disk, DiskFile, is_full};
pub use error::{CheckpointError, ClaimError, OpenError, ReadError};
pub use integrity::damage::{Damages, Grade};
pub use integrity::quarantine::restore_quarantined_log;
pub use log::{GroupLog, Log};
pub use recovery::salvage::{Salvage, SalvagedReplica};
pub use stats::{DamageCounts, FLUSH_BOUNDS_US, LogStats};
pub use types::{
    BodyName, Checkpoint, Done, Entry, GroupId, GroupState, LeaderId, LiveRun, LogId, Work,
};
