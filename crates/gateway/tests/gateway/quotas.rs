//! The limits of tenants, and that one tenant does not use up those of another.

use std::num::{NonZeroU32, NonZeroU64};
use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_gateway::GatewayLimits;
use hikyaku_test_support::wait::{Wait, retry};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep_until};

use crate::harness::{Answer, Client, TestServer, limited};
use crate::signers::{ALICE, BOB, Signer, ask, code, form_request, keys_of, send_signed};

async fn server_with(limits: GatewayLimits) -> TestServer {
    TestServer::start_guarded(keys_of(&[ALICE, BOB]), limited(limits)).await
}

/// Sends requests of a tenant evenly over ten seconds, and counts those that were answered and throttled.
async fn asked(server: &TestServer, signer: Signer, requests: u32) -> (u32, u32) {
    let mut client = server.client().await;
    let (mut answered, mut throttled) = (0, 0);
    let begun = Instant::now();
    for sent in 1..=requests {
        let answer = ask(&mut client, signer, "ListQueues", json!({})).await;
        match answer.status {
            200 => answered += 1,
            _ => {
                assert_eq!(code(&answer), (403, "RequestThrottled"));
                throttled += 1;
            }
        }
        sleep_until(begun + Duration::from_secs(10) / requests * sent).await;
    }
    (answered, throttled)
}

/// The paused clock moves only while all tasks wait, so the requests themselves take no time.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_tenant_at_ten_times_its_rate_is_throttled_alone() {
    let server = server_with(GatewayLimits {
        tenant_requests_per_second: NonZeroU32::new(20),
        ..GatewayLimits::default()
    })
    .await;
    // Throttling errors are delayed, so this rate takes several connections.
    let alice = join_all((0..20).map(|_| asked(&server, ALICE, 100)));
    let bob = asked(&server, BOB, 150);
    let (alices, bobs) = tokio::join!(alice, bob);
    let answered: u32 = alices.iter().map(|(answered, _)| answered).sum();
    let throttled: u32 = alices.iter().map(|(_, throttled)| throttled).sum();
    assert_eq!(bobs, (150, 0));
    // Ten seconds of twenty requests, and the burst of one second.
    assert!((190..=230).contains(&answered), "{answered}");
    assert_eq!(answered + throttled, 2_000);
}

#[tokio::test(crate = "seeded")]
async fn a_queue_beyond_the_limit_is_refused() {
    let server = server_with(GatewayLimits {
        tenant_queues: NonZeroU32::new(2),
        ..GatewayLimits::default()
    })
    .await;
    let mut client = server.client().await;
    for name in ["one", "two", "one"] {
        let members = json!({ "QueueName": name });
        let answer = ask(&mut client, ALICE, "CreateQueue", members).await;
        assert_eq!(answer.status, 200, "{answer:?}");
    }
    let three = json!({ "QueueName": "three" });
    let answer = ask(&mut client, ALICE, "CreateQueue", three.clone()).await;
    assert_eq!(code(&answer), (403, "OverLimit"));
    let answer = ask(&mut client, BOB, "CreateQueue", three.clone()).await;
    assert_eq!(answer.status, 200, "{answer:?}");

    let one = json!({ "QueueUrl": "one" });
    let answer = ask(&mut client, ALICE, "DeleteQueue", one).await;
    assert_eq!(answer.status, 200, "{answer:?}");
    let answer = ask(&mut client, ALICE, "CreateQueue", three).await;
    assert_eq!(answer.status, 200, "{answer:?}");
}

fn read(answer: &Answer) -> Value {
    serde_json::from_str(&answer.body).expect("JSON")
}

/// Repeats a refused send until there is room: other nodes learn of deletes within a second or two.
async fn until_sent(client: &mut Client, members: Value) {
    let sent = Wait::for_secs(120).every_ms(1_000).poll(async || {
        let answer = ask(client, ALICE, "SendMessage", members.clone()).await;
        if answer.status == 200 {
            return Ok(());
        }
        assert_eq!(code(&answer), (403, "OverLimit"));
        Err(retry(answer))
    });
    sent.await.expect("room comes back");
}

