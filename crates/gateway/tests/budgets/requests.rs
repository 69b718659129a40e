//! Requests as bytes, so that building them is not measured.

use serde_json::{Value, json};

use crate::signers::{HOST, Signer, now};

pub type Request = Vec<u8>;

pub const ACCOUNT: &str = "000000000000";

pub fn arn(service: &str, name: &str) -> String {
    format!("arn:aws:{service}:us-east-1:{ACCOUNT}:{name}")
}

pub fn sqs(action: &str, members: &Value) -> Request {
    let headers =
        format!("Content-Type: application/x-amz-json-1.0\r\nX-Amz-Target: AmazonSQS.{action}");
    http("POST /", &headers, &members.to_string())
}

pub fn events(action: &str, members: &Value) -> Request {
    let headers =
        format!("Content-Type: application/x-amz-json-1.1\r\nX-Amz-Target: AWSEvents.{action}");
    http("POST /", &headers, &members.to_string())
}

/// `route` is the method and the path. A null has no body.
pub fn scheduler(route: &str, members: &Value) -> Request {
    let body = if members.is_null() {
        String::new()
    } else {
        members.to_string()
    };
    http(route, "Content-Type: application/json", &body)
}

/// The names of `members` are those of the form.
pub fn sns(action: &str, members: &Value) -> Request {
    query("sns", action, members)
}

/// The same for any service of the Query protocol.
pub fn query(service: &str, action: &str, members: &Value) -> Request {
    let mut form = format!("Action={action}");
    for (name, value) in members.as_object().unwrap() {
        let text = value
            .as_str()
            .unwrap()
            .replace('%', "%25")
            .replace('&', "%26")
            .replace('+', "%2B");
        form.extend(["&", name, "=", &text]);
    }
    // The server has no keys, but treats an unsigned `Unsubscribe` as a link.
    let headers = format!(
        "Content-Type: application/x-www-form-urlencoded\r\n\
                   Authorization: AWS4-HMAC-SHA256 Credential=k/20260101/us-east-1/{service}/aws4_request, SignedHeaders=host, Signature=0"
    );
    http("POST /", &headers, &form)
}

/// The same POST request with a signature.
pub fn signed(signer: Signer, service: &str, unsigned: &[u8]) -> Request {
    let (head, body) = str::from_utf8(unsigned)
        .unwrap()
        .split_once("\r\n\r\n")
        .unwrap();
    let path = head.split(' ').nth(1).unwrap();
    let mut builder = http::Request::post(path).header("Host", HOST);
    for (name, value) in head.lines().filter_map(|line| line.split_once(": ")) {
        if !["Host", "Authorization"].contains(&name) {
            builder = builder.header(name, value);
        }
    }
    let mut request = builder.body(body.to_owned()).unwrap();
    signer.sign(service, now(), &mut request);
    let mut text = format!("POST {path} HTTP/1.1\r\n");
    for (name, value) in request.headers() {
        text.extend([name.as_str(), ": ", value.to_str().unwrap(), "\r\n"]);
    }
    text.extend(["\r\n", body]);
    text.into()
}

fn http(route: &str, headers: &str, body: &str) -> Request {
    let length = body.len();
    format!("{route} HTTP/1.1\r\nHost: h\r\nConnection: close\r\n{headers}\r\nContent-Length: {length}\r\n\r\n{body}").into()
}

/// So many patterns of [`policy_with_patterns`] take most of the budget of a decision.
pub const PATTERNS_WITHIN_BUDGET: usize = 50;

/// The most tags, with the longest keys and values. `y` and `z` are for [`policy_with_patterns`]: the search for a text
/// takes longest in another of twice its length.
pub fn tags() -> impl Iterator<Item = (String, String)> {
    let long = (2..50).map(|number| (format!("{number:0128}"), "v".repeat(256)));
    long.chain([
        ("y".to_owned(), "v".repeat(128)),
        ("z".to_owned(), "v".repeat(256)),
    ])
}

pub fn tag_keys() -> Vec<String> {
    tags().map(|(key, _)| key).collect()
}

pub fn tag_list() -> Vec<Value> {
    tags()
        .map(|(key, value)| json!({ "Key": key, "Value": value }))
        .collect()
}

/// A policy of about so many bytes, with as many resources as fit. With [`tags`], it takes most of a decision's budget.
pub fn policy(action: &str, bytes: usize) -> String {
    let mut policy = policy_with_patterns(action, PATTERNS_WITHIN_BUDGET);
    let room = bytes - policy.to_string().len();
    policy["Statement"][0]["Resource"] = vec!["*"; room / 4].into();
    policy.to_string()
}

/// Allows everyone, after comparing the tag `z` with patterns that take the square of its length to fail.
pub fn policy_with_patterns(action: &str, patterns: usize) -> Value {
    let patterns = vec!["*${aws:ResourceTag/y}x"; patterns];
    policy_denying(
        action,
        "Condition",
        json!({ "StringLike": { "aws:ResourceTag/z": patterns } }),
    )
}

/// Allows everyone, and has a Deny with this element.
pub fn policy_denying(action: &str, element: &str, value: Value) -> Value {
    json!({ "Version": "2012-10-17", "Statement": [
        { "Effect": "Allow", "Principal": "*", "Action": action },
        { "Effect": "Deny", "Principal": "*", "Action": action, element: value },
    ] })
}

/// The JSON objects of about so many bytes that take most memory when they are parsed.
pub fn costly_objects(bytes: usize) -> [String; 2] {
    [
        json!({ ".".repeat(bytes): 0 }).to_string(),
        format!("{{\"k\":[{}0]}}", "0,".repeat(bytes / 2)),
    ]
}
