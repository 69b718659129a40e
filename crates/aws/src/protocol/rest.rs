//! The REST protocol (`restJson1`). The method and the path name the action, whose members are in a label of the path, in
//! the query and in a JSON body.

use std::borrow::Cow;

use percent_encoding::percent_decode_str;
use serde_json::json;

use super::kind::Protocol;
use super::reply::{Answer, Reply, ServiceError};
use crate::error::{AwsError, CommonCode};

/// The content type of requests and responses.
pub const REST_CONTENT_TYPE: &str = "application/json";

/// A request as it arrived.
#[derive(Clone, Copy, Debug)]
pub struct RestRequest<'a> {
    /// The path, percent-encoded.
    pub path: &'a str,
    /// The query without `?`, percent-encoded.
    pub query: &'a str,
    /// A JSON object, or nothing.
    pub body: &'a [u8],
}

/// Splits `/COLLECTION` or `/COLLECTION/LABEL`.
#[must_use]
pub fn split_path(path: &str) -> Option<(&str, Option<&str>)> {
    let mut segments = path.strip_prefix('/')?.split('/');
    let parts = (segments.next()?, segments.next());
    segments.next().is_none().then_some(parts)
}

impl RestRequest<'_> {
    /// The decoded label of the path.
    pub fn label(&self) -> Result<Option<String>, AwsError> {
        let label = split_path(self.path).and_then(|(_, label)| label);
        label.map(decode).transpose()
    }

    /// The decoded value of a parameter, which must not be repeated.
    pub fn parameter(&self, name: &str) -> Result<Option<String>, AwsError> {
        let mut values = self.parameters(name)?;
        if values.len() > 1 {
            let message = format!("The parameter {name} is given twice.");
            return Err(AwsError::new(CommonCode::InvalidParameterValue, message));
        }
        Ok(values.pop())
    }

    /// The decoded values of a list, which repeats its parameter.
    pub fn parameters(&self, name: &str) -> Result<Vec<String>, AwsError> {
        self.query
            .split('&')
            .map(|pair| pair.split_once('=').unwrap_or((pair, "")))
            .filter(|(given, _)| *given == name)
            .map(|(_, value)| decode(&value.replace('+', " ")))
            .collect()
    }
}

fn decode(encoded: &str) -> Result<String, AwsError> {
    let decoded = percent_decode_str(encoded).decode_utf8();
    decoded.map(Cow::into_owned).map_err(|_| {
        AwsError::new(
            CommonCode::InvalidParameterValue,
            "The URL is not valid UTF-8.",
        )
    })
}

impl Reply {
    pub(super) fn rest(status: u16, request_id: &str, body: Vec<u8>) -> Self {
        let headers = vec![
            ("x-amzn-RequestId", request_id.to_owned()),
            ("Content-Type", REST_CONTENT_TYPE.to_owned()),
        ];
        Self {
            status,
            headers,
            body,
        }
    }

    pub(super) fn rest_error(request_id: &str, error: &impl ServiceError) -> Self {
        let shape = error.shape();
        let body = json!({"Message": error.message(Protocol::RestJson)}).to_json();
        let mut reply = Self::rest(shape.status, request_id, body);
        reply
            .headers
            .push(("x-amzn-ErrorType", shape.name.to_owned()));
        reply
    }
}
