//! Processes whose catalogue is missing, from their last run, or no longer updated.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_cluster::{MemoryCopy, Node};
use hikyaku_metadata::{FormatLevel, TenantState};
use hikyaku_storage::SimDisk;
use hikyaku_test_node::{LinkState, NodeBuilder, Wires};
use hikyaku_test_support::wait::until;
use serde_json::json;
use tokio::time::{sleep, timeout};

use crate::contract::sns::wire;
use crate::harness::{Setup, TestServer};
use crate::signers::{
    ALICE, BOB, Signer, ask, form_request, json_request, keys_of, send, send_signed,
};
use crate::tenant_isolation::{arn_of, url_of};
use crate::tenants::{CAROL, create};
use crate::topics::fixture::{Fixture, open_to_all, tenant};

const ROUTER: u64 = 9;

/// The name of Bob's queue and topic, which everyone may use.
const SHARED: &str = "shared";

/// Longer than a confirmation of the catalogue holds.
const OUTAGE: Duration = Duration::from_secs(16);

/// The shortest cooldown of a queue's name with which a lagging router loses no copies.
const COOLDOWN_MS: u64 = 15_000;

/// Three nodes with the tenant Bob.
struct Cluster {
    wires: Wires,
    fixture: Fixture,
    /// Outlasts the restarts of the router.
    router_catalogue: Arc<MemoryCopy>,
    nodes: Vec<Arc<Node>>,
}

impl Cluster {
    async fn start() -> Self {
        Self::with_cooldown(None).await
    }

    async fn with_cooldown(cooldown_ms: Option<u64>) -> Self {
        let (wires, mut nodes) = (Wires::default(), Vec::new());
        for id in 1..=3 {
            let disk = Arc::new(SimDisk::new(id));
            let mut builder = NodeBuilder::founder(&wires.used_by(id), id, &disk);
            builder.settings.cooldown_ms = cooldown_ms;
            nodes.push(builder.start().await);
        }
        wait_until_finalized(&nodes).await;
        create(&nodes[0], BOB, "bob").await;
        Self {
            wires,
            fixture: Fixture(gateway_of(Arc::clone(&nodes[0]))),
            router_catalogue: Arc::default(),
            nodes,
        }
    }

    async fn start_isolated_router(&self) -> TestServer {
        set_links(&self.wires, ROUTER, LinkState::Drops);
        let mut builder = NodeBuilder::router(Arc::new(self.wires.used_by(ROUTER)), ROUTER);
        builder.catalogue = Arc::clone(&self.router_catalogue) as _;
        gateway_of(builder.start().await)
    }

    async fn connect(&self, router: &TestServer) {
        set_links(&self.wires, ROUTER, LinkState::Up);
        until("the router is ready", || router.node.is_ready()).await;
    }

    async fn create_shared_resources(&self) {
        let queue = json!({ "QueueName": SHARED, "Attributes": open_to_all("sqs:*") });
        self.fixture.operate(BOB, "CreateQueue", queue).await;
        let topic = json!({ "Name": SHARED, "Attributes": open_to_all("sns:*") });
        self.fixture.sns(BOB, "CreateTopic", topic).await;
    }
}

async fn wait_until_finalized(nodes: &[Arc<Node>]) {
    for node in nodes {
        let is_finalized = || node.is_ready() && node.catalogue().formats() == FormatLevel::LATEST;
        until("the cluster is finalized", is_finalized).await;
    }
}

/// A gateway without a sealing key.
fn gateway_of(node: Arc<Node>) -> TestServer {
    let setup = Setup {
        access: keys_of(&[ALICE, BOB]).with_anonymous(),
        ..Setup::default()
    };
    TestServer::in_front_of(node, setup)
}

/// Sets the links between a process and all other nodes, and closes their connections.
fn set_links(wires: &Wires, process: u64, state: LinkState) {
    for other in (1..=3).filter(|other| *other != process) {
        wires.between(process, other, state);
        wires.reset(process, other);
        wires.reset(other, process);
    }
}