#[tokio::test(crate = "seeded")]
async fn a_tenant_over_its_stored_bytes_is_refused_and_receives_and_deletes_go_on() {
    let server = server_with(GatewayLimits {
        tenant_stored_bytes: NonZeroU64::new(100),
        ..GatewayLimits::default()
    })
    .await;
    let mut client = server.client().await;
    for (signer, name) in [(ALICE, "one"), (ALICE, "two"), (BOB, "one")] {
        let members = json!({ "QueueName": name });
        let answer = ask(&mut client, signer, "CreateQueue", members).await;
        assert_eq!(answer.status, 200, "{answer:?}");
    }
    let letter =
        |queue: &str, bytes: usize| json!({ "QueueUrl": queue, "MessageBody": "x".repeat(bytes) });
    let answer = ask(&mut client, ALICE, "SendMessage", letter("one", 60)).await;
    assert_eq!(answer.status, 200, "{answer:?}");

    // Only some entries of the batch fit. Names, types and values of attributes count, as in SQS.
    let attribute = json!({ "n": { "DataType": "String", "StringValue": "x".repeat(30) } });
    let entries = json!([
        { "Id": "fits", "MessageBody": "x".repeat(30) },
        { "Id": "attribute", "MessageBody": "x", "MessageAttributes": attribute },
        { "Id": "small", "MessageBody": "x".repeat(10) },
    ]);
    let batch = json!({ "QueueUrl": "two", "Entries": entries });
    let answer = ask(&mut client, ALICE, "SendMessageBatch", batch).await;
    let answer = read(&answer);
    let ids = |entries: &Value| -> Vec<String> {
        let entries = entries.as_array().expect("a list");
        let id = |entry: &Value| entry["Id"].as_str().expect("a text").to_owned();
        entries.iter().map(id).collect()
    };
    assert_eq!(ids(&answer["Successful"]), ["fits", "small"]);
    assert_eq!(ids(&answer["Failed"]), ["attribute"]);
    let failed = &answer["Failed"][0];
    assert_eq!(failed["Code"], "OverLimit");
    assert_eq!(failed["SenderFault"], true);

    let answer = ask(&mut client, ALICE, "SendMessage", letter("one", 1)).await;
    assert_eq!(code(&answer), (403, "OverLimit"));
    let form = form_request("Action=SendMessage&QueueUrl=one&MessageBody=x");
    let answer = send_signed(&mut client, ALICE, "sqs", form).await;
    assert_eq!(answer.status, 403);
    assert!(answer.body.contains("<Code>OverLimit</Code>"), "{answer:?}");
    let answer = ask(&mut client, BOB, "SendMessage", letter("one", 100)).await;
    assert_eq!(answer.status, 200, "{answer:?}");

    // Actions that make room are not refused.
    let one = json!({ "QueueUrl": "one" });
    let answer = ask(&mut client, ALICE, "ReceiveMessage", one).await;
    let handle = read(&answer)["Messages"][0]["ReceiptHandle"].clone();
    let later = json!({ "QueueUrl": "one", "ReceiptHandle": handle, "VisibilityTimeout": 60 });
    let answer = ask(&mut client, ALICE, "ChangeMessageVisibility", later).await;
    assert_eq!(answer.status, 200, "{answer:?}");
    let delete = json!({ "QueueUrl": "one", "ReceiptHandle": handle });
    let answer = ask(&mut client, ALICE, "DeleteMessage", delete).await;
    assert_eq!(answer.status, 200, "{answer:?}");
    until_sent(&mut client, letter("one", 60)).await;
    let two = json!({ "QueueUrl": "two" });
    let answer = ask(&mut client, ALICE, "PurgeQueue", two).await;
    assert_eq!(answer.status, 200, "{answer:?}");
    until_sent(&mut client, letter("two", 40)).await;
}
