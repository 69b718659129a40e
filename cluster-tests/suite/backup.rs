//! `hikyaku backup` with a directory and development servers.

mod contents;
mod corruption;
mod debounced;
mod deleted_queues;
mod dry_run;
mod fidelity;
mod fixture;
mod grants;
mod handovers;
mod identities;
mod interruptions;
mod later_access;
mod lineage;
mod listing;
mod model;
pub mod node;
mod order;
mod partition_count;
mod port;
mod removed_replay;
mod revocations;
mod schedules;
mod selection;
mod stalled_outboxes;
mod unfinished;
