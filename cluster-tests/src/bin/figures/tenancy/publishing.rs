//! A quiet tenant with a queue and a webhook, on its own and then beside a tenant whose publishes cause much work.

use std::time::Duration;

use anyhow::ensure;
use futures_util::future::try_join;
use serde_json::json;
use tokio::time::sleep;

use super::cluster::{Cluster, Tenant};
use super::endpoint::Endpoint;
use super::isolation::{WARM_UP, row};
use super::load::{Load, Request};
use super::quiet::{QuietTenant, Work};
use super::row::Row;
use super::topic::Topic;

/// What the other tenant's topic has.
#[derive(Clone, Copy)]
pub enum Subscribers {
    ManyQueues,
    CostlyFilters,
    HangingEndpoints,
    SlowEndpoints,
}

/// The other tenant's publishes.
struct Publishes {
    request: Request,
    connections: u32,
    /// Between the calls of a connection.
    period: Option<Duration>,
}

impl Subscribers {
    /// The names of the rows for the quiet tenant's queue and for its webhook.
    fn names(self) -> [&'static str; 2] {
        match self {
            Self::ManyQueues => ["`fan-out`: queue", "`fan-out`: webhook"],
            Self::CostlyFilters => ["`filters`: queue", "`filters`: webhook"],
            Self::HangingEndpoints => ["`hanging`: queue", "`hanging`: webhook"],
            Self::SlowEndpoints => ["`slow`: queue", "`slow`: webhook"],
        }
    }

    async fn create(self, tenant: &Tenant) -> anyhow::Result<Publishes> {
        let topic = Topic::create(tenant).await?;
        match self {
            Self::ManyQueues => many_queues(topic).await,
            Self::CostlyFilters => costly_filters(topic).await,
            Self::HangingEndpoints => endpoints(topic, Duration::MAX, 100).await,
            Self::SlowEndpoints => endpoints(topic, Duration::from_secs(5), 250_000).await,
        }
    }
}

impl Publishes {
    fn twenty_per_second(request: Request) -> Self {
        Self {
            request,
            connections: 20,
            period: Some(Duration::from_secs(1)),
        }
    }
}

async fn many_queues(mut topic: Topic) -> anyhow::Result<Publishes> {
    for number in 0..500 {
        topic
            .subscribe_queue(number, &[("RawMessageDelivery", "true")])
            .await?;
    }
    let batch = (1..=10).fold(topic.form("PublishBatch"), |form, number| {
        let entry = format!("PublishBatchRequestEntries.member.{number}");
        form.with(&format!("{entry}.Id"), &number.to_string())
            .with(&format!("{entry}.Message"), &"x".repeat(100))
    });
    Ok(Publishes::twenty_per_second(Request::sns(batch)))
}

async fn costly_filters(mut topic: Topic) -> anyhow::Result<Publishes> {
    for number in 0..200 {
        let conditions =
            (0..150).map(|condition| json!({ "suffix": format!("{number}-{condition}") }));
        let policy = json!({ "files": conditions.collect::<Vec<_>>() }).to_string();
        let attributes = [
            ("FilterPolicyScope", "MessageBody"),
            ("FilterPolicy", policy.as_str()),
        ];
        topic.subscribe_queue(number, &attributes).await?;
    }
    let files: Vec<_> = (0..8_000).map(|file| format!("{file:07}")).collect();
    let message = json!({ "files": files }).to_string();
    Ok(Publishes {
        request: Request::sns(topic.form("Publish").with("Message", &message)),
        connections: 2,
        period: None,
    })
}

async fn endpoints(
    mut topic: Topic,
    delay: Duration,
    message_bytes: usize,
) -> anyhow::Result<Publishes> {
    for _ in 0..10 {
        topic
            .subscribe_endpoint(&Endpoint::start(delay).await?)
            .await?;
    }
    let publish = topic
        .form("Publish")
        .with("Message", &"x".repeat(message_bytes));
    Ok(Publishes::twenty_per_second(Request::sns(publish)))
}

pub async fn measure(subscribers: Subscribers, phase: Duration) -> anyhow::Result<Vec<Row>> {
    let cluster = Cluster::start(1, &["--topics-allowed-networks", "127.0.0.0/8"]).await?;
    let flooder = cluster.create_tenant("flood", json!({})).await?;
    let tenant = cluster.create_tenant("quiet", json!({})).await?;
    // Creating the queue waits until the router knows both keys.
    let queue = Work::Queue {
        url: tenant.create_queue("quiet").await?,
    };
    let endpoint = Endpoint::start(Duration::ZERO).await?;
    let mut topic = Topic::create(&tenant).await?;
    topic.subscribe_endpoint(&endpoint).await?;
    let publish = topic.form("Publish").with("Message", "quiet");
    let [queue, webhook] = [queue, Work::Webhook { publish, endpoint }].map(|work| QuietTenant {
        tenant: tenant.clone(),
        work,
        reconnects: false,
    });
    let measure_both = |duration| try_join(queue.measure(duration), webhook.measure(duration));
    measure_both(WARM_UP).await?;
    let (queue_baseline, webhook_baseline) = measure_both(phase).await?;
    for failures in [&queue_baseline.failures, &webhook_baseline.failures] {
        ensure!(
            failures.is_empty(),
            "calls failed without a flood: {failures:?}"
        );
    }

    let publishes = subscribers.create(&flooder).await?;
    cluster
        .set_limits("flood", json!({ "requests_per_second": 50 }))
        .await?;
    let mut load = Load::default();
    load.add(
        &flooder,
        &publishes.request,
        publishes.connections,
        publishes.period,
    )?;
    sleep(WARM_UP).await;
    let before = load.sample();
    let (queue_calls, webhook_calls) = measure_both(phase).await?;
    let rates = load.sample().since(before);
    load.stop().await;
    let [queue_name, webhook_name] = subscribers.names();
    Ok(vec![
        row(
            queue_name,
            format!("{rates:.1}"),
            &queue_baseline,
            &queue_calls,
        ),
        row(
            webhook_name,
            String::new(),
            &webhook_baseline,
            &webhook_calls,
        ),
    ])
}
