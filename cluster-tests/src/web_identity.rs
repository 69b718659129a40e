//! Both sides of a token exchange: an issuer's keys, and a pod's requests. Callers pass the time, which may be simulated.

mod client;
mod signing_key;

pub use client::{Credentials, OK, Response, SESSION_NAME, assume_role};
pub use signing_key::{SUBJECT, SigningKey, claims, encode_token, key_set};
