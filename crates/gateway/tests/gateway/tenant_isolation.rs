//! Tenants cannot find out what another one has: a request that names something of another account gets the same answer as
//! one for something that does not exist. What a policy allows another account can be used.

use hikyaku_aws::policy::IdentityPolicy;
use hikyaku_gateway::GatewayConfig;
use hikyaku_sqs::action::Action;
use hikyaku_sqs::arn::QueueArn;
use hikyaku_sqs::move_task::TaskHandle;
use serde_json::{Value, json};

use crate::contract::query;
use crate::harness::{Answer, Client, TestServer};
use crate::signers::{
    ALICE, BOB, HOST, Signer, act, ask, code, form_request, keys_of, send_signed, server_with_keys,
};

const MISSING: (u16, &str) = (400, "AWS.SimpleQueueService.NonExistentQueue");
const DENIED: (u16, &str) = (403, "AccessDenied");

pub fn url_of(owner: Signer, name: &str) -> String {
    format!("http://{HOST}/{}/{name}", owner.tenant)
}

pub fn arn_of(owner: Signer, name: &str) -> String {
    format!("arn:aws:sqs:us-east-1:{}:{name}", owner.tenant)
}

pub async fn create(client: &mut Client, owner: Signer, name: &str) -> String {
    let output = act(client, owner, "CreateQueue", json!({ "QueueName": name })).await;
    output["QueueUrl"].as_str().unwrap().to_owned()
}

/// Requests for an action that name a queue of the owner (`name`), or a receipt handle of it, in every possible way, and are
/// valid otherwise.
fn about(action: Action, (owner, asker): (Signer, Signer), name: &str, handle: &str) -> Vec<Value> {
    let url = url_of(owner, name);
    let arn = arn_of(owner, name);
    let own = url_of(asker, "own");
    let redrive = json!({ "deadLetterTargetArn": arn, "maxReceiveCount": 3 }).to_string();
    let with = |mut members: Value| {
        members["QueueUrl"] = json!(url);
        vec![members]
    };
    let with_handle = |members: Value| {
        let mut in_own = members.clone();
        in_own["QueueUrl"] = json!(own);
        let mut of_theirs = members;
        of_theirs["QueueUrl"] = json!(url);
        vec![in_own, of_theirs]
    };
    match action {
        Action::AddPermission => with(json!({
            "Label": "l", "AWSAccountIds": [asker.tenant], "Actions": ["SendMessage"],
        })),
        Action::CancelMessageMoveTask => {
            let source = QueueArn::try_parse(&arn).unwrap();
            let task = TaskHandle {
                task: [7; 16],
                source,
            };
            vec![
                json!({ "TaskHandle": handle }),
                json!({ "TaskHandle": task.to_text() }),
            ]
        }
        Action::ChangeMessageVisibility => {
            with_handle(json!({ "ReceiptHandle": handle, "VisibilityTimeout": 0 }))
        }
        Action::ChangeMessageVisibilityBatch => with_handle(json!({
            "Entries": [{ "Id": "a", "ReceiptHandle": handle, "VisibilityTimeout": 0 }],
        })),
        Action::CreateQueue => vec![json!({
            "QueueName": "another", "Attributes": { "RedrivePolicy": redrive },
        })],
        Action::DeleteMessage => with_handle(json!({ "ReceiptHandle": handle })),
        Action::DeleteMessageBatch => {
            with_handle(json!({ "Entries": [{ "Id": "a", "ReceiptHandle": handle }] }))
        }
        Action::DeleteQueue
        | Action::ListDeadLetterSourceQueues
        | Action::ListQueueTags
        | Action::PurgeQueue
        | Action::ReceiveMessage => with(json!({})),
        Action::GetQueueAttributes => with(json!({ "AttributeNames": ["All"] })),
        Action::GetQueueUrl => vec![
            json!({ "QueueName": name }),
            json!({ "QueueName": name, "QueueOwnerAWSAccountId": owner.tenant }),
        ],
        Action::ListMessageMoveTasks => vec![json!({ "SourceArn": arn })],
        Action::ListQueues => vec![json!({ "QueueNamePrefix": name })],
        Action::RemovePermission => with(json!({ "Label": "l" })),
        Action::SendMessage => with(json!({ "MessageBody": "m" })),
        Action::SendMessageBatch => with(json!({ "Entries": [{ "Id": "a", "MessageBody": "m" }] })),
        Action::SetQueueAttributes => {
            let mut asked = with(json!({ "Attributes": { "DelaySeconds": "1" } }));
            asked.push(json!({ "QueueUrl": own, "Attributes": { "RedrivePolicy": redrive } }));
            asked
        }
        Action::StartMessageMoveTask => vec![
            json!({ "SourceArn": arn }),
            json!({ "SourceArn": arn_of(asker, "own"), "DestinationArn": arn }),
        ],
        Action::TagQueue => with(json!({ "Tags": { "k": "v" } })),
        Action::UntagQueue => with(json!({ "TagKeys": ["k"] })),
    }
}

