//! The wire protocols: [`json`] and [`query`].
//!
//! A service defines one serde struct for each request and response, and both protocols use it. A [`Reply`] carries
//! its own headers; the server adds only `Content-Length` and `Date`.

pub mod json;
pub mod members;
pub mod query;

use serde::{Deserialize, Serialize};

use self::json::from_json;
use self::query::{Form, from_form, to_tree, to_xml};
use crate::action::ApiAction;
use crate::error::{AwsError, CommonCode, ServiceError};
use crate::hex::HexText;

/// The encoded members of a request.
#[derive(Clone, Copy, Debug)]
pub enum Input<'a> {
    /// A JSON body.
    Json(&'a [u8]),
    /// The parameters of a Query request.
    Query(&'a Form<'a>),
}

impl<'a> Input<'a> {
    /// Deserializes the request struct of an action.
    pub fn parse<T: Deserialize<'a>>(self, action: impl ApiAction) -> Result<T, AwsError> {
        match self {
            Self::Json(body) => from_json(body),
            Self::Query(form) => from_form(action, form),
        }
    }
}

/// The id of a request, as `x-amzn-RequestId` carries it.
#[must_use]
pub fn request_id(random: [u8; 16]) -> String {
    HexText::uuid(&random).to_string()
}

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

/// The protocol of a request, which determines how its response is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// JSON in both directions.
    Json,
    /// A form, with a response in XML.
    Query,
    /// A form from a client that accepts JSON: the response is the XML tree, written as JSON.
    QueryJson,
}

impl Protocol {
    /// Writes what an action answers.
    #[must_use]
    pub fn answer(self, action: impl ApiAction, answer: &impl Answer) -> Vec<u8> {
        match self {
            Self::Json => answer.to_json(),
            Self::Query => {
                let mut result = Vec::new();
                to_xml(action, answer, &mut result);
                result
            }
            Self::QueryJson => to_tree(action, answer).to_json(),
        }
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
            Protocol::Query => Self::xml(request_id, action, &answer),
            Protocol::QueryJson => Self::tree(request_id, action, &answer),
        }
    }

    /// An error.
    #[must_use]
    pub fn error(protocol: Protocol, request_id: &str, error: &impl ServiceError) -> Self {
        match protocol {
            Protocol::Json => Self::json_error(request_id, error),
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
