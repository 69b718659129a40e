//! Creates, verifies, restores and prunes the backups of a cluster, in a directory or an S3-compatible store.
//!
//! A backup is logical: the catalogue's records, lists of messages, and packs of their bodies. So it restores into a
//! cluster of any size. `docs/formats.md` has the layout.
//!
//! Invariants:
//! - An object is named by its digest and never changes. The manifest is written last, and names every object it needs.
//! - Memory holds one pack or one batch of bodies at a time.
//! - A restore numbers each message the same way on every run, so the cluster skips those that it has.

mod access;
mod catalogue;
mod cluster;
mod create;
mod error;
mod lease;
mod listing;
mod location;
mod manifest;
mod object;
mod order;
mod pace;
mod profile;
mod prune;
mod repository;
mod restore;
mod transport;
mod verify;

pub use access::LaterChanges;
pub use cluster::Cluster;
pub use create::{CreateOptions, Created, create};
pub use error::{BackupError, Corruption};
pub use listing::{ListedQueue, ListedTenant, Listing, listing};
pub use location::Location;
pub use manifest::{Backup, Contents, Manifest};
pub use pace::{Pace, Progress};
pub use prune::{Pruned, Retention, prune};
pub use repository::Repository;
pub use restore::abandon::UnfinishedRestore;
pub use restore::plan::Selection;
pub use restore::summary::{LeftOut, Restored};
pub use restore::{RestoreOptions, restore};
pub use transport::PATIENCE;
pub use verify::{KeyProblems, verify, verify_keys};
