//! A response and its content, in any protocol.

use serde::Serialize;

/// What an operation answers: a struct with the members that JSON gives it.
pub trait Answer: Serialize {
    /// The body of the answer in JSON.
    #[must_use]
    fn to_json(&self) -> Vec<u8>;
}

impl<T: Serialize> Answer for T {
    fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("answers have string keys and a Vec takes every byte")
    }
}

/// A complete response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply {
    /// The HTTP status.
    pub status: u16,
    /// Headers, names in the case that AWS sends.
    pub headers: Vec<(&'static str, String)>,
    /// The body; empty for operations without output.
    pub body: Vec<u8>,
}
