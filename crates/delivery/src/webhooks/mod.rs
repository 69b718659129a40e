//! Delivery to HTTP and HTTPS endpoints, at least once.
//!
//! Each subscription has a hidden queue as its buffer. The leader of that queue's partition runs a pusher, which
//! receives, posts and deletes; a retry is a visibility timeout.

pub(crate) mod addresses;
pub(crate) mod budget;
mod claim;
pub(crate) mod client;
pub(crate) mod config;
pub(crate) mod endpoint;
mod pusher;
pub(crate) mod supervisor;
