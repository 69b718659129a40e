//! Sessions outlast key rotation, an outage of their issuer and a failover, but not their revocation or expiry.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_cluster::ConditionKind;
use hikyaku_cluster_tests::web_identity::{
    Credentials, OK, Response, SUBJECT, SigningKey, assume_role, claims,
};
use hikyaku_metadata::GroupKey;
use hikyaku_proto::admin::CallRequest;
use rand::RngExt;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::driver::{Driver, EVENTUALLY};
use crate::admin_port;
use crate::issuer::ISSUER_URL;
use crate::options::client::Client;
use crate::retry::retry;
use crate::runner::Outcome;
use crate::site::{Topology, host};
use crate::tenants::Load;

const ROLE: &str = "arn:aws:iam::000000000000:role/orders";

/// The issuer's keys, in the order of their publication.
const KEYS: [SigningKey; 3] = [SigningKey(1), SigningKey(2), SigningKey(3)];

const UNKNOWN_KEY: &str = "400 IDPCommunicationError";
const REJECTED: &str = "403 InvalidClientTokenId";
const UNAVAILABLE: &str = "503 ServiceUnavailable";

const SECOND: Duration = Duration::from_secs(1);
const SESSION_DURATION: Duration = Duration::from_hours(1);

/// How long an isolated process may accept a revoked session.
const REVOCATION_LIMIT: Duration = Duration::from_secs(15);

/// The least time between two fetches for unknown key ids.
const REFRESH_INTERVAL: Duration = Duration::from_secs(30);

/// Between two requests to one process.
const PAUSE: Duration = Duration::from_millis(350);

#[derive(Clone)]
enum Request {
    Exchange(SigningKey),
    /// Each names another key id.
    ExchangeWithUnknownKey,
    Signed(Credentials),
}

pub fn run(seed: u64) -> Outcome {
    let topology = Topology {
        requires_signatures: true,
        encrypts: true,
        ..Topology::THREE_REPLICAS
    };
    let mut cluster = Driver::new(seed, topology);
    cluster.site.tenants.set_load(Load::Idle);
    cluster.site.issuer.publish(&KEYS[..1]);
    operate(
        &mut cluster,
        1,
        "PutIssuer",
        json!({ "name": "k8s", "issuer": { "url": ISSUER_URL } }),
    );
    create_role(&mut cluster);
    let session = start_session(&mut cluster, KEYS[0]);
    rotate_keys_under_a_flood(&mut cluster);
    fail_over_during_an_outage(&mut cluster, &session);
    recreate_the_role(&mut cluster, &session);
    revoke_during_a_partition(&mut cluster);
    expire(&mut cluster);
    cluster.finish()
}

fn rotate_keys_under_a_flood(cluster: &mut Driver) {
    cluster.site.issuer.publish(&KEYS[..2]);
    expect(cluster, &Request::Exchange(KEYS[1]), OK);
    expect(cluster, &Request::Exchange(KEYS[0]), OK);

    cluster.site.issuer.publish(&KEYS[1..2]);
    cluster.site.issuer.take_fetches();
    let (all, flood) = (cluster.running(), Request::ExchangeWithUnknownKey);
    assert_eq!(
        outcomes(cluster, &all, &flood, REFRESH_INTERVAL + SECOND),
        [UNKNOWN_KEY]
    );
    assert_eq!(cluster.site.issuer.take_fetches(), 1);
    expect(cluster, &Request::Exchange(KEYS[0]), UNKNOWN_KEY);
}

fn fail_over_during_an_outage(cluster: &mut Driver, session: &Request) {
    cluster.site.issuer.stop();
    let (leader, _) = cluster.roles(GroupKey::Metadata);
    cluster.kill(leader);
    // Neither needs a leader, so the seed decides which of them meets the election.
    let mut requests = [session.clone(), Request::Exchange(KEYS[1])];
    requests.rotate_left(cluster.rng.random_range(0..2));
    let survivors = cluster.running();
    for request in &requests {
        assert_eq!(outcomes(cluster, &survivors, request, 2 * SECOND), [OK]);
    }
    await_outage_condition(cluster, true);

    // A router starts without a catalogue.
    let router = cluster.router();
    cluster.kill(router);
    cluster.start(router);
    cluster.start(leader);
    await_catalogues(cluster);
    for request in &requests {
        expect(cluster, request, OK);
    }
    for key in [KEYS[0], KEYS[2]] {
        expect(cluster, &Request::Exchange(key), UNKNOWN_KEY);
    }
    cluster.site.issuer.publish(&KEYS[1..]);
    await_outage_condition(cluster, false);
    cluster.run_for(SECOND);
    expect(cluster, &Request::Exchange(KEYS[2]), OK);
}

fn recreate_the_role(cluster: &mut Driver, session: &Request) {
    expect(cluster, session, OK);
    operate(cluster, 1, "DeleteIamRole", role());
    cluster.run_for(SECOND);
    expect(cluster, session, REJECTED);
    create_role(cluster);
    start_session(cluster, KEYS[2]);
    expect(cluster, session, REJECTED);
}

