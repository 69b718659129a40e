//! Restarts of the whole cluster, after which the wall clocks disagree with the cluster's time.

use std::time::Duration;

use hikyaku_cluster::ConditionKind;
use serde_json::json;

use super::clocks::Delayed;
use super::driver::{Driver, EVENTUALLY};
use super::histories::Histories;
use super::outage::accept_time;
use crate::events::outage::PendingTicks;
use crate::options::client::Message;
use crate::options::replays::{Archive, consume};
use crate::retry::retry;
use crate::runner::Outcome;
use crate::site::Topology;

/// Longer than histories and archives are kept.
pub(super) const JUMP: Duration = Duration::from_hours(33);
pub(super) const JUMP_MS: i64 = JUMP.as_millis() as i64;

/// All nodes boot with clocks that are ahead, and then with clocks that are behind. The clocks are soon corrected.
pub fn wrong_at_boot(seed: u64) -> Outcome {
    let mut cluster = Driver::new(seed, Topology::THREE_REPLICAS);
    // Simulated clocks start at zero.
    cluster.sleep(2 * JUMP);
    let router = cluster.router();
    let histories = Histories::write(&mut cluster, router);
    let ticks = cluster.through_router(async move |client| PendingTicks::hourly(client, 2).await);
    let delayed = Delayed::send(&mut cluster);
    let fresh = Fresh::send(&mut cluster);

    for error_ms in [JUMP_MS, -2 * JUMP_MS] {
        restart_all(&mut cluster, |cluster| jump_all(cluster, error_ms));
        delayed.watch(&mut cluster);
        expect_hold(&mut cluster);
    }
    jump_all(&cluster, JUMP_MS);

    fresh.expect_once(&mut cluster);
    histories.expect_whole(&mut cluster);
    delayed.expect_when_due(&mut cluster);
    cluster.through_router(async move |client| ticks.expect_next(client).await);
    cluster.finish()
}

/// Messages are sent while a real outage is held. A restart and a failover interrupt the hold.
pub fn sends_during_the_hold(seed: u64) -> Outcome {
    let mut cluster = Driver::new(seed, Topology::THREE_REPLICAS);
    restart_all(&mut cluster, |cluster| cluster.sleep(JUMP));
    let archive = cluster.through_router(async move |mut client| {
        let archive = Archive::create(&mut client, "archive.fifo").await;
        archive.append(&mut client, 0..2, Duration::ZERO).await;
        archive
    });
    let delayed = Delayed::send(&mut cluster);
    let fresh = Fresh::send(&mut cluster);

    restart_all(&mut cluster, |_| {});
    let leader = cluster.wait("a leader that holds the outage", EVENTUALLY, |cluster| {
        let doubt = |number: u64| {
            cluster
                .node(number)
                .conditions()
                .detail(ConditionKind::TimeUncertain)
        };
        let leader = cluster
            .running()
            .into_iter()
            .find(|number| doubt(*number).is_some());
        leader.ok_or("no node reports it".to_owned())
    });
    cluster.kill(leader);
    cluster.start(leader);
    expect_hold(&mut cluster);
    accept_time(&mut cluster);

    fresh.expect_once(&mut cluster);
    cluster.through_router(async move |mut client| {
        let url = archive.subscribe(&mut client, "replayed.fifo").await;
        consume(&mut client, &url, &[0, 1]).await;
    });
    delayed.expect_when_due(&mut cluster);
    cluster.finish()
}

/// A schedule and a rule are created while a real outage is held. They fire no tick from that outage.
pub fn schedules_during_the_hold(seed: u64) -> Outcome {
    let mut cluster = Driver::new(seed, Topology::THREE_REPLICAS);
    cluster.run_for(Duration::from_secs(3));
    restart_all(&mut cluster, |cluster| cluster.sleep(JUMP));
    expect_first_ticks(cluster, accept_time)
}

/// A schedule and a rule are created while the clocks are ahead after a boot. They skip no tick after the correction.
pub fn schedules_before_a_correction(seed: u64) -> Outcome {
    let mut cluster = Driver::new(seed, Topology::THREE_REPLICAS);
    cluster.run_for(Duration::from_secs(3));
    restart_all(&mut cluster, |cluster| jump_all(cluster, JUMP_MS));
    expect_first_ticks(cluster, |cluster| jump_all(cluster, -JUMP_MS))
}

