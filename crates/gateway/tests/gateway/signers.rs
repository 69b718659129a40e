//! Clients with access keys, and the requests that they sign.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use aws_credential_types::Credentials;
use aws_sigv4::http_request::{SignableBody, SignableRequest, SigningSettings, sign};
use aws_sigv4::sign::v4::SigningParams;
use hikyaku_aws::sigv4::key::AccessKey;
use hikyaku_cluster::Clock;
use hikyaku_gateway::{Access, GatewayConfig};
use hikyaku_metadata::TenantId;
use hikyaku_metadata::{SEALING_KEY_BYTES, SealingKey, SealingKeys};
use serde_json::Value;
use zeroize::Zeroizing;

use crate::harness::{Answer, Client, TestServer};

/// The time at which all requests arrive, in seconds since 1970.
pub const NOW_S: u64 = 1_796_068_800;

pub const HOST: &str = "queues.example:9324";

/// A clock that always shows this time.
pub struct FixedClock;

impl Clock for FixedClock {
    fn elapsed(&self) -> Duration {
        Duration::ZERO
    }

    fn wall_ms(&self) -> u64 {
        NOW_S * 1000
    }
}

/// A client with an access key.
#[derive(Clone, Copy)]
pub struct Signer {
    pub tenant: &'static str,
    pub id: &'static str,
    pub secret: &'static str,
    pub token: Option<&'static str>,
}

pub const ALICE: Signer = Signer {
    tenant: "000000000000",
    id: "AKIAALICE",
    secret: "c2VjcmV0LW9mLWFsaWNlLXBsYW50ZWQtaGVyZQ",
    token: None,
};

pub const BOB: Signer = Signer {
    tenant: "123456789012",
    id: "AKIABOB",
    secret: "c2VjcmV0LW9mLWJvYi1wbGFudGVkLWhlcmUtdG9v",
    token: Some("dG9rZW4tb2YtYm9iLXBsYW50ZWQtaGVyZQ"),
};

impl Signer {
    pub fn key(self) -> (TenantId, AccessKey) {
        let secret = Zeroizing::new(self.secret.to_owned());
        let key = AccessKey::new(self.id, secret).unwrap();
        let key = match self.token {
            Some(token) => key.of_session(Zeroizing::new(token.to_owned())),
            None => key,
        };
        (TenantId::parse(self.tenant).unwrap(), key)
    }

    /// Signs a request for a service at a time.
    pub fn sign(self, service: &str, time: SystemTime, request: &mut http::Request<String>) {
        let token = self.token.map(str::to_owned);
        let identity = Credentials::new(self.id, self.secret, token, None, "tests").into();
        let parameters = SigningParams::builder()
            .identity(&identity)
            .region("eu-north-1")
            .name(service)
            .time(time)
            .settings(SigningSettings::default())
            .build()
            .unwrap();
        let headers = request.headers().iter();
        let signable = SignableRequest::new(
            request.method().as_str(),
            format!("http://{HOST}{}", request.uri()),
            headers.map(|(name, value)| (name.as_str(), value.to_str().unwrap())),
            SignableBody::Bytes(request.body().as_bytes()),
        );
        let signed = sign(signable.unwrap(), &parameters.into()).unwrap();
        signed.into_parts().0.apply_to_request_http1x(request);
    }
}

/// Accepts the keys of these signers at the time [`now`].
pub fn keys_of(signers: &[Signer]) -> Access {
    let keys = signers.iter().map(|signer| signer.key());
    Access::of_keys(keys, None, Arc::new(FixedClock))
}

pub async fn server_with_keys() -> TestServer {
    TestServer::start_guarded(keys_of(&[ALICE, BOB]), GatewayConfig::default()).await
}

pub fn now() -> SystemTime {
    UNIX_EPOCH + Duration::from_secs(NOW_S)
}

pub fn json_request(action: &str, members: &Value) -> http::Request<String> {
    http::Request::post("/")
        .header("Host", HOST)
        .header("Content-Type", "application/x-amz-json-1.0")
        .header("X-Amz-Target", format!("AmazonSQS.{action}"))
        .body(members.to_string())
        .unwrap()
}

pub fn form_request(form: &str) -> http::Request<String> {
    http::Request::post("/")
        .header("Host", HOST)
        .header("Content-Type", "application/x-www-form-urlencoded")
        .body(form.to_owned())
        .unwrap()
}

pub async fn send(client: &mut Client, request: http::Request<String>) -> Answer {
    let (parts, body) = request.into_parts();
    let mut builder = http::Request::builder().method(parts.method).uri(parts.uri);
    for (name, value) in &parts.headers {
        builder = builder.header(name, value);
    }
    client.send(builder, body).await
}

/// Signs a request for a service at the time [`now`], and sends it.
pub async fn send_signed(
    client: &mut Client,
    signer: Signer,
    service: &str,
    mut request: http::Request<String>,
) -> Answer {
    signer.sign(service, now(), &mut request);
    send(client, request).await
}

pub async fn ask(client: &mut Client, signer: Signer, action: &str, members: Value) -> Answer {
    send_signed(client, signer, "sqs", json_request(action, &members)).await
}

/// Status and code of a refusal in JSON.
pub fn code(answer: &Answer) -> (u16, &str) {
    let code = answer.headers["x-amzn-query-error"].to_str().unwrap();
    (answer.status, code.split(';').next().unwrap())
}

/// The output of a signed action that succeeds, or null.
pub async fn act(client: &mut Client, signer: Signer, action: &str, members: Value) -> Value {
    ask(client, signer, action, members).await.output(action)
}

pub fn sealing(byte: u8) -> SealingKeys {
    let secret = Zeroizing::new([byte; SEALING_KEY_BYTES]);
    SealingKeys::new(SealingKey::new(secret), None)
}
