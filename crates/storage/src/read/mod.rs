//! Reading entries and message bodies: from memory, or from a segment with every checksum checked.

pub(crate) mod copies;
pub(crate) mod expiry;
mod intact;
pub(crate) mod read_ahead;
pub(crate) mod read_ahead_cache;
pub(crate) mod reader;
pub(crate) mod tail_cache;
