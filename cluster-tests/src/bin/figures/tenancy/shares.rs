//! Whether tenants get the throughput that their weights and rate limits specify.

use std::time::Duration;

use serde_json::json;
use tokio::time::sleep;

use super::cluster::Cluster;
use super::load::{Load, Request, Sample};
use super::row::Row;

/// How far a rate or a ratio may be from its target.
const TOLERANCE: f64 = 0.1;

/// Long enough for a burst to be spent and for the routers' shares to follow the demand.
const WARM_UP: Duration = Duration::from_secs(3);

/// Connections of each saturating tenant.
const SATURATING_CONNECTIONS: u32 = 256;

/// Connections to each router, with one request per `PERIOD`: 600, 160 and 40 requests per second.
const ROUTER_CONNECTIONS: [u32; 3] = [30, 8, 2];
const PERIOD: Duration = Duration::from_millis(50);

/// The rate limit before and after the change, in requests per second.
const FIRST_LIMIT: u32 = 400;
const SECOND_LIMIT: u32 = 200;

/// How soon a changed limit has to apply.
const CHANGE_LIMIT: Duration = Duration::from_secs(2);

/// After a change the rate is sampled for six seconds, and judged over windows of one second.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);
const SAMPLES: usize = 60;
const SAMPLES_PER_WINDOW: usize = 10;

pub async fn measure_weights(phase: Duration) -> anyhow::Result<Vec<Row>> {
    let cluster = Cluster::start(1, &[]).await?;
    let mut senders = Vec::new();
    for (name, weight) in [("heavy", 3), ("light", 1)] {
        let tenant = cluster
            .create_tenant(name, json!({ "weight": weight }))
            .await?;
        let request = Request::send(&tenant.create_queue(name).await?, 100);
        senders.push((tenant, request));
    }
    let mut loads = [Load::default(), Load::default()];
    for (load, (tenant, request)) in loads.iter_mut().zip(&senders) {
        load.add(tenant, request, SATURATING_CONNECTIONS, None)?;
    }
    sleep(WARM_UP).await;
    let before = loads.each_ref().map(Load::sample);
    sleep(phase).await;
    let [heavy, light] = [0, 1].map(|it| loads[it].sample().since(before[it]));
    for load in loads {
        load.stop().await;
    }
    let ratio = heavy.succeeded / light.succeeded;
    Ok(vec![Row {
        scenario: "`weights`",
        load: format!("{heavy}; {light}"),
        measured: format!("{ratio:.2} : 1"),
        target: "3 : 1 ± 10 %".to_owned(),
        passed: is_near(ratio, 3),
    }])
}

pub async fn measure_rate_limit(phase: Duration) -> anyhow::Result<Vec<Row>> {
    let cluster = Cluster::start(ROUTER_CONNECTIONS.len(), &[]).await?;
    let limit = |rate: u32| json!({ "requests_per_second": rate });
    let mut tenant = cluster.create_tenant("limited", limit(FIRST_LIMIT)).await?;
    let request = Request::send(&tenant.create_queue("limited").await?, 100);
    let mut load = Load::default();
    for (router, connections) in cluster.routers().zip(ROUTER_CONNECTIONS) {
        tenant.router = router;
        load.add(&tenant, &request, connections, Some(PERIOD))?;
    }
    sleep(WARM_UP).await;
    let before = load.sample();
    sleep(phase).await;
    let steady = load.sample().since(before);

    cluster.set_limits("limited", limit(SECOND_LIMIT)).await?;
    let mut samples = vec![load.sample()];
    for _ in 0..SAMPLES {
        sleep(SAMPLE_INTERVAL).await;
        samples.push(load.sample());
    }
    load.stop().await;
    let delay = time_until_near(&samples, SECOND_LIMIT);
    let steady = Row {
        scenario: "`rate`",
        load: steady.to_string(),
        measured: format!("{:.0}/s", steady.succeeded),
        target: format!("{FIRST_LIMIT}/s ± 10 %"),
        passed: is_near(steady.succeeded, FIRST_LIMIT),
    };
    let change = Row {
        scenario: "change of `rate`",
        load: samples[SAMPLES].since(samples[SAMPLES / 2]).to_string(),
        measured: delay.map_or("not applied".to_owned(), |it| {
            format!("after {:.1} s", it.as_secs_f64())
        }),
        target: format!("{SECOND_LIMIT}/s ± 10 % within {CHANGE_LIMIT:?}"),
        passed: delay.is_some_and(|it| it <= CHANGE_LIMIT),
    };
    Ok(vec![steady, change])
}

/// The start of the first window whose rate is near `target`, as is the rate from there to the last sample.
fn time_until_near(samples: &[Sample], target: u32) -> Option<Duration> {
    let (first, last) = (samples.first()?, samples.last()?);
    let mut windows = samples.iter().zip(samples.iter().skip(SAMPLES_PER_WINDOW));
    let (start, _) = windows.find(|(start, end)| {
        is_near(end.since(**start).succeeded, target)
            && is_near(last.since(**start).succeeded, target)
    })?;
    Some(start.at - first.at)
}

fn is_near(value: f64, target: u32) -> bool {
    (value / f64::from(target) - 1.0).abs() <= TOLERANCE
}
