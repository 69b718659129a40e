//! An access key for each of a range of tenants, and requests that are signed with them. A key has its tenant's id.

use bytes::Bytes;
use hikyaku_aws::sigv4::Signer;
use hikyaku_client::query;
use hikyaku_metadata::TenantId;
use hikyaku_server::config::{ConfiguredKey, Secret};
use http::Request;
use http_body_util::Full;
use sha2::{Digest, Sha256};

pub const REGION: &str = "us-east-1";

const TENANTS: usize = 32;
const SECRET: &str = "simulated";

/// The tenants that have a key.
pub fn tenants() -> impl Iterator<Item = TenantId> {
    (0..TENANTS).map(|number| TenantId::parse(&format!("3{number:011}")).expect("twelve digits"))
}

/// Their keys.
pub fn keys() -> Vec<ConfiguredKey> {
    let key = |tenant: TenantId| ConfiguredKey {
        tenant,
        access_key_id: tenant.to_string(),
        secret: Secret::Given(SECRET.to_owned().into()),
    };
    tenants().map(key).collect()
}

/// A request for this action of SQS, or else for SNS.
pub fn signed(tenant: TenantId, sqs_action: Option<&str>, body: Bytes) -> Request<Full<Bytes>> {
    let (service, content_type) = match sqs_action {
        Some(_) => ("sqs", "application/x-amz-json-1.0"),
        None => ("sns", query::CONTENT_TYPE),
    };
    let second = turmoil::since_epoch().unwrap_or_default().as_secs();
    let signer = Signer::new(&tenant.to_string(), SECRET, REGION, service, second);
    let target = sqs_action.map(|action| format!("AmazonSQS.{action}"));
    let mut headers = vec![
        ("content-type", content_type.as_bytes()),
        ("host", "localhost".as_bytes()),
        ("x-amz-date", signer.date().as_bytes()),
    ];
    headers.extend(
        target
            .as_ref()
            .map(|target| ("x-amz-target", target.as_bytes())),
    );
    let hash: [u8; 32] = Sha256::digest(&body).into();
    let mut request =
        Request::post("/").header("authorization", signer.authorization(&headers, &hash));
    for (name, value) in headers {
        request = request.header(name, value);
    }
    request
        .body(Full::new(body))
        .expect("the headers are valid")
}
