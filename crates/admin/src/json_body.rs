//! Reads the JSON body of an HTTP request, up to a limit.

use axum::body::Body;
use axum::http::StatusCode;
use axum::http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use axum::http::request::Parts;
use futures_util::StreamExt;

use crate::http_error::HttpError;
use crate::status::names;

pub(crate) const JSON: &str = "application/json";
pub(crate) const MERGE_PATCH: &str = "application/merge-patch+json";

/// Windows PowerShell writes it at the start of a UTF-8 file.
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// Reads a body whose content type is JSON, which a browser does not send across origins without a preflight request.
pub(crate) async fn read(head: &Parts, body: Body, bytes_max: usize) -> Result<Vec<u8>, HttpError> {
    let header = |name| head.headers.get(name).and_then(|it| it.to_str().ok());
    let content_type = header(CONTENT_TYPE).unwrap_or_default();
    let content_type = content_type.split(';').next().unwrap_or_default().trim();
    let is_json = |it: &&str| content_type.eq_ignore_ascii_case(it);
    if ![JSON, MERGE_PATCH].iter().any(is_json) {
        let text = format!("the content type must be {JSON:?}, not {content_type:?}");
        let error = HttpError::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "NotJson", text);
        return Err(error.in_field(CONTENT_TYPE.as_str()));
    }
    let too_large = || {
        let limit = names::size(bytes_max as u64);
        let text = format!("the request is larger than {limit}");
        HttpError::new(StatusCode::PAYLOAD_TOO_LARGE, "TooLarge", text).in_field("body")
    };
    let length = header(CONTENT_LENGTH).and_then(|it| it.parse::<usize>().ok());
    if length.is_some_and(|length| length > bytes_max) {
        return Err(too_large());
    }
    let mut chunks = body.into_data_stream();
    let mut read = Vec::new();
    while let Some(chunk) = chunks.next().await {
        let chunk = chunk.map_err(|error| {
            let text = format!("failed to read the request body: {error}");
            HttpError::new(StatusCode::BAD_REQUEST, "Incomplete", text).in_field("body")
        })?;
        if read.len() + chunk.len() > bytes_max {
            return Err(too_large());
        }
        read.extend_from_slice(&chunk);
    }
    if read.starts_with(BYTE_ORDER_MARK) {
        read.drain(..BYTE_ORDER_MARK.len());
    }
    Ok(read)
}
