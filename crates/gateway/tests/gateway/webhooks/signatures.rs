//! Signatures, verified as a subscriber does: with the certificate at `SigningCertURL`.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring::signature::{
    RSA_PKCS1_2048_8192_SHA1_FOR_LEGACY_USE_ONLY, RSA_PKCS1_2048_8192_SHA256, UnparsedPublicKey,
};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;
use serde_json::{Value, json};

use super::fixture::{Fixture, TOPIC};
use super::receiver::Receiver;

const SIGNED: [&str; 8] = [
    "Message",
    "MessageId",
    "Subject",
    "SubscribeURL",
    "Timestamp",
    "Token",
    "TopicArn",
    "Type",
];

async fn public_key(fixture: &Fixture, url: &str) -> Vec<u8> {
    let pem = fixture.visit(url).await.body;
    assert!(!pem.contains('\r'));
    let der = CertificateDer::from_pem_slice(pem.as_bytes()).expect(&pem);
    let certificate = ParsedCertificate::try_from(&der).unwrap();
    let name = ServerName::try_from("sns.amazonaws.com").unwrap();
    rustls::client::verify_server_name(&certificate, &name).unwrap();
    // With 2,048 bits, the `RSAPublicKey` follows 24 bytes of headers and algorithm.
    certificate.subject_public_key_info()[24..].to_vec()
}

async fn verifies(fixture: &Fixture, envelope: &Value) -> bool {
    let member = |name: &str| envelope[name].as_str();
    let line = |name: &&str| Some(format!("{name}\n{}\n", member(name)?));
    let text: String = SIGNED.iter().filter_map(line).collect();
    let signature = STANDARD.decode(member("Signature").unwrap()).unwrap();
    assert_eq!(signature.len() * 8, 2_048);
    let key = public_key(fixture, member("SigningCertURL").unwrap()).await;
    let algorithm = match member("SignatureVersion").unwrap() {
        "1" => &RSA_PKCS1_2048_8192_SHA1_FOR_LEGACY_USE_ONLY,
        _ => &RSA_PKCS1_2048_8192_SHA256,
    };
    UnparsedPublicKey::new(algorithm, key)
        .verify(text.as_bytes(), &signature)
        .is_ok()
}

#[tokio::test(crate = "seeded")]
async fn every_type_of_envelope_verifies_in_both_versions() {
    let fixture = Fixture::start().await;
    let queue = fixture.queue("copies").await;
    let members = json!({ "TopicArn": TOPIC, "Protocol": "sqs", "Endpoint": queue });
    fixture.sns("Subscribe", members).await;
    for version in ["1", "2"] {
        let members = json!({
            "TopicArn": TOPIC, "AttributeName": "SignatureVersion", "AttributeValue": version,
        });
        fixture.sns("SetTopicAttributes", members).await;
        let mut receiver = Receiver::start().await;
        fixture.subscribe(&receiver.url, json!({})).await;
        let greeting = receiver.respond(200).await;
        fixture.follow(&greeting.member("SubscribeURL")).await;
        let members = json!({ "TopicArn": TOPIC, "Subject": "a/b", "Message": "\"飛脚\"\n\\" });
        fixture.sns("Publish", members).await;
        let notification = receiver.respond(200).await;
        fixture.follow(&notification.member("UnsubscribeURL")).await;
        let farewell = receiver.respond(200).await;
        let queued = fixture.receive("copies").await;
        let queued: Value = serde_json::from_str(queued["Body"].as_str().unwrap()).unwrap();
        assert_eq!(queued["Signature"], notification.member("Signature"));

        let posted = [greeting, notification, farewell].map(|post| post.envelope());
        for mut envelope in posted.into_iter().chain([queued]) {
            assert_eq!(envelope["SignatureVersion"], version);
            assert!(verifies(&fixture, &envelope).await, "{envelope}");
            envelope["Message"] = "forged".into();
            assert!(!verifies(&fixture, &envelope).await);
        }
    }
}

#[tokio::test(crate = "seeded")]
async fn an_unknown_certificate_is_not_found() {
    let fixture = Fixture::start().await;
    let url = format!(
        "http://queues.example:9324/SimpleNotificationService-{:032}.pem",
        0
    );
    assert_eq!(fixture.visit(&url).await.status, 404);
}
