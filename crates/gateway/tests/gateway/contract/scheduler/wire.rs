//! Scheduler requests and responses in the REST protocol.

use serde_json::{Value, json};

use crate::contract::outcome::{Outcome, header};
use crate::harness::Answer;
use crate::signers::HOST;

/// An unsigned request.
pub fn request(method: &str, target: &str, body: String) -> http::Request<String> {
    let mut request = http::Request::builder()
        .method(method)
        .uri(target)
        .header("Host", HOST);
    if !body.is_empty() {
        request = request.header("Content-Type", "application/json");
    }
    request.body(body).unwrap()
}

/// The content of a response. Checks everything that all responses have in common.
pub fn read(answer: &Answer) -> Result<Outcome, String> {
    header(answer, "content-type", "application/json")?;
    assert!(answer.headers.contains_key("x-amzn-requestid"));
    let body: Value = serde_json::from_str(&answer.body).map_err(|error| error.to_string())?;
    if answer.status == 200 {
        return Ok(Outcome::Output(body));
    }
    let shape = answer.headers["x-amzn-errortype"]
        .to_str()
        .unwrap()
        .to_owned();
    let message = body["Message"].as_str().unwrap_or_default().to_owned();
    let status = match &*shape {
        "ServiceQuotaExceededException" => 402,
        "AccessDeniedException" | "MissingAuthenticationToken" | "SignatureDoesNotMatch" => 403,
        "ResourceNotFoundException" => 404,
        "ConflictException" => 409,
        "ThrottlingException" => 429,
        _ => 400,
    };
    if answer.status != status || body != json!({ "Message": message }) {
        return Err(format!("{shape} with the status {}", answer.status));
    }
    Ok(Outcome::Error { shape, message })
}