/// The correction and the rule's first tick both come before the leader of the bus has made a timer for the rule.
pub fn a_rule_just_before_a_correction(seed: u64) -> Outcome {
    let mut cluster = Driver::new(seed, Topology::THREE_REPLICAS);
    cluster.run_for(Duration::from_secs(3));
    restart_all(&mut cluster, |cluster| jump_all(cluster, JUMP_MS));
    expect_hold(&mut cluster);
    let mut ticks = cluster.through_router(PendingTicks::of_a_rule_without_timer);
    jump_all(&cluster, -JUMP_MS);
    cluster.through_router(async move |client| {
        // The second tick is then so near that the state machine would not compute a timer with that tick again.
        let first_tick = Duration::from_mins(client.now().as_secs() / 60 + 1);
        client.sleep_machines_until(first_tick + Duration::from_secs(35));
        ticks.expect_due(&client).await;
    });
    cluster.finish()
}

fn expect_first_ticks(mut cluster: Driver, end_hold: impl FnOnce(&mut Driver)) -> Outcome {
    expect_hold(&mut cluster);
    let ticks =
        cluster.through_router(async move |client| PendingTicks::at_next_noon(client).await);
    cluster.run_for(Duration::from_secs(3));
    end_hold(&mut cluster);
    cluster.run_for(Duration::from_secs(5));
    cluster.through_router(async move |client| ticks.expect_next(client).await);
    cluster.finish()
}

/// All clocks step ahead, and the cluster restarts while it holds that step.
pub fn a_step_before_a_restart(seed: u64) -> Outcome {
    let mut cluster = Driver::new(seed, Topology::THREE_REPLICAS);
    let delayed = Delayed::send(&mut cluster);
    jump_all(&cluster, JUMP_MS);
    let fresh = Fresh::send(&mut cluster);
    cluster.run_for(Duration::from_secs(3));
    restart_all(&mut cluster, |_| {});
    accept_time(&mut cluster);

    fresh.expect_once(&mut cluster);
    delayed.expect_when_due(&mut cluster);
    cluster.finish()
}

pub(super) fn restart_all(cluster: &mut Driver, meanwhile: impl FnOnce(&Driver)) {
    let machines = cluster.running();
    for machine in &machines {
        cluster.kill(*machine);
    }
    meanwhile(cluster);
    for machine in machines {
        cluster.start(machine);
    }
}

/// The router's clock stays right, because it checks the dates of the clients' signatures.
pub(super) fn jump_all(cluster: &Driver, by_ms: i64) {
    for node in 1..=3 {
        cluster.jump_clock(node, by_ms);
    }
}

pub(super) fn expect_hold(cluster: &mut Driver) {
    cluster.expect_condition(&cluster.running(), ConditionKind::TimeUncertain, EVENTUALLY);
}

/// A FIFO message whose retention, time to live and deduplication all last five minutes.
struct Fresh {
    url: String,
}

impl Fresh {
    fn message() -> Message {
        Message {
            body: "fresh".to_owned(),
            group: Some("group".to_owned()),
            delay_seconds: 0,
            priority: None,
            ttl_seconds: Some(300),
        }
    }

    fn send(cluster: &mut Driver) -> Self {
        cluster.through_router(async move |mut client| {
            let attributes = json!({ "MessageRetentionPeriod": "300", "Hikyaku.OnExpiry": "Drop" });
            let url = client.create_queue("fresh.fifo", attributes).await;
            client.send_deduplicated(&url, &[Self::message()]).await;
            Self { url }
        })
    }

    /// The message is still there, and a repeated send adds none.
    fn expect_once(self, cluster: &mut Driver) {
        cluster.through_router(async move |mut client| {
            for expected in [1, 0] {
                let received = retry("fresh", async || client.long_poll(&self.url, 10).await).await;
                assert_eq!(received.len(), expected, "copies of the fresh message");
                client.delete(&self.url, &received).await;
                client
                    .send_deduplicated(&self.url, &[Self::message()])
                    .await;
            }
        });
    }
}
