//! The contract of `AssumeRoleWithWebIdentity`, and sessions as principals.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hikyaku_gateway::Access;
use hikyaku_metadata::{
    Change, Conditional, IamRoleKey, IamRoleSettings, IdentityChange, IssuerSettings, KeySource,
    TenantId,
};
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde_json::{Value, json};

use crate::harness::{Answer, Client, Setup, TestServer};
use crate::signers::sealing;
use crate::signers::{ALICE, NOW_S, Signer, act, ask, code, form_request, keys_of, now, send};

const URL: &str = "https://issuer.example";
const ROLE: &str = "arn:aws:iam::000000000000:role/orders";
const SESSION: &str = "arn:aws:sts::000000000000:assumed-role/orders/pod";
const USER_ID: &str = "AROA00000000000000009:pod";

/// The node's time passes, and its date does not.
struct FixedDate(tokio::time::Instant);

impl hikyaku_cluster::Clock for FixedDate {
    fn elapsed(&self) -> std::time::Duration {
        self.0.elapsed()
    }

    fn wall_ms(&self) -> u64 {
        NOW_S * 1000
    }
}

fn key(seed: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap()
}

/// A token whose header and claims are the same object.
fn token(seed: u8, changes: Value) -> String {
    let mut members = json!({
        "alg": "EdDSA", "kid": seed.to_string(),
        "iss": URL, "sub": "shop:<orders>", "aud": "hikyaku", "exp": NOW_S + 1,
    });
    for (name, value) in changes.as_object().unwrap() {
        members[name] = value.clone();
    }
    let signed = format!("{0}.{0}", URL_SAFE_NO_PAD.encode(members.to_string()));
    format!(
        "{signed}.{}",
        URL_SAFE_NO_PAD.encode(key(seed).sign(signed.as_bytes()))
    )
}

fn form(token: &str) -> String {
    format!(
        "Action=AssumeRoleWithWebIdentity&RoleArn={ROLE}&RoleSessionName=pod&WebIdentityToken={token}"
    )
}

fn element<'a>(response: &'a Answer, name: &str) -> &'a str {
    let (_, rest) = response
        .body
        .split_once(&format!("<{name}>"))
        .unwrap_or_default();
    rest.split('<').next().unwrap()
}

/// The credentials in the response to an exchange.
fn signer_of(response: &Answer) -> Signer {
    let text = |name| &*element(response, name).to_owned().leak();
    Signer {
        id: text("AccessKeyId"),
        secret: text("SecretAccessKey"),
        token: Some(text("SessionToken")),
        ..ALICE
    }
}

async fn change(server: &TestServer, change: IdentityChange) {
    let command = Conditional {
        resource: None,
        preconditions: Vec::new(),
        idempotency_key: None,
        changes: vec![Change::Identity(change)],
    };
    server.node.change(command).await.unwrap();
}

fn role_that_may(action: &str) -> IdentityChange {
    let policy = json!({ "Statement": { "Effect": "Allow", "Action": action, "Resource": "*" } });
    IdentityChange::PutRole {
        key: IamRoleKey::new(TenantId::DEFAULT, "orders"),
        id: 9,
        settings: IamRoleSettings {
            issuer: "issuer1".to_owned(),
            subjects: ["shop:<orders>".to_owned()].into(),
            max_session_seconds: 7200,
            policy: policy.to_string().into(),
            managed_by: String::new(),
        },
    }
}

/// Two issuers share a URL, and the role trusts the first.
async fn server(configure: fn(Access) -> Access) -> (TestServer, Client) {
    let access = keys_of(&[ALICE]);
    let setup = Setup {
        access: configure(access.with_sealing_keys(sealing(1))),
        clock: Arc::new(FixedDate(tokio::time::Instant::now())),
        ..Setup::default()
    };
    let server = TestServer::start_as(setup).await;
    for seed in [1, 2] {
        let x = URL_SAFE_NO_PAD.encode(key(seed).public_key());
        let keys = json!({ "keys": [{ "kty": "OKP", "crv": "Ed25519", "kid": seed.to_string(), "x": x }] });
        let settings = IssuerSettings {
            url: URL.to_owned(),
            audiences: ["hikyaku".to_owned()].into(),
            tenant: None,
            source: KeySource::Static {
                keys: keys.to_string().into(),
            },
            managed_by: String::new(),
        };
        let (name, id) = (format!("issuer{seed}"), seed.into());
        change(&server, IdentityChange::PutIssuer { name, id, settings }).await;
    }
    change(&server, role_that_may("sqs:SendMessage")).await;
    let client = server.client().await;
    (server, client)
}

