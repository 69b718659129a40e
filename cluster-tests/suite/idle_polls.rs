//! Large messages behind a router whose small body budget is shared with another tenant's idle long polls.

use anyhow::Context;
use hikyaku_chaos::client::{CallError, Connection, Incoming, Wanted};
use hikyaku_client::{Credentials, SqsClient};
use hikyaku_cluster_tests::process::{Server, TIMEOUT};
use hikyaku_test_support::wait::Wait;
use serde_json::{Value, json};
use tokio::task::JoinSet;

const WAIT: Wait = Wait::for_secs(60).every_ms(20);

/// The access keys of the two tenants.
const ACTIVE_KEY: &str = "ACTIVE";
const IDLE_KEY: &str = "IDLE";
const SECRET: &str = "a-secret-that-only-these-tests-will-use";

/// An equal share of the budget for each poll would be about 100 KB.
const BODY_BUDGET: &str = "8MiB";
const IDLE_POLLS: usize = 75;

const SHORT_POLL: Wanted = Wanted {
    max: 10,
    visibility_timeout: Some(3_600),
    wait: Some(0),
};

const LONG_POLL: Wanted = Wanted {
    max: 1,
    wait: Some(20),
    ..SHORT_POLL
};

/// Each worker repeats its long poll until it has a message.
type Workers = JoinSet<Result<Incoming, CallError>>;

/// A storage node, and a router on which the idle tenant waits.
struct Cluster {
    idle_workers: Workers,
    router: Server,
    _nodes: Vec<Server>,
}

impl Cluster {
    async fn start() -> anyhow::Result<Self> {
        let mut nodes = Server::partitioned_cluster(1, 1)?;
        Server::restart_all(&mut nodes).await?;
        let mut router = Server::routing(&nodes)?;
        router.require_keys()?;
        let keys = format!("000000000000:{ACTIVE_KEY}:{SECRET},111111111111:{IDLE_KEY}:{SECRET}");
        router.argue(&["--auth-keys", &keys, "--limits-bodies-bytes", BODY_BUDGET]);
        router.restart().await?;
        let mut cluster = Self {
            idle_workers: Workers::new(),
            router,
            _nodes: nodes,
        };
        let url = cluster.connect(IDLE_KEY)?.create_queue("idle", &[]).await?;
        cluster.idle_workers = cluster.start_workers(IDLE_KEY, &url, IDLE_POLLS).await?;
        Ok(cluster)
    }

    fn connect(&self, key: &str) -> anyhow::Result<Connection> {
        let region = "us-east-1".to_owned();
        let credentials = Credentials::new(key.to_owned(), SECRET.to_owned().into(), None, region)?;
        let url = format!("http://{}", self.router.address());
        Ok(Connection::signed(SqsClient::new(
            &url,
            None,
            credentials,
            TIMEOUT,
        )?))
    }

    /// Returns when the router has the connections of these workers and of the idle tenant.
    async fn start_workers(&self, key: &str, url: &str, count: usize) -> anyhow::Result<Workers> {
        let mut workers = Workers::new();
        for _ in 0..count {
            workers.spawn(wait_for_message(self.connect(key)?, url.to_owned()));
        }
        let mut monitor = self.router.connect().await?;
        WAIT.until("the connections of the workers", async || {
            let (_, page) = monitor.get("/metrics").await?;
            let open = page
                .lines()
                .find_map(|line| line.strip_prefix("hikyaku_connections "));
            let open: usize = open.context("the metric is missing")?.parse()?;
            Ok(open > count + self.idle_workers.len())
        })
        .await?;
        Ok(workers)
    }
}

async fn wait_for_message(mut connection: Connection, url: String) -> Result<Incoming, CallError> {
    loop {
        if let Some(message) = connection.receive(&url, LONG_POLL).await?.pop() {
            return Ok(message);
        }
    }
}

fn message_ids(response: &Value) -> Vec<&Value> {
    let messages = response["Messages"].as_array().into_iter().flatten();
    messages.map(|message| &message["MessageId"]).collect()
}

#[tokio::test(crate = "seeded")]
async fn another_tenant_gets_full_batches_and_loses_no_rate_token() -> anyhow::Result<()> {
    let cluster = Cluster::start().await?;
    let mut client = cluster.connect(ACTIVE_KEY)?;
    let unlimited = client.create_queue("unlimited", &[]).await?;
    let limited = client
        .create_queue("limited", &[("Hikyaku.Rate", "1/3600")])
        .await?;
    let body = "x".repeat(120_000);
    for _ in 0..4 {
        client.send_text(&unlimited, &body).await?;
    }
    client.send_text(&limited, &body).await?;

    let from_unlimited = client.receive(&unlimited, SHORT_POLL).await?;
    let from_limited = client.receive(&limited, SHORT_POLL).await?;

    assert_eq!((from_unlimited.len(), from_limited.len()), (4, 1));
    Ok(())
}

#[tokio::test(crate = "seeded")]
async fn a_repeated_fifo_attempt_gets_the_same_messages() -> anyhow::Result<()> {
    let cluster = Cluster::start().await?;
    let mut client = cluster.connect(ACTIVE_KEY)?;
    let url = client
        .create_queue("orders.fifo", &[("FifoQueue", "true")])
        .await?;
    for number in 0..4 {
        let send = json!({
            "QueueUrl": url,
            "MessageBody": "x".repeat(40_000),
            "MessageGroupId": "customer",
            "MessageDeduplicationId": number.to_string(),
        });
        client.call("SendMessage", &send).await?;
    }
    let receive = json!({
        "QueueUrl": url,
        "MaxNumberOfMessages": 10,
        "VisibilityTimeout": 3_600,
        "ReceiveRequestAttemptId": "attempt",
    });

    let first = client.call("ReceiveMessage", &receive).await?;
    let repeated = client.call("ReceiveMessage", &receive).await?;

    assert!(!message_ids(&first).is_empty());
    assert_eq!(message_ids(&repeated), message_ids(&first));
    Ok(())
}

#[tokio::test(crate = "seeded")]
async fn waiting_workers_leave_the_budget_to_senders() -> anyhow::Result<()> {
    let cluster = Cluster::start().await?;
    let mut client = cluster.connect(ACTIVE_KEY)?;
    let url = client.create_queue("jobs", &[]).await?;
    let mut workers = cluster.start_workers(ACTIVE_KEY, &url, 40).await?;
    // One body for each worker would exceed the budget.
    let body = "x".repeat(500_000);

    for number in 0..6 {
        let sent = client.send_text(&url, &body).await;
        sent.with_context(|| format!("send {number}"))?;
        let finished = tokio::time::timeout(TIMEOUT, workers.join_next()).await?;
        let message = finished.context("no worker is left")???;
        assert_eq!(message.receive_count, 1);
    }
    Ok(())
}
