//! The proof that a relay holds the lock on a given server.

use std::hash::{BuildHasher, RandomState};

/// The random key of a second advisory lock, which identifies the holder of the first.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Token(pub(super) u64);

impl Token {
    pub(crate) fn random() -> Self {
        Self(RandomState::new().hash_one(0_u8) >> 1)
    }

    pub(super) fn is_held_statement(self) -> String {
        format!("SELECT NOT pg_try_advisory_xact_lock_shared({})", self.0)
    }
}
