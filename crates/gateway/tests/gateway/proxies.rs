//! Clients behind a proxy, and web pages of other origins.

use hikyaku_gateway::GatewayConfig;
use http::HeaderValue;
use serde_json::{Value, json};

use crate::harness::{Client, TestServer};
use crate::signers::{ALICE, BOB, HOST, Signer, code, json_request, keys_of, now, send};

const PROXY: [u8; 4] = [10, 0, 0, 1];

/// A request that is signed for the outer host, and then changed as by a proxy that terminates TLS.
fn proxied(signer: Signer, action: &str, members: &Value) -> http::Request<String> {
    let mut request = json_request(action, members);
    signer.sign("sqs", now(), &mut request);
    let headers = request.headers_mut();
    for (name, value) in [
        ("host", "hikyaku-0.hikyaku:9324"),
        ("x-forwarded-for", "192.0.2.7"),
        ("x-forwarded-proto", "https"),
        ("x-forwarded-host", HOST),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    request
}

async fn server_behind_proxy() -> TestServer {
    let config = GatewayConfig {
        trusted_proxies: vec!["10.0.0.0/24".parse().unwrap()],
        ..GatewayConfig::default()
    };
    TestServer::start_guarded(keys_of(&[ALICE, BOB]), config).await
}

#[tokio::test(crate = "seeded")]
async fn host_scheme_and_address_come_from_a_trusted_proxy() {
    let server = server_behind_proxy().await;
    let mut proxy = Client::over(server.connect_from(PROXY)).await;
    let policy = json!({ "Statement": [{
        "Effect": "Allow",
        "Principal": { "AWS": BOB.tenant },
        "Action": "sqs:SendMessage",
        "Resource": "*",
        "Condition": {
            "IpAddress": { "aws:SourceIp": "192.0.2.7" },
            "Bool": { "aws:SecureTransport": "true" },
        },
    }] });
    let attributes = json!({ "Policy": policy.to_string() });
    let members = json!({ "QueueName": "orders", "Attributes": attributes });
    let created = send(&mut proxy, proxied(ALICE, "CreateQueue", &members)).await;
    let url = format!("https://{HOST}/{}/orders", ALICE.tenant);
    assert_eq!(created.body, json!({ "QueueUrl": url }).to_string());

    let message = json!({ "QueueUrl": url, "MessageBody": "a" });
    let sent = send(&mut proxy, proxied(BOB, "SendMessage", &message)).await;
    assert_eq!(sent.status, 200, "{sent:?}");
    // A proxy may also keep the `Host` header.
    let mut kept = proxied(BOB, "SendMessage", &message);
    kept.headers_mut()
        .insert("host", HeaderValue::from_static(HOST));
    let sent = send(&mut proxy, kept).await;
    assert_eq!(sent.status, 200, "{sent:?}");
}

#[tokio::test(crate = "seeded")]
async fn headers_from_an_untrusted_address_are_ignored() {
    let server = server_behind_proxy().await;
    let mut stranger = Client::over(server.connect_from([10, 0, 1, 1])).await;
    let list = proxied(ALICE, "ListQueues", &json!({}));
    let refused = send(&mut stranger, list).await;
    assert_eq!(code(&refused), (403, "SignatureDoesNotMatch"));
    let mut create = json_request("CreateQueue", &json!({ "QueueName": "orders" }));
    ALICE.sign("sqs", now(), &mut create);
    let proto = HeaderValue::from_static("https");
    create.headers_mut().insert("x-forwarded-proto", proto);
    let created = send(&mut stranger, create).await;
    assert!(created.body.contains("\"http://"), "{created:?}");
}

#[tokio::test(crate = "seeded")]
async fn a_signature_for_a_third_host_is_refused() {
    let server = server_behind_proxy().await;
    let mut proxy = Client::over(server.connect_from(PROXY)).await;
    let mut list = proxied(ALICE, "ListQueues", &json!({}));
    let other = HeaderValue::from_static("other.example");
    list.headers_mut().insert("x-forwarded-host", other);
    let refused = send(&mut proxy, list).await;
    assert_eq!(code(&refused), (403, "SignatureDoesNotMatch"));
}

#[tokio::test(crate = "seeded")]
async fn pages_of_configured_origins_may_send_requests() {
    let page = "https://console.example";
    let server = TestServer::start_with(GatewayConfig {
        cors_origins: vec![page.to_owned()],
        ..GatewayConfig::default()
    })
    .await;
    let mut browser = server.client().await;
    let question = |origin: &str| {
        let question = http::Request::options("/").header("Origin", origin);
        let question = question.header("Access-Control-Request-Method", "POST");
        question.header("Access-Control-Request-Headers", "authorization,x-amz-date")
    };
    let answer = browser.send(question(page), "").await;
    assert_eq!(answer.status, 204);
    let headers = &answer.headers;
    assert_eq!(headers["access-control-allow-origin"], page);
    let allowed = "authorization,x-amz-date";
    assert_eq!(headers["access-control-allow-headers"], allowed);
    let text = |name: &str| headers[name].to_str().unwrap();
    assert!(text("access-control-allow-methods").contains("PUT, DELETE"));
    assert!(text("access-control-expose-headers").contains("x-amzn-errortype"));
    let request = http::Request::post("/")
        .header("Origin", page)
        .header("X-Amz-Target", "AmazonSQS.ListQueues");
    let answer = browser.send(request, "{}").await;
    assert_eq!(answer.status, 200);
    assert_eq!(answer.headers["access-control-allow-origin"], page);

    let answer = browser.send(question("https://other.example"), "").await;
    assert_eq!(answer.status, 404);
    let name = "access-control-allow-origin";
    assert!(!answer.headers.contains_key(name), "{answer:?}");
}
