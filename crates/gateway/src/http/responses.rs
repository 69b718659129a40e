//! HTTP responses.

use std::cell::Cell;

use bytes::Bytes;
use hikyaku_aws::protocol::Reply;
use hikyaku_aws::protocol::json::JSON_CONTENT_TYPE;
use http::header::{CONTENT_TYPE, HeaderMap, HeaderValue};
use http_body_util::Full;

use crate::http::connection::Response;

const REQUEST_ID: http::HeaderName = http::HeaderName::from_static("x-amzn-requestid");

/// A larger map is not reused, because a connection keeps the map of its last response.
const REUSED_HEADERS_MAX: usize = 24;

thread_local! {
    /// An empty map, for the next response.
    static SPARE_HEADERS: Cell<HeaderMap> = Cell::default();
}

/// Keeps the memory of a request's headers for a later response. hyper reuses the map of a response for the next request, so the maps
/// circulate.
pub(crate) fn reuse_headers(headers: &mut HeaderMap) {
    if headers.capacity() <= REUSED_HEADERS_MAX {
        headers.clear();
        SPARE_HEADERS.set(std::mem::take(headers));
    }
}

/// The response of an action that succeeded, in the JSON protocol.
pub(crate) fn success(request_id: &str, body: Bytes) -> Response {
    let mut response = Response::new(Full::new(body));
    let headers = response.headers_mut();
    *headers = SPARE_HEADERS.take();
    headers.insert(REQUEST_ID, header_value(request_id));
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(JSON_CONTENT_TYPE));
    response
}

/// A response with the status, headers and body of a reply of an AWS protocol.
pub(crate) fn response_of(reply: Reply) -> Response {
    let mut response = Response::new(Full::new(Bytes::from(reply.body)));
    *response.status_mut() =
        http::StatusCode::from_u16(reply.status).expect("statuses are those of a table");
    for (name, value) in reply.headers {
        let name = http::HeaderName::from_bytes(name.as_bytes());
        let name = name.expect("header names are constants");
        response.headers_mut().insert(name, header_value(&value));
    }
    response
}

/// A page for operators, load balancers and Prometheus.
pub(crate) fn text(status: u16, body: impl Into<Bytes>) -> Response {
    let mut response = Response::new(Full::new(body.into()));
    *response.status_mut() = http::StatusCode::from_u16(status).expect("statuses are constants");
    let plain = HeaderValue::from_static(hikyaku_prometheus::CONTENT_TYPE);
    response.headers_mut().insert(CONTENT_TYPE, plain);
    response
}

/// The value of a header that this server writes.
fn header_value(text: &str) -> HeaderValue {
    HeaderValue::from_str(text).expect("ids and codes are visible ASCII")
}