/// An unknown action shows whether a key is accepted, and needs no other node.
async fn authentication_status(server: &TestServer, signer: Signer) -> u16 {
    let mut client = server.client().await;
    let answer = ask(&mut client, signer, "NoSuchAction", json!({})).await;
    answer.status
}

/// The statuses of a send to Bob's queue and a publish to his topic: first by Alice, then unsigned.
async fn shared_statuses(server: &TestServer) -> [u16; 4] {
    let message = json!({ "QueueUrl": url_of(BOB, SHARED), "MessageBody": "m" });
    let topic = format!("arn:aws:sns:us-east-1:{}:{SHARED}", BOB.tenant);
    let publish = wire::form("Publish", &json!({ "TopicArn": topic, "Message": "m" }));
    let mut client = server.client().await;
    let answers = [
        ask(&mut client, ALICE, "SendMessage", message.clone()).await,
        send_signed(&mut client, ALICE, "sns", form_request(&publish)).await,
        send(&mut client, json_request("SendMessage", &message)).await,
        send(&mut client, form_request(&publish)).await,
    ];
    answers.map(|answer| answer.status)
}

/// An authorised request would get a 503 too, but only after it has waited for its partition.
async fn assert_shared_unavailable(server: &TestServer) {
    let statuses = timeout(Duration::from_secs(1), shared_statuses(server)).await;
    assert_eq!(statuses, Ok([503; 4]));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_started_router_accepts_no_key_that_may_be_suspended_until_its_catalogue_is_confirmed() {
    const ACCEPTED: u16 = 400;
    let cluster = Cluster::start().await;
    // The first start has no catalogue, and the second has one from before the suspension.
    for (cached_state, confirmed_status) in [(None, ACCEPTED), (Some(TenantState::Active), 403)] {
        let router = cluster.start_isolated_router().await;
        let cached = router.node.catalogue().tenant(tenant(BOB));
        assert_eq!(cached.map(|record| record.state), cached_state);
        assert_eq!(authentication_status(&router, ALICE).await, ACCEPTED);
        assert_eq!(authentication_status(&router, BOB).await, 503);
        assert_eq!(authentication_status(&router, CAROL).await, 503);

        cluster.connect(&router).await;
        assert_eq!(authentication_status(&router, CAROL).await, 403);
        // Configured keys outlast an outage of the metadata.
        set_links(&cluster.wires, ROUTER, LinkState::Drops);
        sleep(OUTAGE).await;
        assert_eq!(authentication_status(&router, BOB).await, confirmed_status);
        router.node.stop().await;
        cluster.fixture.set_state(BOB, TenantState::Suspended).await;
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_started_router_serves_no_shared_queue_or_topic_until_its_catalogue_is_confirmed() {
    let cluster = Cluster::start().await;
    cluster.create_shared_resources().await;
    // The first start has no catalogue, and the second has one from before the suspension.
    for (is_cached, confirmed_status) in [(false, 200), (true, 403)] {
        let router = cluster.start_isolated_router().await;
        let cached = router.node.catalogue().topic(tenant(BOB), SHARED);
        assert_eq!(cached.is_some(), is_cached);
        assert_shared_unavailable(&router).await;

        cluster.connect(&router).await;
        assert_eq!(shared_statuses(&router).await, [confirmed_status; 4]);
        router.node.stop().await;
        cluster.fixture.set_state(BOB, TenantState::Suspended).await;
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_isolated_router_returns_a_retryable_error_for_an_unknown_queue_topic_or_key() {
    let cluster = Cluster::start().await;
    let router = cluster.start_isolated_router().await;
    cluster.connect(&router).await;
    assert_eq!(shared_statuses(&router).await, [400, 403, 403, 403]);
    assert_eq!(authentication_status(&router, CAROL).await, 403);

    set_links(&cluster.wires, ROUTER, LinkState::Drops);
    cluster.create_shared_resources().await;
    sleep(OUTAGE).await;
    assert_shared_unavailable(&router).await;
    assert_eq!(authentication_status(&router, CAROL).await, 503);

    cluster.connect(&router).await;
    assert_eq!(shared_statuses(&router).await, [200; 4]);
    assert_eq!(authentication_status(&router, CAROL).await, 403);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_isolated_router_returns_a_retryable_error_for_an_owner_that_may_be_resumed() {
    let cluster = Cluster::start().await;
    cluster.create_shared_resources().await;
    cluster.fixture.set_state(BOB, TenantState::Suspended).await;
    let router = cluster.start_isolated_router().await;
    cluster.connect(&router).await;
    assert_eq!(shared_statuses(&router).await, [403; 4]);

    set_links(&cluster.wires, ROUTER, LinkState::Drops);
    sleep(OUTAGE).await;
    assert_shared_unavailable(&router).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_tenant_without_a_record_is_forgotten_with_its_last_queue() {
    let cluster = Cluster::start().await;
    let catalogue = cluster.fixture.0.node.catalogue();
    let is_known = || catalogue.tenant_ids().contains(&tenant(CAROL));
    let queue = json!({ "QueueName": "only" });
    cluster.fixture.operate(CAROL, "CreateQueue", queue).await;
    assert!(is_known());

    let queue = json!({ "QueueUrl": url_of(CAROL, "only") });
    cluster.fixture.operate(CAROL, "DeleteQueue", queue).await;
    until("the tenant is forgotten", || !is_known()).await;
}

/// Three nodes. The metadata and the only partition have one replica each, on different nodes.
struct SplitCluster {
    wires: Wires,
    volumes: [(Arc<SimDisk>, Arc<MemoryCopy>); 3],
    other_nodes: Vec<Arc<Node>>,
}

impl SplitCluster {
    /// Also returns the gateway of the node with the partition.
    async fn start() -> (Self, Fixture) {
        let mut cluster = Self {
            wires: Wires::default(),
            volumes: [1, 2, 3].map(|id| (Arc::new(SimDisk::new(id)), Arc::default())),
            other_nodes: Vec::new(),
        };
        for id in 1..=3 {
            let node = cluster.start_node(id, true).await;
            cluster.other_nodes.push(node);
        }
        let nodes = &mut cluster.other_nodes;
        wait_until_finalized(nodes).await;
        let position = nodes.iter().position(|node| !node.partitions().is_empty());
        let fixture = Fixture(gateway_of(nodes.remove(position.unwrap())));
        (cluster, fixture)
    }

    async fn start_node(&self, id: u64, is_bootstrap: bool) -> Arc<Node> {
        let (disk, catalogue) = &self.volumes[id as usize - 1];
        let mut builder = NodeBuilder::founder(&self.wires.used_by(id), id, disk);
        builder.settings.founds_groups = is_bootstrap;
        builder.settings.replication = 1;
        builder.settings.partitions = 1;
        builder.catalogue = Arc::clone(catalogue) as _;
        builder.start().await
    }
}

fn delivered_by(fixture: &Fixture) -> u64 {
    fixture.0.delivery.topic_counts().deliveries.delivered
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_restarted_node_relays_nothing_until_its_catalogue_is_confirmed() {
    let (cluster, mut fixture) = SplitCluster::start().await;
    let topic = fixture.topic(ALICE, "t").await;
    let queue = fixture.queue(ALICE, "q", &topic).await;
    fixture.subscribe(ALICE, &topic, &queue).await;
    fixture.0.delivering.clear();
    fixture.publish(ALICE, &topic, "first").await.unwrap();
    let id = fixture.0.node.id();
    fixture.0.node.stop().await;
    drop(fixture);

    set_links(&cluster.wires, id, LinkState::Drops);
    let fixture = Fixture(gateway_of(cluster.start_node(id, false).await));
    let delivered = || delivered_by(&fixture);
    let publish = wire::form("Publish", &json!({ "TopicArn": topic, "Message": "early" }));
    let mut client = fixture.0.client().await;
    let early = send_signed(&mut client, ALICE, "sns", form_request(&publish)).await;
    assert_eq!(early.status, 503);
    sleep(OUTAGE).await;
    assert_eq!(delivered(), 0);
    set_links(&cluster.wires, id, LinkState::Up);
    until("the first copy is delivered", || delivered() == 1).await;

    // The delivery itself needs no other node.
    set_links(&cluster.wires, id, LinkState::Drops);
    fixture.publish(ALICE, &topic, "second").await.unwrap();
    until("the second copy is delivered", || delivered() == 2).await;
    assert_eq!(fixture.drain(ALICE, "q").await, ["first", "second"]);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn ticks_and_replays_wait_while_their_targets_may_have_been_recreated() {
    let (cluster, fixture) = SplitCluster::start().await;
    for (name, mut attributes) in [("ticks", open_to_all("sqs:*")), ("jobs", json!({}))] {
        attributes["Hikyaku.HistorySeconds"] = json!("3600");
        let queue = json!({ "QueueName": name, "Attributes": attributes });
        fixture.operate(ALICE, "CreateQueue", queue).await;
    }
    let rule = json!({ "Name": "r", "ScheduleExpression": "rate(1 minute)" });
    fixture.events(ALICE, "PutRule", rule).await;
    let targets = json!({ "Rule": "r", "Targets": [{ "Id": "t", "Arn": arn_of(ALICE, "ticks") }] });
    fixture.events(ALICE, "PutTargets", targets).await;
    for _ in 0..60 {
        let message = json!({ "QueueUrl": "jobs", "MessageBody": "m" });
        fixture.operate(ALICE, "SendMessage", message).await;
    }
    let replay = json!({ "QueueUrl": "jobs", "Rate": 1 });
    fixture.operate(ALICE, "StartReplay", replay).await;
    let has_fired = || fixture.0.delivery.tick_statistics().fired > 0;
    until("the first tick fires", has_fired).await;

    let id = fixture.0.node.id();
    set_links(&cluster.wires, id, LinkState::Drops);
    sleep(OUTAGE).await;
    for queue in ["ticks", "jobs"] {
        fixture.drain(ALICE, queue).await;
    }
    let arrived_within = async |seconds| {
        sleep(Duration::from_secs(seconds)).await;
        let queues = [
            fixture.drain(ALICE, "ticks").await,
            fixture.drain(ALICE, "jobs").await,
        ];
        queues.map(|bodies| !bodies.is_empty())
    };
    assert_eq!(arrived_within(150).await, [false; 2]);
    set_links(&cluster.wires, id, LinkState::Up);
    assert_eq!(arrived_within(10).await, [true; 2]);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_router_that_missed_the_recreation_of_a_queue_routes_to_the_new_one() {
    let cluster = Cluster::with_cooldown(Some(COOLDOWN_MS)).await;
    let fixture = &cluster.fixture;
    let router = Fixture(cluster.start_isolated_router().await);
    let _relays = Vec::from_iter(cluster.nodes[1..].iter().cloned().map(gateway_of));
    let queue = json!({ "QueueName": "q", "Attributes": open_to_all("sqs:*") });
    fixture.operate(BOB, "CreateQueue", queue.clone()).await;
    let topic = fixture.topic(BOB, "t").await;
    fixture.subscribe(BOB, &topic, &arn_of(BOB, "q")).await;
    let rule = json!({ "Name": "all", "EventPattern": { "source": ["s"] } });
    fixture.events(BOB, "PutRule", rule).await;
    // An object as the value fails the transformer, and makes a dead letter.
    let target = json!({
        "Id": "t",
        "Arn": arn_of(BOB, "q"),
        "DeadLetterConfig": { "Arn": arn_of(BOB, "q") },
        "InputTransformer": { "InputPathsMap": { "v": "$.detail.v" }, "InputTemplate": r#"{"v":"<v>"}"# },
    });
    let targets = json!({ "Rule": "all", "Targets": [target] });
    fixture.events(BOB, "PutTargets", targets).await;

    let mut copies = Vec::new();
    for event_value in [None, Some(json!(1)), Some(json!({ "a": "b" }))] {
        cluster.connect(&router.0).await;
        router.0.node.read_barrier().await.unwrap();
        set_links(&cluster.wires, ROUTER, LinkState::Drops);
        let deleted = json!({ "QueueUrl": "q" });
        fixture.operate(BOB, "DeleteQueue", deleted).await;
        sleep(Duration::from_millis(COOLDOWN_MS + 1_000)).await;
        fixture.operate(BOB, "CreateQueue", queue.clone()).await;

        set_links(&cluster.wires, ROUTER, LinkState::Up);
        if let Some(value) = event_value {
            let entry = json!({ "Source": "s", "DetailType": "d", "Detail": { "v": value } });
            let entries = json!({ "Entries": [entry] });
            let response = router.events(BOB, "PutEvents", entries).await;
            assert_eq!(response["FailedEntryCount"], 0, "{response}");
        } else {
            router.publish(BOB, &topic, "m").await.unwrap();
        }
        sleep(OUTAGE).await;
        copies.push(fixture.drain(BOB, "q").await.len());
    }
    assert_eq!(copies, [1, 1, 1]);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_replay_is_followed_by_a_publish_that_was_matched_before_its_subscription() {
    const MESSAGES: usize = 10;
    let cluster = Cluster::start().await;
    let fixture = &cluster.fixture;
    let router = Fixture(cluster.start_isolated_router().await);
    let _relays = Vec::from_iter(cluster.nodes[1..].iter().cloned().map(gateway_of));
    let attributes = json!({
        "FifoTopic": "true",
        "ContentBasedDeduplication": "true",
        "ArchivePolicy": r#"{"MessageRetentionPeriod":"1"}"#,
    });
    let topic = json!({ "Name": "t.fifo", "Attributes": attributes });
    let topic = fixture.sns(BOB, "CreateTopic", topic).await["TopicArn"].take();
    let queues = Vec::from_iter((0..10).map(|number| format!("q{number}.fifo")));
    for name in &queues {
        let mut attributes = open_to_all("sqs:*");
        attributes["FifoQueue"] = json!("true");
        let queue = json!({ "QueueName": name, "Attributes": attributes });
        fixture.operate(BOB, "CreateQueue", queue).await;
    }
    cluster.connect(&router.0).await;
    for node in 1..=3 {
        let slow = LinkState::Slow(Duration::from_millis(200));
        cluster.wires.between(ROUTER, node, slow);
    }

    let publish = async {
        for number in 0..MESSAGES {
            let message = json!({ "TopicArn": topic, "Message": number, "MessageGroupId": "g" });
            router.sns(BOB, "Publish", message).await;
        }
    };
    let subscribe = async {
        let policy = json!({ "PointType": "Timestamp", "StartingPoint": "2000-01-01T00:00:00Z" });
        for name in &queues {
            let subscription = json!({
                "TopicArn": topic,
                "Protocol": "sqs",
                "Endpoint": arn_of(BOB, name),
                "Attributes": { "ReplayPolicy": policy.to_string() },
            });
            fixture.sns(BOB, "Subscribe", subscription).await;
            sleep(Duration::from_millis(700)).await;
        }
    };
    tokio::join!(publish, subscribe);
    sleep(OUTAGE).await;
    for name in &queues {
        assert_eq!(fixture.drain(BOB, name).await.len(), MESSAGES, "{name}");
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_lagging_router_routes_events_by_subscriptions_and_rules_that_are_over_a_second_old() {
    let cluster = Cluster::start().await;
    let (fixture, router) = (
        &cluster.fixture,
        Fixture(cluster.start_isolated_router().await),
    );
    cluster.connect(&router.0).await;
    let _relays = Vec::from_iter(cluster.nodes[1..].iter().cloned().map(gateway_of));
    let add_target = async |bus: &str, arn: &str| {
        let targets = json!([{ "Id": "t", "Arn": arn }]);
        let members = json!({ "EventBusName": bus, "Rule": "all", "Targets": targets });
        fixture.events(BOB, "PutTargets", members).await;
    };
    let topic = fixture.topic(BOB, "t").await;
    let queue = json!({ "QueueName": "q", "Attributes": open_to_all("sqs:*") });
    fixture.operate(BOB, "CreateQueue", queue).await;
    for bus in ["to-topic", "to-bus", "next"] {
        fixture
            .events(BOB, "CreateEventBus", json!({ "Name": bus }))
            .await;
        let pattern = json!({ "source": ["s"] });
        let rule = json!({ "EventBusName": bus, "Name": "all", "EventPattern": pattern });
        fixture.events(BOB, "PutRule", rule).await;
    }
    add_target("to-topic", &topic).await;
    let next = format!("arn:aws:events:us-east-1:{}:event-bus/next", BOB.tenant);
    add_target("to-bus", &next).await;

    for bus in ["to-topic", "to-bus"] {
        router.0.node.read_barrier().await.unwrap();
        set_links(&cluster.wires, ROUTER, LinkState::Drops);
        match bus {
            "to-topic" => drop(fixture.subscribe(BOB, &topic, &arn_of(BOB, "q")).await),
            _ => add_target("next", &arn_of(BOB, "q")).await,
        }
        sleep(Duration::from_millis(1_001)).await;
        let revision_of = |fixture: &Fixture| fixture.0.node.catalogue().revision();
        assert!(revision_of(&router) < revision_of(fixture), "{bus}");

        set_links(&cluster.wires, ROUTER, LinkState::Up);
        let entry = json!({ "Source": "s", "DetailType": "d", "Detail": {}, "EventBusName": bus });
        let entries = json!({ "Entries": [entry] });
        let response = router.events(BOB, "PutEvents", entries).await;
        assert_eq!(response["FailedEntryCount"], 0, "{response}");
        sleep(OUTAGE).await;
        assert_eq!(fixture.drain(BOB, "q").await.len(), 1, "{bus}");
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_tick_reaches_a_topic_although_a_read_barrier_takes_seconds() {
    let cluster = Cluster::start().await;
    let fixture = &cluster.fixture;
    let others = Vec::from_iter(cluster.nodes[1..].iter().cloned().map(gateway_of));
    let topic = fixture.topic(BOB, "t").await;
    let queue = fixture.queue(BOB, "q", &topic).await;
    fixture.subscribe(BOB, &topic, &queue).await;
    let rule = json!({ "Name": "r", "ScheduleExpression": "rate(1 minute)" });
    fixture.events(BOB, "PutRule", rule).await;
    let targets = json!({ "Rule": "r", "Targets": [{ "Id": "t", "Arn": topic }] });
    fixture.events(BOB, "PutTargets", targets).await;
    for (one, other) in [(1, 2), (1, 3), (2, 3)] {
        let slow = LinkState::Slow(Duration::from_millis(600));
        cluster.wires.between(one, other, slow);
    }
    let delivered = || -> u64 {
        let servers = others.iter().chain([&fixture.0]);
        let counts = servers.map(|server| server.delivery.topic_counts());
        counts.map(|counts| counts.deliveries.delivered).sum()
    };

    sleep(OUTAGE).await;
    for node in &cluster.nodes {
        let barrier = timeout(Duration::from_secs(1), node.read_barrier()).await;
        assert!(barrier.is_err(), "the links are too fast");
    }
    let before = delivered();
    sleep(Duration::from_secs(120)).await;
    assert!(delivered() > before);
}
