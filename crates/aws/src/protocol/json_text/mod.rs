//! JSON text, where `serde_json` is too slow for message bodies.

pub(super) mod strings;
pub(super) mod write;