/// Sends a request in the Query dialect.
async fn ask_form(client: &mut Client, signer: Signer, action: &str, members: &Value) -> Answer {
    let request = form_request(&query::form(action, members));
    send_signed(client, signer, "sqs", request).await
}

/// An answer without the parts that differ between requests: names that it repeats, and the request id.
fn outcome(answer: &Answer, name: &str, handle: &str) -> (u16, Option<String>, String) {
    let header = answer.headers.get("x-amzn-query-error");
    let code = header.map(|code| code.to_str().unwrap().to_owned());
    let id = answer.headers["x-amzn-requestid"].to_str().unwrap();
    let body = answer.body.replace(id, "ID");
    let body = body.replace(handle, "HANDLE").replace(name, "NAME");
    (answer.status, code, body)
}

#[tokio::test(crate = "seeded")]
async fn a_queue_of_another_tenant_is_answered_like_one_that_does_not_exist() {
    let server = server_with_keys().await;
    assert_isolated(&server, ALICE, BOB).await;
}

/// Compares, for all actions, the answers for a queue of the owner with those for one that does not exist.
pub async fn assert_isolated(server: &TestServer, owner: Signer, asker: Signer) {
    let mut client = server.client().await;
    let url = create(&mut client, owner, "secrets").await;
    create(&mut client, asker, "own").await;
    let body = json!({ "QueueUrl": url, "MessageBody": "hers" });
    act(&mut client, owner, "SendMessage", body).await;
    let received = act(
        &mut client,
        owner,
        "ReceiveMessage",
        json!({ "QueueUrl": url }),
    )
    .await;
    let handle = received["Messages"][0]["ReceiptHandle"].as_str().unwrap();

    let absent = ("nothing", "bm90aGluZw==");
    for action in Action::ALL {
        let theirs = about(action, (owner, asker), "secrets", handle);
        let nothings = about(action, (owner, asker), absent.0, absent.1);
        for (theirs, nothings) in theirs.into_iter().zip(nothings) {
            let (told, name) = (theirs.to_string(), action.name());
            let in_forms = (
                ask_form(&mut client, asker, name, &theirs).await,
                ask_form(&mut client, asker, name, &nothings).await,
            );
            let in_json = (
                ask(&mut client, asker, name, theirs).await,
                ask(&mut client, asker, name, nothings).await,
            );
            for (theirs, nothings) in [in_forms, in_json] {
                assert_eq!(
                    outcome(&theirs, "secrets", handle),
                    outcome(&nothings, absent.0, absent.1),
                    "{action:?} {told}"
                );
                let tells = theirs.body.contains("hers");
                assert!(!tells, "{action:?} {told}: {theirs:?}");
            }
        }
    }
    // The queue did not change.
    let all = json!({ "QueueUrl": url, "AttributeNames": ["All"] });
    let output = act(&mut client, owner, "GetQueueAttributes", all).await;
    let attributes = &output["Attributes"];
    assert_eq!(attributes["ApproximateNumberOfMessagesNotVisible"], "1");
    assert_eq!(attributes["DelaySeconds"], "0");
    assert_eq!(attributes["Policy"], Value::Null);
}

