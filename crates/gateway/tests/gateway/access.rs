//! Authentication: signed and unsigned requests, and those with a wrong signature.

use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use hikyaku_gateway::{Access, GatewayConfig};
use hikyaku_sqs::action::Action;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tracing_subscriber::Registry;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::layer::{Layer, SubscriberExt};

use crate::harness::TestServer;
use crate::signers::{
    ALICE, BOB, FixedClock, HOST, Signer, ask, code, form_request, json_request, now, send,
    send_signed, server_with_keys,
};

#[tokio::test(crate = "seeded")]
async fn each_tenant_has_its_own_queues() {
    let server = server_with_keys().await;
    let mut client = server.client().await;
    for signer in [ALICE, BOB] {
        let members = json!({ "QueueName": "orders" });
        let answer = ask(&mut client, signer, "CreateQueue", members).await;
        let url = format!("http://{HOST}/{}/orders", signer.tenant);
        assert!(answer.body.contains(&url), "{answer:?}");
    }
    let bobs = json!({ "QueueUrl": format!("http://{HOST}/{}/orders", BOB.tenant) });
    let answer = ask(&mut client, BOB, "PurgeQueue", bobs.clone()).await;
    assert_eq!(answer.status, 200, "{answer:?}");
    let answer = ask(&mut client, ALICE, "PurgeQueue", bobs).await;
    let missing = (400, "AWS.SimpleQueueService.NonExistentQueue");
    assert_eq!(code(&answer), missing);
    let answer = ask(
        &mut client,
        BOB,
        "DeleteQueue",
        json!({ "QueueUrl": "orders" }),
    )
    .await;
    assert_eq!(answer.status, 200, "{answer:?}");
    let answer = ask(&mut client, BOB, "ListQueues", json!({})).await;
    assert_eq!(answer.body, "{}");
    let answer = ask(&mut client, ALICE, "ListQueues", json!({})).await;
    assert!(answer.body.contains("/000000000000/orders"), "{answer:?}");
}

#[tokio::test(crate = "seeded")]
async fn without_a_signature_only_health_and_metrics_are_served() {
    let server = server_with_keys().await;
    let mut client = server.client().await;
    for page in ["/livez", "/readyz", "/metrics"] {
        assert_eq!(client.get(page).await.status, 200, "{page}");
    }
    let targets = Action::ALL.iter().map(|action| action.name());
    for target in targets.chain(["Nonsense"]) {
        let answer = send(&mut client, json_request(target, &json!({}))).await;
        assert_eq!(
            code(&answer),
            (403, "MissingAuthenticationToken"),
            "{target}"
        );
    }
    let names = Action::ALL.iter().map(|action| action.name());
    for name in names.chain(["Nonsense", "GetCallerIdentity"]) {
        let form = format!("Action={name}");
        let posted = send(&mut client, form_request(&form)).await;
        let got = client.get(&format!("/?{form}")).await;
        for answer in [posted, got] {
            assert_eq!(answer.status, 403, "{name}");
            let code = "<Code>MissingAuthenticationToken</Code>";
            assert!(answer.body.contains(code), "{answer:?}");
        }
    }
}

#[tokio::test(crate = "seeded")]
async fn a_wrong_signature_is_refused() {
    let server = server_with_keys().await;
    let mut client = server.client().await;
    let mut refusal = async |signer: Signer, time: SystemTime| {
        let mut request = json_request("ListQueues", &json!({}));
        signer.sign("sqs", time, &mut request);
        let answer = send(&mut client, request).await;
        let (status, code) = code(&answer);
        (status, code.to_owned())
    };
    let refused = |status, code: &str| (status, code.to_owned());
    let stranger = Signer {
        id: "AKIAMALLORY",
        ..ALICE
    };
    assert_eq!(
        refusal(stranger, now()).await,
        refused(403, "InvalidClientTokenId")
    );
    let guesser = Signer {
        secret: BOB.secret,
        ..ALICE
    };
    assert_eq!(
        refusal(guesser, now()).await,
        refused(403, "SignatureDoesNotMatch")
    );
    let tokenless = Signer { token: None, ..BOB };
    assert_eq!(
        refusal(tokenless, now()).await,
        refused(403, "InvalidClientTokenId")
    );
    let late = now() + Duration::from_secs(901);
    assert_eq!(refusal(ALICE, late).await, refused(400, "RequestExpired"));

    let mut request = json_request("ListQueues", &json!({}));
    ALICE.sign("sqs", now(), &mut request);
    let target = "AmazonSQS.CreateQueue".parse().unwrap();
    request.headers_mut().insert("X-Amz-Target", target);
    let answer = send(&mut client, request).await;
    assert_eq!(code(&answer), (403, "SignatureDoesNotMatch"));
}

