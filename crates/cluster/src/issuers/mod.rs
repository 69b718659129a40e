//! Keeps the public keys of OpenID Connect issuers current.
//!
//! Only the metadata leader fetches keys, and it commits them only when they change. Its schedule and the last errors are
//! in its memory, so a new leader starts by fetching all. A failed fetch leaves the stored keys as they are.

pub mod fetcher;
pub mod requests;
mod unknown_keys;
