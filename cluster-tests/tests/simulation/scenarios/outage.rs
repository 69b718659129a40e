//! An outage of the whole cluster that is far longer than log time counts.

use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_cluster::ConditionKind;

use super::driver::{Driver, EVENTUALLY};
use crate::events::outage::PendingTicks;
use crate::options::client::{Client, Message};
use crate::options::timed::TimedQueue;
use crate::retry::Retry;
use crate::runner::Outcome;
use crate::site::Topology;

const DAY: Duration = Duration::from_hours(24);
const OUTAGE: Duration = Duration::from_hours(3 * 24);

/// Longer than the outage, and than the queues' retention period.
const LONG_DELAY: Duration = Duration::from_hours(5 * 24);

/// The accuracy of long delays when all clocks agree.
pub(super) const TOLERANCE: Duration = Duration::from_millis(250);

/// From the acceptance of the outage to the delivery of what is overdue.
const AFTER_ACCEPTANCE: Duration = Duration::from_secs(6);

/// From a message's due time to its delivery, which includes the tolerance and the consumer's pause.
pub(super) const AFTER_DUE: Duration = Duration::from_secs(1);

/// How long before a message's due time the consumers return.
pub(super) const BEFORE_DUE: Duration = Duration::from_secs(2);

/// All nodes are down for three days. Once it is accepted, that shifts no due time, and extends no time to live.
pub fn three_days(seed: u64) -> Outcome {
    let mut cluster = Driver::new(seed, Topology::THREE_REPLICAS);
    // Simulated clocks start at zero, and no real log time is shorter than the outage.
    cluster.sleep(OUTAGE);
    let mut ticks = cluster.through_router(PendingTicks::create);
    let queues = cluster.through_router(async move |mut client| {
        let mut queues = Vec::new();
        for (name, drops) in [("timed", true), ("timed.fifo", false)] {
            let queue = TimedQueue::create(&mut client, name, drops, TOLERANCE).await;
            let message = |body: &str, delay: Duration, ttl_seconds| Message {
                body: body.to_owned(),
                group: queue.is_fifo().then(|| "group".to_owned()),
                delay_seconds: delay.as_secs(),
                priority: None,
                ttl_seconds,
            };
            let messages = [
                message("later", LONG_DELAY, Some(60)),
                message("expired", DAY, Some(60)),
                message("overdue", 2 * DAY, None),
            ];
            let due = client.now() + LONG_DELAY;
            queue.send(&mut client, &messages).await;
            queues.push((queue, due));
        }
        queues
    });

    let machines = cluster.running();
    machines.iter().for_each(|it| cluster.kill(*it));
    cluster.sleep(OUTAGE);
    machines.iter().for_each(|it| cluster.start(*it));
    accept_time(&mut cluster);

    cluster.through_router(async move |client| {
        let accepted = client.now();
        let overdue = |(queue, _)| {
            expect(
                client.clone(),
                queue,
                "overdue",
                accepted + AFTER_ACCEPTANCE,
            )
        };
        join_all(queues.iter().cloned().map(overdue)).await;
        ticks.expect_due(&client).await;

        client.sleep_machines_until(queues[0].1 - BEFORE_DUE);
        let later = |(queue, due)| expect(client.clone(), queue, "later", due + AFTER_DUE);
        join_all(queues.iter().cloned().map(later)).await;
        ticks.expect_due(&client).await;

        let (mut client, mut retry) = (client.clone(), Retry::new("the end"));
        for (queue, _) in &queues {
            while let Some(remainder) = queue.remainder(&mut client).await {
                queue.consume_dead_letters(&mut client).await;
                retry.after(remainder).await;
            }
        }
    });
    cluster.finish()
}

/// Accepts the wall clocks as an operator does. Only leaders can accept them, so this repeats until no node has a doubt.
pub(super) fn accept_time(cluster: &mut Driver) {
    const ATTEMPTS_MAX: usize = 10;
    cluster.expect_progress(&[cluster.router()], EVENTUALLY);
    for _ in 0..ATTEMPTS_MAX {
        cluster.call(cluster.router(), async |node, _| {
            Some(node.accept_time().await)
        });
        // Conditions are updated every second.
        cluster.run_for(Duration::from_secs(2));
        let doubt = |number| {
            cluster
                .node(number)
                .conditions()
                .detail(ConditionKind::TimeUncertain)
        };
        if cluster.running().into_iter().find_map(doubt).is_none() {
            return;
        }
    }
    panic!("the time stays uncertain");
}

/// Consumes until a message is delivered. The ledger rejects what is early or expired.
pub(super) async fn expect(mut client: Client, queue: TimedQueue, body: &str, latest: Duration) {
    let mut retry = Retry::new(body);
    let delivered_at = loop {
        queue.consume(&mut client, 10).await;
        let delivered_at = queue.ledger().delivered_at(body);
        match delivered_at {
            Some(at) => break at,
            None => retry.after("not delivered").await,
        }
    };
    println!("{body} is delivered at {delivered_at:?}; the limit is {latest:?}");
    assert!(delivered_at <= latest, "{body} is late");
}
