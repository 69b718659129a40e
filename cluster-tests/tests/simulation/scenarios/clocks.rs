//! Wall clocks that are wrong on so many nodes that their median is wrong too.

use std::time::Duration;

use hikyaku_cluster::ConditionKind;

use super::driver::Driver;
use super::histories::Histories;
use super::outage::{AFTER_DUE, BEFORE_DUE, TOLERANCE, accept_time, expect};
use crate::events::outage::PendingTicks;
use crate::options::client::Message;
use crate::options::timed::TimedQueue;
use crate::runner::Outcome;
use crate::site::Topology;

const HOUR: Duration = Duration::from_hours(1);
const STEP_HOLD: Duration = Duration::from_mins(10);
const DELAY: Duration = Duration::from_mins(30);

/// Longer than histories and archives are kept.
const STEP_MS: i64 = 400 * 24 * 3_600_000;

/// How long a message that is not due has to stay hidden.
const WATCHED_SECONDS: u64 = 6;

/// Two clocks of three run far ahead for some seconds, and the third node restarts meanwhile.
pub fn most_clocks_run_ahead(seed: u64) -> Outcome {
    let mut cluster = Driver::new(seed, Topology::THREE_REPLICAS);
    let router = cluster.router();
    let histories = Histories::write(&mut cluster, router);
    let ticks = cluster.through_router(async move |client| PendingTicks::hourly(client, 2).await);
    let delayed = Delayed::send(&mut cluster);

    let group = cluster.random_group();
    let (right, wrong) = cluster.roles(group);
    wrong
        .iter()
        .for_each(|node| cluster.jump_clock(*node, STEP_MS));
    delayed.watch(&mut cluster);
    cluster.expect_condition(&[right], ConditionKind::TimeUncertain, Duration::ZERO);
    cluster.kill(right);
    cluster.start(right);
    delayed.watch(&mut cluster);
    wrong
        .iter()
        .for_each(|node| cluster.jump_clock(*node, -STEP_MS));
    cluster.run_for(Duration::from_secs(WATCHED_SECONDS));

    histories.replay(&mut cluster, right);
    delayed.expect_when_due(&mut cluster);
    cluster.through_router(async move |client| ticks.expect_next(client).await);
    cluster.finish()
}

/// All clocks run far ahead for longer than a step is held, and are then corrected for as long.
pub fn a_step_is_accepted_and_corrected(seed: u64) -> Outcome {
    let mut cluster = Driver::new(seed, Topology::THREE_REPLICAS);
    let router = cluster.router();
    let histories = Histories::write(&mut cluster, router);
    let ticks =
        cluster.through_router(async move |client| PendingTicks::hourly(client, 401 * 24).await);
    let delayed = Delayed::send(&mut cluster);

    let group = cluster.random_group();
    let (leader, followers) = cluster.roles(group);
    for step_ms in [STEP_MS, -STEP_MS] {
        for node in followers.iter().chain([&leader]) {
            cluster.jump_clock(*node, step_ms);
        }
        delayed.watch(&mut cluster);
        sleep_through_most_of_hold(&mut cluster);
        delayed.watch(&mut cluster);
        for node in followers.iter().chain([&leader]) {
            let node = cluster.node(*node);
            assert_eq!(node.conditions().detail(ConditionKind::TimeUncertain), None);
        }
    }

    histories.expect_whole(&mut cluster);
    delayed.expect_when_due(&mut cluster);
    cluster.through_router(async move |client| {
        PendingTicks::discard_arrived(&client).await;
        ticks.expect_next(client).await
    });
    cluster.finish()
}

/// Sleeps in short parts, and leaves the end of the hold to running time. Readings of the followers' clocks that are in
/// flight during a sleep are late by its length. Over 30 s they would count as another step, which is held anew.
fn sleep_through_most_of_hold(cluster: &mut Driver) {
    const PART: Duration = Duration::from_secs(10);
    for _ in 1..STEP_HOLD.as_secs() / PART.as_secs() {
        cluster.sleep(PART);
        cluster.run_for(Duration::from_millis(50));
    }
}

/// After an outage two nodes start, one with the clock of its shutdown. A message is delayed before the third one starts.
pub fn a_clock_stood_still_during_an_outage(seed: u64) -> Outcome {
    let topology = Topology::THREE_REPLICAS;
    let mut cluster = Driver::new(seed, topology);
    let group = cluster.random_group();
    let (stopped, others) = cluster.roles(group);
    cluster
        .running()
        .into_iter()
        .for_each(|node| cluster.kill(node));
    cluster.sleep(HOUR);
    cluster.jump_clock(stopped, -(HOUR.as_millis() as i64));
    for node in [stopped, others[0], topology.router()] {
        cluster.start(node);
    }
    let delayed = Delayed::send(&mut cluster);
    let limit = Duration::from_secs(2);
    cluster.expect_condition(&[stopped, others[0]], ConditionKind::TimeUncertain, limit);
    cluster.start(others[1]);
    delayed.watch(&mut cluster);
    cluster.jump_clock(stopped, HOUR.as_millis() as i64);
    accept_time(&mut cluster);
    delayed.expect_when_due(&mut cluster);
    cluster.finish()
}

/// A message with a long delay. The ledger of its queue rejects an early delivery.
pub(super) struct Delayed {
    queue: TimedQueue,
    due: Duration,
}

impl Delayed {
    pub fn send(cluster: &mut Driver) -> Self {
        cluster.through_router(async move |mut client| {
            let queue = TimedQueue::create(&mut client, "timed.fifo", true, TOLERANCE).await;
            let message = Message {
                body: "delayed".to_owned(),
                group: Some("group".to_owned()),
                delay_seconds: DELAY.as_secs(),
                priority: None,
                ttl_seconds: None,
            };
            queue.send(&mut client, &[message]).await;
            let due = client.now() + DELAY;
            Self { queue, due }
        })
    }

    pub fn watch(&self, cluster: &mut Driver) {
        let queue = self.queue.clone();
        cluster.through_router(async move |mut client| {
            for _ in 0..WATCHED_SECONDS {
                tokio::time::sleep(Duration::from_secs(1)).await;
                queue.consume(&mut client, 10).await;
            }
        });
    }

    pub fn expect_when_due(self, cluster: &mut Driver) {
        cluster.through_router(async move |client| {
            client.sleep_machines_until(self.due - BEFORE_DUE);
            expect(client, self.queue, "delayed", self.due + AFTER_DUE).await;
        });
    }
}
