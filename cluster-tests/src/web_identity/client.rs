//! The exchange and the requests of a session, in the Query protocol and without retries.

use anyhow::Context;
use hikyaku_aws::sigv4::Signer;
use hikyaku_chaos::client::Connection;
use hikyaku_client::query;
use http_body_util::Full;
use hyper::{Request, StatusCode};
use sha2::{Digest, Sha256};

/// The `RoleSessionName` of every exchange.
pub const SESSION_NAME: &str = "pod-1";

/// The [outcome](Response::outcome) of a successful request.
pub const OK: &str = "200 OK";

/// Of every request.
const HEADERS: [(&str, &str); 2] = [("content-type", query::CONTENT_TYPE), ("host", "localhost")];

/// The credentials of a session.
#[derive(Clone, Debug)]
pub struct Credentials {
    /// The access key id.
    pub key_id: String,
    /// The secret access key.
    pub secret: String,
    /// The session token.
    pub token: String,
}

/// A response without its request id and date, so that it can be compared with another.
#[derive(Debug, PartialEq, Eq)]
pub struct Response {
    status: StatusCode,
    headers: hyper::HeaderMap,
    body: String,
}

/// Calls `AssumeRoleWithWebIdentity`, unsigned.
pub async fn assume_role(
    connection: Connection,
    role_arn: &str,
    token: &str,
) -> anyhow::Result<Response> {
    let parameters = [
        ("RoleArn", role_arn),
        ("RoleSessionName", SESSION_NAME),
        ("WebIdentityToken", token),
    ];
    post(
        connection,
        &HEADERS,
        form("sts", "AssumeRoleWithWebIdentity", &parameters),
    )
    .await
}

impl Credentials {
    /// Calls an action, such as `sqs:SendMessage`.
    pub async fn call(
        &self,
        connection: Connection,
        action: &str,
        parameters: &[(&str, &str)],
        now_s: u64,
    ) -> anyhow::Result<Response> {
        let (service, action) = action
            .split_once(':')
            .context("the action has no service")?;
        let body = form(service, action, parameters);
        let signer = Signer::new(&self.key_id, &self.secret, "us-east-1", service, now_s);
        let mut headers = HEADERS.to_vec();
        headers.extend([
            ("x-amz-date", signer.date()),
            ("x-amz-security-token", self.token.as_str()),
        ]);
        let signed: Vec<_> = headers
            .iter()
            .map(|(name, value)| (*name, value.as_bytes()))
            .collect();
        let hash: [u8; 32] = Sha256::digest(body.as_bytes()).into();
        let authorization = String::from_utf8(signer.authorization(&signed, &hash))?;
        headers.push(("authorization", authorization.as_str()));
        post(connection, &headers, body).await
    }
}

impl Response {
    /// [`OK`], or the status and the error code.
    pub fn outcome(&self) -> String {
        match query::text(&self.body, "Code") {
            Some(code) => format!("{} {code}", self.status.as_u16()),
            None => self.status.to_string(),
        }
    }

    /// The text of an element.
    pub fn text(&self, name: &str) -> anyhow::Result<String> {
        let text = query::text(&self.body, name);
        Ok(text
            .with_context(|| format!("no {name} in {}", self.body))?
            .into_owned())
    }

    /// The session of a successful exchange.
    pub fn credentials(&self) -> anyhow::Result<Credentials> {
        Ok(Credentials {
            key_id: self.text("AccessKeyId")?,
            secret: self.text("SecretAccessKey")?,
            token: self.text("SessionToken")?,
        })
    }
}

fn form(service: &str, action: &str, parameters: &[(&str, &str)]) -> String {
    let version = match service {
        "sqs" => "2012-11-05",
        "sns" => "2010-03-31",
        _ => "2011-06-15",
    };
    form_urlencoded::Serializer::new(String::new())
        .append_pair("Action", action)
        .append_pair("Version", version)
        .extend_pairs(parameters)
        .finish()
}

async fn post(
    mut connection: Connection,
    headers: &[(&str, &str)],
    body: String,
) -> anyhow::Result<Response> {
    let mut request = Request::post("/");
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let (mut head, body) = connection.exchange(request.body(Full::from(body))?).await?;
    head.headers.remove("date");
    let id = head
        .headers
        .remove("x-amzn-requestid")
        .context("no request id")?;
    Ok(Response {
        status: head.status,
        headers: head.headers,
        body: str::from_utf8(&body)?.replace(id.to_str()?, ""),
    })
}
