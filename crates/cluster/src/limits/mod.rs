//! What this node has room for: memory for message bodies and for state, and the sends refused without it.

pub mod body_memory;
pub mod memory_budget;
pub mod refusals;
pub mod rejections;
pub mod tenants;
