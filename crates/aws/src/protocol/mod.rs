//! The wire protocols: [`json`], [`query`] and [`rest`].
//!
//! A service defines one serde struct for each request and response, and all its protocols use it. A [`Reply`] carries
//! its own headers; the server adds only `Content-Length` and `Date`.

pub mod json;
mod json_text;
pub(crate) mod kind;
pub mod members;
pub mod query;
mod reply;
pub mod rest;

use serde::Deserialize;

use self::json::from_json;
pub use self::kind::Protocol;
use self::query::{Form, from_form, to_tree, to_xml};
pub use self::reply::{Answer, Reply, ServiceError};
use self::reply::{FIRST_BUFFER_BYTES, json_of};
use self::rest::RestRequest;
use crate::action::ApiAction;
use crate::error::{AwsError, CommonCode};
use crate::hex::HexText;

/// The encoded members of a request.
#[derive(Clone, Copy, Debug)]
pub enum Input<'a> {
    /// A JSON body.
    Json(&'a [u8]),
    /// The parameters of a Query request.
    Query(&'a Form<'a>),
    /// A REST request, of which [`Self::parse`] reads only the body.
    Rest(&'a RestRequest<'a>),
}

impl<'a> Input<'a> {
    /// Deserializes the request struct of an action.
    pub fn parse<T: Deserialize<'a>>(self, action: impl ApiAction) -> Result<T, AwsError> {
        match self {
            Self::Json(body) => from_json(body),
            Self::Rest(request) => from_json(request.body),
            Self::Query(form) => from_form(action, form),
        }
    }
}

/// The id of a request, as `x-amzn-RequestId` carries it.
#[must_use]
pub fn request_id(random: [u8; 16]) -> HexText {
    HexText::uuid(&random)
}

impl Protocol {
    /// Writes what an action answers.
    #[must_use]
    pub fn answer(self, action: impl ApiAction, answer: &impl Answer) -> Vec<u8> {
        self.answer_with_capacity(action, answer, FIRST_BUFFER_BYTES)
    }

    /// Like [`Self::answer`], in a buffer that starts with `capacity` bytes. A buffer that has to grow is copied.
    #[must_use]
    pub fn answer_with_capacity(
        self,
        action: impl ApiAction,
        answer: &impl Answer,
        capacity: usize,
    ) -> Vec<u8> {
        match self {
            Self::Json | Self::Json11 | Self::RestJson => json_of(answer, capacity),
            Self::Query => {
                let mut result = Vec::with_capacity(capacity);
                to_xml(action, answer, &mut result);
                result
            }
            Self::QueryJson => to_tree(action, answer).to_json(),
        }
    }
}

impl Reply {
    /// A success: what [`Protocol::answer`] wrote, or nothing for operations without output.
    #[must_use]
    pub fn success(
        protocol: Protocol,
        request_id: &str,
        action: impl ApiAction,
        answer: Vec<u8>,
    ) -> Self {
        match protocol {
            Protocol::Json => Self::json(request_id, answer),
            Protocol::Json11 => Self::json_1_1(200, request_id, answer),
            Protocol::RestJson => Self::rest(200, request_id, answer),
            Protocol::Query => Self::xml(request_id, action, &answer),
            Protocol::QueryJson => Self::tree(request_id, action, &answer),
        }
    }

    /// An error.
    #[must_use]
    pub fn error(protocol: Protocol, request_id: &str, error: &impl ServiceError) -> Self {
        match protocol {
            Protocol::Json => Self::json_error(request_id, error),
            Protocol::Json11 => Self::json_1_1_error(request_id, error),
            Protocol::RestJson => Self::rest_error(request_id, error),
            Protocol::Query => Self::xml_error(request_id, error),
            Protocol::QueryJson => Self::tree_error(request_id, error),
        }
    }

    /// The answer to a GET without an action: XML, whatever was asked for.
    #[must_use]
    pub fn unknown_operation(request_id: &str) -> Self {
        Self {
            status: CommonCode::UnknownOperation.shape().status,
            headers: vec![
                ("x-amzn-RequestId", request_id.to_owned()),
                ("Content-Type", "text/xml".to_owned()),
            ],
            body: b"<UnknownOperationException/>\n".to_vec(),
        }
    }
}
