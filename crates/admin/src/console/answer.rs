//! An answer of the console.

use tonic::codegen::http::StatusCode;

use crate::http_error::HttpError;
use crate::json_body::JSON;

const PLAIN: &str = "text/plain; charset=utf-8";

/// An answer before its headers.
#[derive(Debug)]
pub(super) struct Answer {
    pub(super) status: StatusCode,
    pub(super) content_type: &'static str,
    pub(super) text: String,
}

impl Answer {
    /// A line for people.
    pub(super) fn text(status: StatusCode, text: impl Into<String>) -> Self {
        let mut text = text.into();
        text.push('\n');
        Self {
            status,
            content_type: PLAIN,
            text,
        }
    }
}

/// An error as the page reads it.
impl From<HttpError> for Answer {
    fn from(error: HttpError) -> Self {
        let body = serde_json::json!({ "code": error.code, "message": error.message });
        Self {
            status: error.status,
            content_type: JSON,
            text: format!("{body}\n"),
        }
    }
}