#[tokio::test(crate = "seeded")]
async fn another_account_can_use_what_the_policy_allows_and_no_more() {
    let server = server_with_keys().await;
    let mut client = server.client().await;
    let url = create(&mut client, ALICE, "letters").await;
    let give = json!({
        "QueueUrl": url, "Label": "bob", "AWSAccountIds": [BOB.tenant],
        "Actions": ["SendMessage", "GetQueueUrl", "GetQueueAttributes"],
    });
    act(&mut client, ALICE, "AddPermission", give).await;

    let find = json!({ "QueueName": "letters", "QueueOwnerAWSAccountId": ALICE.tenant });
    let found = act(&mut client, BOB, "GetQueueUrl", find).await;
    assert_eq!(found["QueueUrl"], url.as_str());
    act(
        &mut client,
        BOB,
        "SendMessage",
        json!({ "QueueUrl": url, "MessageBody": "one" }),
    )
    .await;
    let batch = json!({ "QueueUrl": url, "Entries": [{ "Id": "a", "MessageBody": "two" }] });
    act(&mut client, BOB, "SendMessageBatch", batch).await;
    let arn = json!({ "QueueUrl": url, "AttributeNames": ["QueueArn"] });
    let output = act(&mut client, BOB, "GetQueueAttributes", arn).await;
    assert_eq!(output["Attributes"]["QueueArn"], arn_of(ALICE, "letters"));
    let answer = ask(
        &mut client,
        BOB,
        "ReceiveMessage",
        json!({ "QueueUrl": url }),
    )
    .await;
    assert_eq!(code(&answer), MISSING);

    let mut senders = Vec::new();
    while senders.len() < 2 {
        let members = json!({
            "QueueUrl": url, "MaxNumberOfMessages": 10, "WaitTimeSeconds": 20,
            "MessageSystemAttributeNames": ["SenderId"],
        });
        let output = act(&mut client, ALICE, "ReceiveMessage", members).await;
        let messages = output["Messages"].as_array().unwrap();
        assert!(!messages.is_empty(), "only {senders:?} arrived");
        senders.extend(
            messages
                .iter()
                .map(|it| it["Attributes"]["SenderId"].clone()),
        );
    }
    assert_eq!(senders, [BOB.tenant, BOB.tenant]);

    let take = json!({ "QueueUrl": url, "Label": "bob" });
    act(&mut client, ALICE, "RemovePermission", take).await;
    let body = json!({ "QueueUrl": url, "MessageBody": "three" });
    let answer = ask(&mut client, BOB, "SendMessage", body).await;
    assert_eq!(code(&answer), MISSING);
}

/// Not even by a policy that allows everyone everything.
#[tokio::test(crate = "seeded")]
async fn some_actions_cannot_be_allowed_to_other_accounts() {
    let server = server_with_keys().await;
    let mut client = server.client().await;
    let url = create(&mut client, ALICE, "open").await;
    let open =
        r#"{"Statement":{"Effect":"Allow","Principal":"*","Action":"sqs:*","Resource":"*"}}"#;
    let set = json!({ "QueueUrl": url, "Attributes": { "Policy": open } });
    act(&mut client, ALICE, "SetQueueAttributes", set).await;
    act(
        &mut client,
        BOB,
        "ReceiveMessage",
        json!({ "QueueUrl": url }),
    )
    .await;
    for action in Action::ALL.into_iter().filter(|it| !it.is_grantable()) {
        for members in about(action, (ALICE, BOB), "open", "bm90aGluZw==") {
            let names_queue = members["QueueUrl"] == url.as_str();
            let answer = ask(&mut client, BOB, action.name(), members).await;
            assert!(
                !names_queue || code(&answer) == MISSING,
                "{action:?} {answer:?}"
            );
        }
    }
}

#[tokio::test(crate = "seeded")]
async fn a_deny_applies_to_the_owner_who_can_still_remove_it() {
    let server = server_with_keys().await;
    let mut client = server.client().await;
    let url = create(&mut client, ALICE, "closed").await;
    let closed =
        r#"{"Statement":{"Effect":"Deny","Principal":"*","Action":"sqs:*","Resource":"*"}}"#;
    let set = |policy: &str| json!({ "QueueUrl": url, "Attributes": { "Policy": policy } });
    act(&mut client, ALICE, "SetQueueAttributes", set(closed)).await;

    let body = json!({ "QueueUrl": url, "MessageBody": "m" });
    let answer = ask(&mut client, ALICE, "SendMessage", body.clone()).await;
    assert_eq!(code(&answer), DENIED);
    let text = format!(
        "User: arn:aws:iam::{}:root is not authorized to perform: sqs:sendmessage on resource: {} \
         with an explicit deny in a resource-based policy",
        ALICE.tenant,
        arn_of(ALICE, "closed")
    );
    assert!(answer.body.contains(&text), "{answer:?}");

    act(&mut client, ALICE, "SetQueueAttributes", set("")).await;
    act(&mut client, ALICE, "SendMessage", body).await;
}

