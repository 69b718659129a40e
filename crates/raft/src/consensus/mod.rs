//! What openraft needs of this node: a log, a state machine, and a way to the other replicas.

pub mod append_check;
pub mod codec;
mod commit_steps;
mod deferral;
pub mod election_hold;
pub mod history;
pub mod leaders;
pub mod link;
pub mod log_match;
pub mod log_store;
pub mod network;
pub mod pipeline;
pub mod replay_cost;
pub mod state_machine;
#[cfg(test)]
pub mod suite;
pub mod types;

use state_machine::StateMachine;
use types::TypeConfig;

/// The core of one replica.
pub type Raft = openraft::Raft<TypeConfig, StateMachine>;