#[tokio::test(crate = "seeded")]
async fn an_error_follows_from_the_token_whether_or_not_the_role_exists() {
    const INVALID: (u16, &str) = (400, "InvalidIdentityToken");
    const DENIED: (u16, &str) = (403, "AccessDenied");
    let (_server, mut client) = server(|access| access).await;
    for (seed, changes, expected) in [
        (
            1,
            json!({ "aud": ["other", "hikyaku"], "exp": 4e9 }),
            (200, ""),
        ),
        (1, json!({ "kid": null, "nbf": NOW_S + 60 }), (200, "")),
        (1, json!({ "nbf": NOW_S + 61 }), INVALID),
        (1, json!({ "iat": NOW_S + 61 }), INVALID),
        (1, json!({ "exp": NOW_S }), (400, "ExpiredTokenException")),
        (1, json!({ "exp": null }), INVALID),
        (1, json!({ "aud": [] }), INVALID),
        (1, json!({ "iss": format!("{URL}/") }), INVALID),
        (1, json!({ "alg": "ES256" }), INVALID),
        (1, json!({ "crit": ["b64"] }), INVALID),
        (1, json!({ "sub": "a\nb" }), INVALID),
        (1, json!({ "sub": "shop:<orders>2" }), DENIED),
        (2, json!({}), DENIED),
        (3, json!({}), INVALID),
        (3, json!({ "kid": "1", "exp": 0 }), INVALID),
    ] {
        let form = form(&token(seed, changes.clone()));
        let response = send(&mut client, form_request(&form)).await;
        assert_eq!(
            (response.status, element(&response, "Code")),
            expected,
            "{changes}"
        );
        if response.status != 200 {
            let absent = form.replace(ROLE, "arn:aws:iam::111111111111:role/absent");
            let absent = send(&mut client, form_request(&absent)).await;
            assert_eq!(element(&absent, "Message"), element(&response, "Message"));
        }
    }
    let metrics = client.get("/metrics").await.body;
    assert!(metrics.contains("hikyaku_web_identity_rejections_total{reason=\"subject\"} 1\n"));
}

#[tokio::test(crate = "seeded")]
async fn parameters_are_validated_and_nothing_else_is_served_unsigned() {
    const UNSIGNED: &str = "MissingAuthenticationToken";
    const INVALID: &str = "ValidationError";
    let (_server, mut client) = server(|access| access).await;
    let valid = form(&token(1, json!({})));
    for (form, expected) in [
        (
            format!("{valid}%0D%0A&DurationSeconds=7200&PolicyArns="),
            "",
        ),
        (format!("{valid}&DurationSeconds=7201"), INVALID),
        (format!("{valid}&DurationSeconds=899"), INVALID),
        (format!("{valid}&DurationSeconds=1h"), INVALID),
        (format!("{valid}&Policy=x"), INVALID),
        (format!("{valid}&PolicyArns.member.1.arn=x"), INVALID),
        (format!("{valid}&Action=ListQueues"), INVALID),
        (format!("{valid}{}", "A".repeat(20_000)), INVALID),
        (valid.replace("=pod", "=p%0Ad"), INVALID),
        (valid.replace("RoleSessionName", "Other"), INVALID),
        (valid.replace("000000000000", "acme"), INVALID),
        ("Action=ListQueues".to_owned(), UNSIGNED),
        (format!("{valid}&x={}", "A".repeat(32 << 10)), UNSIGNED),
    ] {
        let response = send(&mut client, form_request(&form)).await;
        assert_eq!(element(&response, "Code"), expected, "{form:.600}");
        assert!(!element(&response, "Message").contains("eyJ"));
    }
}

#[tokio::test(crate = "seeded")]
async fn an_exchange_may_be_signed_or_in_the_url_in_every_mode() {
    let modes: [fn(Access) -> Access; 3] = [
        |access| access,
        Access::with_anonymous,
        |_| Access::anyone(),
    ];
    for mode in modes {
        let (_server, mut client) = server(mode).await;
        let form = form(&token(1, json!({})));
        let mut responses = vec![client.get(&format!("/?{form}")).await];
        for id in [ALICE.id, "ASIAEXPIRED"] {
            let mut request = form_request(&form);
            Signer { id, ..ALICE }.sign("sts", now(), &mut request);
            responses.push(send(&mut client, request).await);
        }
        for response in responses {
            assert_eq!(element(&response, "Arn"), SESSION, "{response:?}");
            assert_eq!(element(&response, "Expiration"), "2026-11-30T21:00:00Z");
        }
    }
}

