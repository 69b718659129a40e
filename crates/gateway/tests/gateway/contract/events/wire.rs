//! EventBridge requests and responses in JSON 1.1.

use serde_json::Value;

use crate::contract::outcome::{Outcome, header};
use crate::harness::Answer;
use crate::signers::HOST;

const CONTENT_TYPE: &str = "application/x-amz-json-1.1";

/// The members whose strings contain JSON. A test may give an object instead.
const JSON_TEXTS: [&str; 4] = ["Detail", "Event", "EventPattern", "Input"];

/// An unsigned request.
pub fn request(action: &str, mut members: Value) -> http::Request<String> {
    stringify(&mut members);
    http::Request::post("/")
        .header("Host", HOST)
        .header("Content-Type", CONTENT_TYPE)
        .header("X-Amz-Target", format!("AWSEvents.{action}"))
        .body(members.to_string())
        .unwrap()
}

fn stringify(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(stringify),
        Value::Object(members) => {
            for (name, member) in members {
                if member.is_object() && JSON_TEXTS.contains(&name.as_str()) {
                    *member = member.to_string().into();
                }
                stringify(member);
            }
        }
        _ => {}
    }
}

/// The content of a response. Checks everything that all responses have in common.
pub fn read(answer: &Answer) -> Result<Outcome, String> {
    header(answer, "content-type", CONTENT_TYPE)?;
    assert!(answer.headers.contains_key("x-amzn-requestid"));
    let body: Value = serde_json::from_str(&answer.body).map_err(|error| error.to_string())?;
    if answer.status == 200 {
        return Ok(Outcome::Output(body));
    }
    let text = |name: &str| {
        body[name]
            .as_str()
            .map(str::to_owned)
            .ok_or(format!("no {name}"))
    };
    let (shape, message) = (text("__type")?, text("message")?);
    let status = if shape == "InternalException" {
        500
    } else {
        400
    };
    if answer.status != status {
        return Err(format!("{shape} with the status {}", answer.status));
    }
    Ok(Outcome::Error { shape, message })
}