/// Isolates the metadata leader, a follower or the router from its peers, but not from clients.
fn revoke_during_a_partition(cluster: &mut Driver) {
    let session = start_session(cluster, KEYS[2]);
    let mut others = cluster.running();
    let isolated = others.remove(cluster.rng.random_range(0..others.len()));
    let links = cluster.site.links.clone();
    let set_isolated = |is_isolated| {
        for other in &others {
            links.set_blocked(isolated, *other, is_isolated);
            links.set_blocked(*other, isolated, is_isolated);
        }
    };
    set_isolated(true);
    assert_eq!(outcomes(cluster, &[isolated], &session, PAUSE), [OK]);
    operate(cluster, others[0], "RevokeIamRole", role());
    cluster.run_for(REVOCATION_LIMIT);
    for request in [&session, &Request::Exchange(KEYS[2])] {
        assert_eq!(
            outcomes(cluster, &[isolated], request, PAUSE),
            [UNAVAILABLE]
        );
    }
    assert_eq!(outcomes(cluster, &others, &session, PAUSE), [REJECTED]);

    set_isolated(false);
    let reconnecting = outcomes(cluster, &[isolated], &session, 3 * SECOND);
    assert!(reconnecting.iter().all(|outcome| outcome != OK));
    await_catalogues(cluster);
    expect(cluster, &session, REJECTED);
}

fn expire(cluster: &mut Driver) {
    let (session, margin) = (start_session(cluster, KEYS[2]), 8 * SECOND);
    cluster.sleep(SESSION_DURATION - margin);
    await_catalogues(cluster);
    expect(cluster, &session, OK);
    cluster.sleep(margin);
    expect(cluster, &session, "403 ExpiredToken");
    start_session(cluster, KEYS[2]);
}

impl Request {
    async fn send(&self, client: &mut Client) -> Response {
        let connection = client.connect().await.expect("the process listens");
        let now = client.now();
        let claims = claims(ISSUER_URL, now.as_secs());
        let response = match self {
            Self::Exchange(key) => assume_role(connection, ROLE, &key.sign(&claims)).await,
            Self::ExchangeWithUnknownKey => {
                assume_role(
                    connection,
                    ROLE,
                    &KEYS[1].sign_as(&format!("{now:?}"), &claims),
                )
                .await
            }
            Self::Signed(session) => {
                session
                    .call(connection, "sts:GetCallerIdentity", &[], now.as_secs())
                    .await
            }
        };
        response.expect("the process responds")
    }
}

/// Returns a request of a new session, which every process has accepted.
#[track_caller]
fn start_session(cluster: &mut Driver, key: SigningKey) -> Request {
    let exchange = Request::Exchange(key);
    let response = cluster.through_router(async move |mut client| exchange.send(&mut client).await);
    let request = Request::Signed(response.credentials().expect("the token is valid"));
    expect(cluster, &request, OK);
    request
}

/// Sends a request to every process.
#[track_caller]
fn expect(cluster: &mut Driver, request: &Request, outcome: &str) {
    let all = cluster.running();
    assert_eq!(outcomes(cluster, &all, request, PAUSE), [outcome]);
}

/// Repeats a request on these machines at once, and returns the distinct outcomes.
fn outcomes(
    cluster: &mut Driver,
    machines: &[u64],
    request: &Request,
    duration: Duration,
) -> Vec<String> {
    let clients: Vec<_> = machines
        .iter()
        .map(|number| cluster.client(*number))
        .collect();
    let request = request.clone();
    cluster.call(machines[0], async move |_, _| {
        let end = Instant::now() + duration;
        let repeat = async |mut client: Client| {
            let mut outcomes = Vec::new();
            while Instant::now() < end {
                outcomes.push(request.send(&mut client).await.outcome());
                sleep(PAUSE).await;
            }
            outcomes
        };
        let outcomes = join_all(clients.into_iter().map(repeat)).await;
        Some(Vec::from_iter(BTreeSet::from_iter(outcomes.concat())))
    })
}

fn role() -> Value {
    json!({ "tenant": "default", "name": "orders" })
}

fn create_role(cluster: &mut Driver) {
    let mut input = role();
    input["role"] = json!({ "issuer": "k8s", "subjects": [SUBJECT], "full_access": true });
    operate(cluster, 1, "PutIamRole", input);
}

fn operate(cluster: &mut Driver, through: u64, operation: &'static str, input: Value) {
    let request = CallRequest {
        operation: operation.to_owned(),
        input: input.to_string().into(),
    };
    cluster.call(through, async move |_, _| {
        let mut admin = admin_port::client(host(through));
        retry(operation, async || admin.call(request.clone()).await).await;
        Some(())
    });
}

fn await_catalogues(cluster: &mut Driver) {
    for number in cluster.running() {
        cluster.call(number, async |node, _| {
            while !node.has_recent_catalogue() {
                sleep(PAUSE).await;
            }
            Some(())
        });
    }
}

fn await_outage_condition(cluster: &mut Driver, is_raised: bool) {
    cluster.wait("change of the issuer's condition", EVENTUALLY, |cluster| {
        let mut nodes = cluster
            .running()
            .into_iter()
            .map(|number| cluster.node(number));
        let detail =
            nodes.find_map(|node| node.conditions().detail(ConditionKind::IssuerUnreachable));
        (detail.is_some() == is_raised)
            .then_some(())
            .ok_or_else(|| format!("{detail:?}"))
    });
}
