//! Cross-origin requests from browsers: a browser lets a page send requests to another server, and read the
//! answers, only if the server names the page's origin (`fetch.spec.whatwg.org`, "CORS protocol").
//!
//! Such requests are authenticated and authorised as all others are. Links, images and forms need no consent of the
//! server, so unsigned requests of other pages are rejected.

use http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN,
    ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE, ACCESS_CONTROL_REQUEST_HEADERS,
    ACCESS_CONTROL_REQUEST_METHOD, AUTHORIZATION, HOST, HeaderMap, HeaderValue, ORIGIN, VARY,
};
use http::request::Parts;
use http::{Method, StatusCode};

use crate::http::connection::Response;

/// Every origin, in the configuration.
const ANY: &str = "*";

/// How long a browser may cache the answer to a preflight request, in seconds; most allow two hours at most.
const MAX_AGE: &str = "7200";

/// The headers of an answer that pages may read.
const EXPOSED: &str = "x-amzn-requestid, x-amzn-query-error, x-amzn-errortype, date";

/// The origin of the page that sent the request, if it is one of `origins`.
pub(crate) fn allowed_origin<'r>(
    origins: &[String],
    headers: &'r HeaderMap,
) -> Option<&'r HeaderValue> {
    let asking = headers.get(ORIGIN)?;
    let mut allowed = origins.iter();
    allowed
        .any(|origin| origin == ANY || origin.as_bytes() == asking.as_bytes())
        .then_some(asking)
}

/// Whether a browser marks the request as sent by a page of another origin, which is not one of `origins`.
/// `outer_host` is the host that the client asked a proxy for.
pub(crate) fn is_from_foreign_page(
    origins: &[String],
    headers: &HeaderMap,
    outer_host: Option<&str>,
) -> bool {
    let is_foreign = match headers.get("sec-fetch-site") {
        Some(site) => site != "same-origin" && site != "none",
        // Browsers send that header only to loopback addresses and over TLS.
        None => headers.get(ORIGIN).is_some_and(|origin| {
            let own = outer_host.or_else(|| headers.get(HOST)?.to_str().ok());
            let sender = origin.to_str().ok().and_then(|it| it.split_once("://"));
            sender.is_none_or(|(_, host)| Some(host) != own)
        }),
    };
    is_foreign
        && !origins.iter().any(|origin| origin == ANY)
        && allowed_origin(origins, headers).is_none()
}

/// Whether the request has a signature in a header. Even unverified it shows consent: unlike a signature in the URL,
/// a page cannot send it without a preflight request.
pub(crate) fn has_signature_header(headers: &HeaderMap) -> bool {
    let header = headers.get(AUTHORIZATION);
    header.is_some_and(|value| value.as_bytes().starts_with(b"AWS4-"))
}

/// Whether this is a preflight request: a browser asks whether a page may send the actual one.
pub(crate) fn is_preflight(request: &Parts) -> bool {
    let headers = &request.headers;
    request.method == Method::OPTIONS && headers.contains_key(ACCESS_CONTROL_REQUEST_METHOD)
}

/// The answer to a preflight request: it allows all headers that the page wants to send.
pub(crate) fn preflight_response(request: &Parts) -> Response {
    let mut response = Response::default();
    *response.status_mut() = StatusCode::NO_CONTENT;
    let headers = response.headers_mut();
    let methods = HeaderValue::from_static("GET, HEAD, POST, PUT, DELETE");
    headers.insert(ACCESS_CONTROL_ALLOW_METHODS, methods);
    if let Some(wanted) = request.headers.get(ACCESS_CONTROL_REQUEST_HEADERS) {
        headers.insert(ACCESS_CONTROL_ALLOW_HEADERS, wanted.clone());
    }
    headers.insert(ACCESS_CONTROL_MAX_AGE, HeaderValue::from_static(MAX_AGE));
    response
}

/// Lets a page of this origin read an answer.
pub(crate) fn allow_reading(response: &mut Response, origin: HeaderValue) {
    let headers = response.headers_mut();
    headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    let exposed = HeaderValue::from_static(EXPOSED);
    headers.insert(ACCESS_CONTROL_EXPOSE_HEADERS, exposed);
    headers.insert(VARY, HeaderValue::from_static("origin"));
}
