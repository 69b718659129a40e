//! A response and its content, in any protocol.

use std::borrow::Cow;
use std::fmt;

use serde::Serialize;

use super::json_text::write::to_vec;
use super::kind::Protocol;
use crate::error::{AwsError, ErrorShape};

/// Holds the response to a single send without growing.
pub(super) const FIRST_BUFFER_BYTES: usize = 512;

/// What an operation answers: a struct with the members that JSON gives it.
pub trait Answer: Serialize {
    /// The body of the answer in JSON.
    #[must_use]
    fn to_json(&self) -> Vec<u8>;
}

impl<T: Serialize> Answer for T {
    fn to_json(&self) -> Vec<u8> {
        json_of(self, FIRST_BUFFER_BYTES)
    }
}

/// The body of an answer in JSON, in a buffer that starts with this capacity.
pub(super) fn json_of(answer: &impl Serialize, capacity: usize) -> Vec<u8> {
    to_vec(answer, capacity).expect("answers have string keys and a Vec takes every byte")
}

/// The error type of a service.
pub trait ServiceError: From<AwsError> + fmt::Display {
    /// The XML namespace of error responses.
    const XML_NAMESPACE: &'static str;

    /// Whether an error in XML has the empty element `Detail`.
    const HAS_DETAIL_ELEMENT: bool = true;

    /// The error's names and HTTP status.
    fn shape(&self) -> ErrorShape;

    /// The message for the client.
    fn message(&self, protocol: Protocol) -> Cow<'_, str>;

    /// The cause, if the message omits it. It is logged and never sent.
    fn detail(&self) -> Option<&str>;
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