#[tokio::test(crate = "seeded")]
async fn policies_apply_to_a_session_and_its_role() {
    let (server, mut client) = server(|access| access).await;
    let response = send(&mut client, form_request(&form(&token(1, json!({}))))).await;
    assert_eq!(
        element(&response, "SubjectFromWebIdentityToken"),
        "shop:&lt;orders&gt;"
    );
    let pod = signer_of(&response);
    ask(
        &mut client,
        ALICE,
        "CreateQueue",
        json!({ "QueueName": "orders" }),
    )
    .await;
    let members = json!({ "QueueUrl": "orders", "MessageBody": "m", "AttributeNames": ["All"] });
    let conditions = json!({
        "StringEquals": { "aws:PrincipalArn": ROLE, "aws:userid": USER_ID, "aws:PrincipalType": "AssumedRole" },
        "Null": { "aws:username": "true" },
    });
    for (effect, principal, action, is_allowed) in [
        ("Allow", ROLE, "ListQueueTags", true),
        ("Allow", SESSION, "ListQueueTags", true),
        ("Allow", ALICE.tenant, "ListQueueTags", false),
        ("Deny", ROLE, "SendMessage", false),
        ("Deny", SESSION, "SendMessage", false),
        ("Deny", ALICE.tenant, "SendMessage", false),
        ("Deny", ROLE.trim_end_matches('s'), "SendMessage", true),
    ] {
        let policy = json!({ "Statement": [{
            "Effect": effect, "Principal": { "AWS": principal }, "Action": "sqs:*", "Condition": conditions,
        }] });
        let set = json!({ "QueueUrl": "orders", "Attributes": { "Policy": policy.to_string() } });
        let response = ask(&mut client, ALICE, "SetQueueAttributes", set).await;
        assert_eq!(response.status, 200, "{response:?}");
        let response = ask(&mut client, pod, action, members.clone()).await;
        assert_eq!(response.status == 200, is_allowed, "{policy} {response:?}");
    }

    // The session is cached by now.
    change(&server, role_that_may("sqs:ReceiveMessage")).await;
    let received = ask(&mut client, pod, "ReceiveMessage", members.clone()).await;
    assert!(received.body.contains(USER_ID), "{received:?}");
    for token in [None, Some("other")] {
        let response = ask(
            &mut client,
            Signer { token, ..pod },
            "ReceiveMessage",
            members.clone(),
        )
        .await;
        assert_eq!(code(&response), (403, "InvalidClientTokenId"));
    }
}

#[tokio::test(crate = "seeded")]
async fn a_recreated_role_has_no_grant_until_the_policy_is_set_again() {
    let (server, mut client) = server(|access| access).await;
    let policy = json!({ "Statement": { "Effect": "Allow", "Principal": { "AWS": ROLE }, "Action": "sqs:ListQueueTags" } });
    let members = json!({ "QueueName": "orders", "QueueUrl": "orders", "Attributes": { "Policy": policy.to_string() } });
    act(&mut client, ALICE, "CreateQueue", members.clone()).await;

    let key = IamRoleKey::new(TenantId::DEFAULT, "orders");
    change(&server, IdentityChange::DeleteRole { key }).await;
    change(&server, role_that_may("sqs:SendMessage")).await;
    let response = send(&mut client, form_request(&form(&token(1, json!({}))))).await;
    let pod = signer_of(&response);
    let denied = ask(&mut client, pod, "ListQueueTags", members.clone()).await;
    assert_eq!(denied.status, 403, "{denied:?}");

    // The changed policy is valid, so a client can write it back.
    let read = json!({ "QueueUrl": "orders", "AttributeNames": ["Policy"] });
    let mut stored = act(&mut client, ALICE, "GetQueueAttributes", read).await;
    assert!(
        stored.to_string().contains("role/orders (deleted)"),
        "{stored}"
    );
    stored["QueueUrl"] = json!("orders");
    act(&mut client, ALICE, "SetQueueAttributes", stored).await;

    act(&mut client, ALICE, "SetQueueAttributes", members.clone()).await;
    act(&mut client, pod, "ListQueueTags", members).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_leader_pauses_while_it_removes_a_deleted_role_from_many_policies() {
    let (server, mut client) = server(|access| access).await;
    let statement = json!({
        "Sid": "x".repeat(7_900), "Effect": "Allow", "Principal": { "AWS": ROLE }, "Action": "sqs:SendMessage",
    });
    let policy = json!({ "Statement": statement }).to_string();
    // One entry changes 17 of these policies.
    for number in 0..40 {
        let queue =
            json!({ "QueueName": format!("q{number}"), "Attributes": { "Policy": policy } });
        act(&mut client, ALICE, "CreateQueue", queue).await;
    }
    let has_finished = || {
        let last = server.node.catalogue().find(TenantId::DEFAULT, "q0");
        last.unwrap().settings.policy.contains("(deleted)")
    };

    let key = IamRoleKey::new(TenantId::DEFAULT, "orders");
    change(&server, IdentityChange::DeleteRole { key }).await;
    // On the paused clock, the two remaining entries take at most 2 ms each.
    tokio::time::sleep(std::time::Duration::from_millis(5)).await;

    assert!(!has_finished());
    hikyaku_test_support::wait::until("the last policy is changed", has_finished).await;
}