#[tokio::test(crate = "seeded")]
async fn the_region_of_a_signature_is_checked_with_strict_region() {
    let region = Some("eu-south-2".to_owned());
    let access = Access::of_keys([ALICE.key()], region, Arc::new(FixedClock));
    let server = TestServer::start_guarded(access, GatewayConfig::default()).await;
    let mut client = server.client().await;
    let answer = ask(&mut client, ALICE, "ListQueues", json!({})).await;
    assert_eq!(code(&answer), (403, "SignatureDoesNotMatch"));
    assert!(answer.body.contains("valid region"), "{answer:?}");
}

#[tokio::test(crate = "seeded")]
async fn a_request_with_an_unknown_key_is_refused_before_its_body() {
    let server = server_with_keys().await;
    let mut io = server.connect();
    let mut request = json_request("SendMessage", &json!({}));
    let stranger = Signer {
        id: "AKIAMALLORY",
        ..ALICE
    };
    stranger.sign("sqs", now(), &mut request);
    let mut head = "POST / HTTP/1.1\r\nContent-Length: 1000000\r\n".to_owned();
    for (name, value) in request.headers() {
        head.push_str(&format!("{name}: {}\r\n", value.to_str().unwrap()));
    }
    io.write_all(format!("{head}\r\n{{").as_bytes())
        .await
        .unwrap();
    let mut answer = [0; 12];
    io.read_exact(&mut answer).await.unwrap();
    assert_eq!(&answer, b"HTTP/1.1 403");
}

#[tokio::test(crate = "seeded")]
async fn get_caller_identity_gives_the_account() {
    let server = server_with_keys().await;
    let mut client = server.client().await;
    let form = "Action=GetCallerIdentity&Version=2011-06-15";
    let request = form_request(form);
    let answer = send_signed(&mut client, BOB, "sts", request).await;
    assert_eq!(answer.status, 200, "{answer:?}");
    assert!(
        answer.body.contains("<Account>123456789012</Account>"),
        "{answer:?}"
    );

    // A signature for one service is refused by the other.
    for (service, form) in [
        ("sqs", form),
        ("sts", "Action=ListQueues&Version=2012-11-05"),
    ] {
        let request = form_request(form);
        let answer = send_signed(&mut client, BOB, service, request).await;
        assert_eq!(answer.status, 403, "{service} for {form}");
        assert!(
            answer.body.contains("<Code>SignatureDoesNotMatch</Code>"),
            "{answer:?}"
        );
    }
    let request = json_request("ListQueues", &json!({}));
    let answer = send_signed(&mut client, BOB, "sts", request).await;
    assert_eq!(code(&answer), (403, "SignatureDoesNotMatch"));

    let open = TestServer::start().await;
    let answer = send(&mut open.client().await, form_request(form)).await;
    assert!(
        answer.body.contains("<Account>000000000000</Account>"),
        "{answer:?}"
    );
}

/// The log output of the test.
static LOGGED: Mutex<Vec<u8>> = Mutex::new(Vec::new());

#[tokio::test(crate = "seeded")]
async fn secrets_are_in_no_log_metric_or_answer() {
    // Set for the whole process: tracing caches for each place in the code whether its events are wanted, and a thread of
    // another test may be the first to reach it.
    let lines = tracing_subscriber::fmt::layer().with_writer(|| LOGGED.make_writer());
    let wanted = Targets::new()
        .with_default(LevelFilter::TRACE)
        .with_target("openraft", LevelFilter::INFO);
    let subscriber = Registry::default().with(lines.with_filter(wanted));
    tracing::subscriber::set_global_default(subscriber).expect("no other test sets one");
    let server = server_with_keys().await;
    let mut client = server.client().await;
    let mut told = String::new();
    let guesser = Signer {
        secret: ALICE.secret,
        ..BOB
    };
    let stranger = Signer {
        token: BOB.token,
        ..ALICE
    };
    let mut signatures = Vec::new();
    for signer in [ALICE, BOB, guesser, stranger] {
        let mut request = json_request("ListQueues", &json!({}));
        signer.sign("sqs", now(), &mut request);
        let authorization = request.headers()["authorization"].to_str().unwrap();
        signatures.push(authorization.rsplit_once('=').unwrap().1.to_owned());
        let answer = send(&mut client, request).await;
        told.push_str(&format!("{answer:?}"));
    }
    told.push_str(&client.get("/metrics").await.body);
    let logged = String::from_utf8(LOGGED.lock().unwrap().clone()).unwrap();
    assert!(logged.contains("authentication failed"), "{logged}");
    let planted = [ALICE.secret, BOB.secret, BOB.token.unwrap()];
    for planted in planted
        .into_iter()
        .chain(signatures.iter().map(String::as_str))
    {
        assert!(!told.contains(planted), "{told}");
        assert!(!logged.contains(planted), "{logged}");
    }
}
