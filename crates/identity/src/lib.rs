//! Web identity: decides whether a [`Token`] of an OpenID Connect issuer may assume an IAM role, and encrypts the
//! resulting [`Session`] into a session token.
//!
//! The crate is pure: no clock, randomness or I/O.

mod algorithm;
mod key_set;
mod rejection;
mod session;
mod token;
mod trust;

pub use key_set::{KeySet, KeySetError, MAX_KEY_SET_BYTES, MAX_KEYS};
pub use rejection::Rejection;
pub use session::{SESSION_KEY_PREFIX, Session};
pub use token::Token;
pub use trust::{check, check_issuer, check_subject, principal_id};
