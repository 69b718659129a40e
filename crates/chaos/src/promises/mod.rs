//! Light side loads on a local cluster, for the promises that the recorded history does not cover.
//!
//! Each checks its responses as they arrive, in bounded memory. A request takes effect between its start and its response,
//! or without a response at any later time, so every check uses the bound that favours the server.

mod backlog;
mod backups;
mod context;
mod dead_letters;
pub mod encryption;
mod events;
mod flow_control;
mod inbox;
mod inventory;
mod ledger;
mod priorities;
mod schedules;
mod side_loads;
mod timers;
mod webhooks;

pub use side_loads::SideLoads;
