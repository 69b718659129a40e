//! Tenants and access keys in the metadata, beside those of the configuration.

use hikyaku_cluster::Node;
use hikyaku_gateway::GatewayConfig;
use hikyaku_metadata::{
    AccessKeyState, ChangeAccessKey, CreateAccessKey, CreateTenant, SealingKeys, SetTenantState,
    TenantState,
};
use hikyaku_test_support::wait::until;
use serde_json::json;

use crate::harness::{Client, TestServer};
use crate::signers::{ALICE, BOB, Signer, ask, code, keys_of, sealing};
use crate::tenant_isolation::assert_isolated;
use crate::topics::fixture::tenant;

pub const CAROL: Signer = Signer {
    tenant: "210987654321",
    id: "HIKYCAROL",
    secret: "c2VjcmV0LW9mLWNhcm9sLXNlYWxlZC10aGVyZQ",
    token: None,
};

const DAVE: Signer = Signer {
    tenant: "310987654321",
    id: "HIKYDAVE",
    secret: "c2VjcmV0LW9mLWRhdmUtc2VhbGVkLXRoZXJl",
    token: None,
};

const INVALID: (u16, &str) = (403, "InvalidClientTokenId");

/// A server with these sealing keys.
async fn server(opens: Option<SealingKeys>) -> TestServer {
    let mut access = keys_of(&[ALICE, BOB]);
    if let Some(opens) = opens {
        access = access.with_sealing_keys(opens);
    }
    TestServer::start_guarded(access, GatewayConfig::default()).await
}

pub async fn create(node: &Node, signer: Signer, name: &str) {
    let create = CreateTenant {
        tenant: tenant(signer),
        name: name.to_owned(),
    };
    assert!(!node.create_tenant(create).await.unwrap(), "it is new");
}

/// Creates Carol's access key, sealed with key 1.
async fn give_key(node: &Node) {
    give_key_to(node, CAROL).await;
}

async fn give_key_to(node: &Node, signer: Signer) {
    let create = CreateAccessKey {
        tenant: tenant(signer),
        key: signer.id.to_owned(),
        sealed: sealing(1).seal(tenant(signer), signer.id, signer.secret),
        description: String::new(),
    };
    node.create_access_key(create).await.unwrap();
}

async fn change_key(node: &Node, state: Option<AccessKeyState>) {
    let key = CAROL.id.to_owned();
    let change = ChangeAccessKey { key, state };
    node.change_access_key(change).await.unwrap();
}

async fn set(node: &Node, signer: Signer, state: TenantState) -> TenantState {
    let tenant = tenant(signer);
    let set = SetTenantState { tenant, state };
    node.set_tenant_state(set).await.unwrap()
}

async fn assert_admitted(client: &mut Client, signer: Signer) {
    let answer = ask(client, signer, "ListQueues", json!({})).await;
    assert_eq!(answer.status, 200, "{answer:?}");
}

async fn assert_refused(client: &mut Client, signer: Signer) {
    let answer = ask(client, signer, "ListQueues", json!({})).await;
    assert_eq!(code(&answer), INVALID);
}

#[tokio::test(crate = "seeded")]
async fn a_key_is_accepted_while_it_and_its_tenant_are_active() {
    let server = server(Some(sealing(1))).await;
    let (mut client, node) = (server.client().await, &server.node);
    assert_refused(&mut client, CAROL).await;
    create(node, CAROL, "carol").await;
    give_key(node).await;
    assert_admitted(&mut client, CAROL).await;
    let guesser = Signer {
        secret: ALICE.secret,
        ..CAROL
    };
    let answer = ask(&mut client, guesser, "ListQueues", json!({})).await;
    assert_eq!(code(&answer), (403, "SignatureDoesNotMatch"));

    change_key(node, Some(AccessKeyState::Disabled)).await;
    assert_refused(&mut client, CAROL).await;
    change_key(node, Some(AccessKeyState::Active)).await;
    assert_admitted(&mut client, CAROL).await;
    set(node, CAROL, TenantState::Suspended).await;
    assert_refused(&mut client, CAROL).await;
    set(node, CAROL, TenantState::Active).await;
    assert_admitted(&mut client, CAROL).await;
    change_key(node, None).await;
    assert_refused(&mut client, CAROL).await;
}

#[tokio::test(crate = "seeded")]
async fn suspending_a_tenant_refuses_its_configured_keys_too() {
    let server = server(None).await;
    let (mut client, node) = (server.client().await, &server.node);
    assert_admitted(&mut client, BOB).await;
    create(node, BOB, "bob").await;
    assert_admitted(&mut client, BOB).await;
    set(node, BOB, TenantState::Suspended).await;
    assert_refused(&mut client, BOB).await;
    assert_admitted(&mut client, ALICE).await;
    set(node, BOB, TenantState::Active).await;
    assert_admitted(&mut client, BOB).await;
}

/// Another node may have the sealing key, so SDKs have to retry.
#[tokio::test(crate = "seeded")]
async fn a_secret_that_cannot_be_opened_here_is_a_retryable_error() {
    for opens in [None, Some(sealing(2))] {
        let server = server(opens).await;
        create(&server.node, CAROL, "carol").await;
        give_key(&server.node).await;
        let mut client = server.client().await;
        let answer = ask(&mut client, CAROL, "ListQueues", json!({})).await;
        assert_eq!(code(&answer), (503, "ServiceUnavailable"));
        assert_admitted(&mut client, ALICE).await;
    }
}

/// The owner and the caller may be in the configuration or in the metadata.
#[tokio::test(crate = "seeded")]
async fn tenants_of_the_metadata_are_isolated_as_well() {
    for (owner, asker) in [(ALICE, CAROL), (CAROL, BOB), (CAROL, DAVE)] {
        let server = server(Some(sealing(1))).await;
        for (signer, name) in [(CAROL, "carol"), (DAVE, "dave")] {
            create(&server.node, signer, name).await;
            give_key_to(&server.node, signer).await;
        }
        assert_isolated(&server, owner, asker).await;
    }
}

#[tokio::test(crate = "seeded")]
async fn a_deleted_tenant_has_no_queues() {
    let server = server(Some(sealing(1))).await;
    let (mut client, node) = (server.client().await, &server.node);
    create(node, CAROL, "carol").await;
    give_key(node).await;
    for name in ["one", "two"] {
        let answer = ask(
            &mut client,
            CAROL,
            "CreateQueue",
            json!({ "QueueName": name }),
        )
        .await;
        assert_eq!(answer.status, 200, "{answer:?}");
    }
    let state = set(node, CAROL, TenantState::Deleted).await;
    assert_eq!(state, TenantState::Deleting);
    assert_refused(&mut client, CAROL).await;
    let state = || node.catalogue().tenant(tenant(CAROL)).unwrap().state;
    until("the tenant is deleted", || state() == TenantState::Deleted).await;
    assert_eq!(node.catalogue().queue_count(), 0);
    assert_admitted(&mut client, ALICE).await;
}
