//! This node's view of the metadata: its copy of the catalogue, its commands and reads, and what nodes tell
//! each other.

pub mod catalogue;
mod catalogue_change;
pub mod catalogue_check;
mod catalogue_state;
pub mod catalogue_store;
mod catalogue_transfer;
pub mod cluster_view;
pub mod control_plane;
mod crowded_partitions;
pub mod dissemination;
mod export;
pub mod held_snapshots;
pub mod inventory;
mod lost_history;
pub mod notifier;
pub mod placement_changes;
pub mod queue_id_fence;
pub mod read_barriers;
pub mod redaction;
