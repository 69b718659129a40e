//! The cluster's format level: when it rises, and how older releases are kept from what they cannot handle.

pub mod finalize;
pub mod first_level;
pub mod older_peers;
pub mod raiser;