#[tokio::test(crate = "seeded")]
async fn conditions_can_depend_on_the_connection() {
    let server = server_with_keys().await;
    let mut client = Client::over(server.connect_from([10, 1, 2, 3])).await;
    let mut elsewhere = Client::over(server.connect_from([192, 0, 2, 1])).await;
    let url = create(&mut client, ALICE, "near").await;
    let near = json!({ "Statement": {
        "Effect": "Allow", "Principal": { "AWS": BOB.tenant }, "Action": "sqs:SendMessage",
        "Resource": arn_of(ALICE, "near"),
        "Condition": {
            "IpAddress": { "aws:SourceIp": "10.0.0.0/8" },
            "Bool": { "aws:SecureTransport": "false" },
            "DateGreaterThan": { "aws:CurrentTime": "2020-01-01" },
        },
    } });
    let set = json!({ "QueueUrl": url, "Attributes": { "Policy": near.to_string() } });
    act(&mut client, ALICE, "SetQueueAttributes", set).await;
    let body = json!({ "QueueUrl": url, "MessageBody": "m" });
    act(&mut client, BOB, "SendMessage", body.clone()).await;
    let answer = ask(&mut elsewhere, BOB, "SendMessage", body).await;
    assert_eq!(code(&answer), MISSING);
}

/// A server where Bob's key is that of a user with this policy.
pub async fn server_with_user(policy: &Value) -> TestServer {
    let policy = IdentityPolicy::parse(&policy.to_string()).unwrap();
    let access = keys_of(&[ALICE, BOB]);
    let access = access.with_user(BOB.id, "bob", policy).unwrap();
    TestServer::start_guarded(access, GatewayConfig::default()).await
}

#[tokio::test(crate = "seeded")]
async fn a_user_does_what_its_policy_allows() {
    let policy = json!({ "Statement": [
        {
            "Effect": "Allow", "Action": ["sqs:CreateQueue", "sqs:SendMessage"],
            "Resource": "arn:aws:sqs:*:*:b-*",
        },
        { "Effect": "Deny", "Action": "sqs:*", "Resource": "arn:aws:sqs:*:*:b-closed" },
    ] });
    let server = server_with_user(&policy).await;
    let mut client = server.client().await;
    let url = create(&mut client, BOB, "b-1").await;
    let body = json!({ "QueueUrl": url, "MessageBody": "m" });
    act(&mut client, BOB, "SendMessage", body).await;

    let user = format!(
        "User: arn:aws:iam::{}:user/bob is not authorized",
        BOB.tenant
    );
    for (action, members, reason) in [
        (
            "ReceiveMessage",
            json!({ "QueueUrl": url }),
            "no identity-based policy allows",
        ),
        (
            "ListQueues",
            json!({}),
            "no identity-based policy allows the sqs:listqueues action",
        ),
        (
            "CreateQueue",
            json!({ "QueueName": "c" }),
            "no identity-based policy allows",
        ),
        (
            "CreateQueue",
            json!({ "QueueName": "b-closed" }),
            "explicit deny in an identity-based",
        ),
    ] {
        let answer = ask(&mut client, BOB, action, members).await;
        assert_eq!(code(&answer), DENIED, "{action}");
        let told = answer.body.contains(&user) && answer.body.contains(reason);
        assert!(told, "{action}: {answer:?}");
    }
    // All users of the account learn that a queue does not exist.
    let none = json!({ "QueueUrl": "none", "MessageBody": "m" });
    let answer = ask(&mut client, BOB, "SendMessage", none).await;
    assert_eq!(code(&answer), MISSING);
    // A queue of another account has to be allowed by both accounts.
    for name in ["b-hers", "hers"] {
        let url = create(&mut client, ALICE, name).await;
        let give = json!({
            "QueueUrl": url, "Label": "bob", "AWSAccountIds": [BOB.tenant],
            "Actions": ["SendMessage", "ReceiveMessage"],
        });
        act(&mut client, ALICE, "AddPermission", give).await;
        let body = json!({ "QueueUrl": url, "MessageBody": "m" });
        let sent = ask(&mut client, BOB, "SendMessage", body).await;
        assert_eq!(sent.status == 200, name == "b-hers", "{sent:?}");
        let answer = ask(
            &mut client,
            BOB,
            "ReceiveMessage",
            json!({ "QueueUrl": url }),
        )
        .await;
        assert_eq!(code(&answer), MISSING);
    }
}

#[tokio::test(crate = "seeded")]
async fn a_user_can_get_its_identity() {
    let server = server_with_user(&json!({ "Statement": [] })).await;
    let mut client = server.client().await;
    let request = form_request("Action=GetCallerIdentity&Version=2011-06-15");
    let answer = send_signed(&mut client, BOB, "sts", request).await;
    let arn = format!("<Arn>arn:aws:iam::{}:user/bob</Arn>", BOB.tenant);
    assert!(answer.body.contains(&arn), "{answer:?}");
}
