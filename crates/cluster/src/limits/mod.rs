//! What this node has room for: memory for bodies and state, turns for work, and the sends refused without room.

pub mod activity;
pub mod background;
pub mod body_memory;
pub mod copy_lanes;
pub mod creations;
pub mod delays;
pub mod fair_queue;
pub mod log_limit;
pub mod memory_budget;
pub mod refusals;
pub mod rejections;
pub mod response_room;
mod scale;
pub mod scheduler;
pub mod tenants;
mod window;
mod writers;
