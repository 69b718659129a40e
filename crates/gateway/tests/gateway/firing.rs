//! The task that fires ticks, among limits, suspensions and other tenants. Timers are written without the Scheduler API.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_cluster::{LaneCopies, Node};
use hikyaku_delivery::Delivery;
use hikyaku_delivery::FIRING_STATUS;
use hikyaku_events::rule::Rule;
use hikyaku_metadata::{Limit, QueueRecord, RuleChange, RuleKey, SourceKind, TenantState};
use hikyaku_queue::{PutTimer, Tick, Timer, TimerCondition};
use hikyaku_scheduler::expression::utc_text;
use hikyaku_scheduler::schedule::Schedule;
use hikyaku_scheduler::target::Target;
use serde_json::json;
use tokio::time::sleep;

use crate::signers::{ALICE, BOB, Signer};
use crate::tenant_isolation::arn_of;
use crate::topics::fixture::{Fixture, open_to_all, tenant};

const QUEUE: &str = "ticks";
const MINUTE_MS: u64 = 60_000;
const LATENESS: &str = "hikyaku_tick_lateness_seconds";

/// A tenant's default bus or group, and its queue.
struct Source<'a> {
    fixture: &'a Fixture,
    node: &'a Node,
    delivery: &'a Delivery,
    owner: Signer,
    record: Arc<QueueRecord>,
}

impl<'a> Source<'a> {
    async fn create(fixture: &'a Fixture, owner: Signer, kind: SourceKind) -> Self {
        fixture
            .operate(owner, "CreateQueue", json!({ "QueueName": QUEUE }))
            .await;
        let node = &*fixture.0.node;
        let record = node
            .source_for_write(kind, tenant(owner), "default")
            .await
            .unwrap();
        Self {
            fixture,
            node,
            delivery: &fixture.0.delivery,
            owner,
            record,
        }
    }

    fn in_seconds(&self, seconds: u64) -> u64 {
        (self.node.clock().wall_ms() / 1_000 + seconds) * 1_000
    }

    /// Sends the time of each tick.
    fn every_minute(&self, start_ms: u64) -> Schedule {
        Schedule {
            region: "us-east-1".to_owned(),
            expression: "rate(1 minute)".to_owned(),
            timezone: "UTC".to_owned(),
            start_ms: Some(start_ms),
            target: Target {
                arn: arn_of(self.owner, QUEUE),
                input: Some("<aws.scheduler.scheduled-time>".to_owned()),
                event_age_seconds: 86_400,
                ..Target::default()
            },
            ..Schedule::default()
        }
    }

    fn once(&self, at_ms: u64) -> Schedule {
        Schedule {
            end_ms: Some(at_ms + 1),
            ..self.every_minute(at_ms)
        }
    }

    async fn put(&self, name: &str, schedule: &Schedule) {
        self.put_bytes(name, schedule.start_ms.unwrap(), schedule.encode())
            .await;
    }

    async fn put_bytes(&self, name: &str, at_ms: u64, definition: Vec<u8>) {
        let put = PutTimer {
            key: name.to_owned(),
            condition: TimerCondition::Any,
            size_bytes: 0,
            is_enabled: true,
            next: Some(Tick::at(at_ms)),
            last_tick_ms: None,
        };
        assert_eq!(
            self.delivery
                .put_timer(&self.record, put, definition.into())
                .await,
            Ok(Ok(()))
        );
    }

    async fn put_many(&self, count: usize, schedule: &Schedule) {
        join_all((0..count).map(async |number| self.put(&number.to_string(), schedule).await))
            .await;
    }

    async fn timer(&self, name: &str) -> Option<Timer> {
        Some(
            self.delivery
                .timer(&self.record, name)
                .await
                .unwrap()?
                .timer,
        )
    }

    async fn drain(&self) -> Vec<String> {
        self.fixture.drain(self.owner, QUEUE).await
    }

    async fn reason_of_delay(&self) -> String {
        let statistics = self.delivery.topic_statistics(&self.record).await;
        format!("{:?}", statistics.subscriptions[&FIRING_STATUS])
    }

    async fn sleep_until(&self, wall_ms: u64) {
        sleep(Duration::from_millis(wall_ms - self.node.clock().wall_ms())).await;
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_tick_fires_once_despite_a_panic() {
    let fixture = Fixture::start().await;
    let group = Source::create(&fixture, ALICE, SourceKind::ScheduleGroup).await;
    let tick_ms = group.in_seconds(3);
    group.put("one", &group.every_minute(tick_ms)).await;
    fixture
        .0
        .despite_panic("tick", group.sleep_until(tick_ms + 2_000))
        .await;
    assert_eq!(group.drain().await, [utc_text(tick_ms)]);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn ticks_are_never_early_and_the_last_one_completes_the_schedule() {
    let fixture = Fixture::start().await;
    let group = Source::create(&fixture, ALICE, SourceKind::ScheduleGroup).await;
    let ticks = [group.in_seconds(3), group.in_seconds(63)];
    let mut schedule = group.every_minute(ticks[0]);
    schedule.end_ms = Some(ticks[1] + 1);
    group.put("kept", &schedule).await;
    schedule.deletes_after_completion = true;
    group.put("deleted", &schedule).await;
    for tick_ms in ticks {
        let fired = group.delivery.tick_statistics().fired;
        group.sleep_until(tick_ms - 1).await;
        assert_eq!(group.delivery.tick_statistics().fired, fired);
        group.sleep_until(tick_ms + 1_500).await;
        assert_eq!(group.drain().await, [tick_ms; 2].map(utc_text));
    }
    let kept = group.timer("kept").await.unwrap();
    assert_eq!((kept.next, kept.last_tick_ms), (None, Some(ticks[1])));
    assert_eq!(group.timer("deleted").await, None);
    assert_eq!(
        fixture
            .metric(r#"hikyaku_ticks_total{outcome="fired"}"#)
            .await,
        4.0
    );
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn ticks_that_are_days_late_collapse_and_shift_no_later_one() {
    let fixture = Fixture::start().await;
    let group = Source::create(&fixture, ALICE, SourceKind::ScheduleGroup).await;
    let next_ms = group.in_seconds(30);
    let start_ms = next_ms - 3 * 24 * 60 * MINUTE_MS;
    group.put("late", &group.every_minute(start_ms)).await;
    sleep(Duration::from_secs(2)).await;
    let expected: Vec<_> = (1..=15)
        .rev()
        .map(|minutes| utc_text(next_ms - minutes * MINUTE_MS))
        .collect();
    assert_eq!(group.drain().await, expected);
    assert_eq!(
        group.timer("late").await.unwrap().next,
        Some(Tick::at(next_ms))
    );
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn after_an_outage_the_newest_tick_fires_unless_it_is_too_old_and_the_others_are_counted() {
    const DAY_MS: u64 = 24 * 60 * MINUTE_MS;
    let fixture = Fixture::start().await;
    let group = Source::create(&fixture, ALICE, SourceKind::ScheduleGroup).await;
    let newest_ms = (group.in_seconds(0) / MINUTE_MS - 120) * MINUTE_MS;
    let minute = newest_ms % DAY_MS / MINUTE_MS;
    for (name, age_seconds) in [("daily", 86_400), ("urgent", 3_600)] {
        let mut daily = group.every_minute(newest_ms - 2 * DAY_MS);
        daily.expression = format!("cron({} {} * * ? *)", minute % 60, minute / 60);
        daily.target.event_age_seconds = age_seconds;
        group.put(name, &daily).await;
    }
    sleep(Duration::from_secs(2)).await;

    assert_eq!(group.drain().await, [utc_text(newest_ms)]);
    let shown = fixture
        .operate(ALICE, "DescribeSchedule", json!({ "Name": "urgent" }))
        .await;
    assert_eq!(
        (&shown["SkippedTicks"], &shown["NextTick"]),
        (&json!(2), &json!(newest_ms + DAY_MS))
    );
    assert!(
        shown["Status"]
            .as_str()
            .unwrap()
            .ends_with("2 late ticks were skipped"),
        "{shown}"
    );
    assert!(
        shown["Deliveries"]
            .to_string()
            .contains("MaximumEventAgeInSeconds"),
        "{shown}"
    );
    assert_eq!(
        fixture
            .metric(r#"hikyaku_ticks_total{outcome="skipped"}"#)
            .await,
        4.0
    );
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_operator_keeps_the_phase_of_a_rate() {
    let fixture = Fixture::start().await;
    let group = Source::create(&fixture, ALICE, SourceKind::ScheduleGroup).await;
    let write = async |operation, attributes| {
        fixture
            .operate(
                ALICE,
                operation,
                json!({ "Name": "s", "Attributes": attributes }),
            )
            .await;
        sleep(Duration::from_secs(40)).await;
        (
            group.drain().await.len(),
            group.timer("s").await.unwrap().next,
        )
    };
    let (fired, next) = write(
        "CreateSchedule",
        json!({ "ScheduleExpression": "rate(1 day)", "Target": QUEUE }),
    )
    .await;
    assert_eq!(fired, 1);
    for description in ["within a minute", "later", "again"] {
        assert_eq!(
            write("UpdateSchedule", json!({ "Description": description })).await,
            (0, next)
        );
    }
    assert_eq!(
        write(
            "UpdateSchedule",
            json!({ "ScheduleExpression": "rate(2 days)" })
        )
        .await
        .0,
        1
    );
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_ticks_of_a_suspended_tenant_wait_without_counting_as_late() {
    let fixture = Fixture::start().await;
    let group = Source::create(&fixture, BOB, SourceKind::ScheduleGroup).await;
    let at_ms = group.in_seconds(3);
    group.put("held", &group.once(at_ms)).await;
    fixture.set_state(BOB, TenantState::Suspended).await;
    sleep(Duration::from_secs(10)).await;
    assert_eq!(group.timer("held").await.unwrap().last_tick_ms, None);
    assert_eq!(fixture.metric(LATENESS).await, 0.0);
    fixture.set_state(BOB, TenantState::Active).await;
    sleep(Duration::from_secs(2)).await;
    assert_eq!(group.drain().await, [utc_text(at_ms)]);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_full_tenant_gets_its_ticks_once_it_consumes_although_schedules_fill_its_limit() {
    let fixture = Fixture::start().await;
    let group = Source::create(&fixture, BOB, SourceKind::ScheduleGroup).await;
    let filler = "x".repeat(200);
    fixture
        .operate(
            BOB,
            "SendMessage",
            json!({ "QueueUrl": QUEUE, "MessageBody": filler }),
        )
        .await;
    let at_ms = group.in_seconds(3);
    group.put_many(8, &group.once(at_ms)).await;
    fixture.set_limit(BOB, Limit::StoredBytes, Some(200)).await;
    sleep(Duration::from_secs(10)).await;
    assert_eq!(group.delivery.tick_statistics().fired, 0);
    assert_eq!(fixture.metric(LATENESS).await, 0.0);
    assert!(
        group
            .reason_of_delay()
            .await
            .contains("limit of stored bytes")
    );
    assert_eq!(group.drain().await, [filler]);
    sleep(Duration::from_secs(20)).await;
    assert_eq!(group.drain().await, [at_ms; 8].map(utc_text));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn unreadable_definitions_are_postponed_and_block_no_other() {
    let fixture = Fixture::start().await;
    let group = Source::create(&fixture, ALICE, SourceKind::ScheduleGroup).await;
    let at_ms = group.in_seconds(3);
    let broken = (0..400).map(async |number| {
        group
            .put_bytes(&number.to_string(), at_ms - 1, b"?".to_vec())
            .await
    });
    join_all(broken).await;
    group.put("good", &group.once(at_ms)).await;
    group.sleep_until(at_ms + 1_500).await;
    assert_eq!(group.drain().await, [utc_text(at_ms)]);
    let next = group.timer("0").await.unwrap().next.unwrap();
    assert!(next.at_ms == at_ms - 1 && next.due_ms > at_ms, "{next:?}");
    assert!(group.reason_of_delay().await.contains("cannot be read"));
    assert!(group.delivery.tick_statistics().postponed >= 400);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_burst_of_several_commands_fires_each_tick_once() {
    const BURST: usize = 600;
    let fixture = Fixture::start().await;
    let group = Source::create(&fixture, ALICE, SourceKind::ScheduleGroup).await;
    let at_ms = group.in_seconds(5);
    group.put_many(BURST, &group.once(at_ms)).await;
    group.sleep_until(at_ms + 3_000).await;
    let request = json!({ "QueueUrl": QUEUE, "AttributeNames": ["All"] });
    let counts = fixture.operate(ALICE, "GetQueueAttributes", request).await;
    assert_eq!(
        counts["Attributes"]["ApproximateNumberOfMessages"],
        BURST.to_string()
    );
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_later_tick_of_another_tenant_overtakes_a_burst() {
    const BURST: usize = 2_000;
    let fixture = Fixture::start().await;
    let busy = Source::create(&fixture, ALICE, SourceKind::ScheduleGroup).await;
    let quiet = Source::create(&fixture, BOB, SourceKind::ScheduleGroup).await;
    let (delivery, at_ms) = (busy.delivery, busy.in_seconds(5));
    busy.put_many(BURST, &busy.once(at_ms)).await;
    quiet
        .put_bytes("one", at_ms + 1, quiet.once(at_ms).encode())
        .await;
    let receive = json!({ "QueueUrl": QUEUE, "WaitTimeSeconds": 20 });
    let received = fixture.operate(BOB, "ReceiveMessage", receive).await;
    assert_eq!(received["Messages"][0]["Body"], utc_text(at_ms));
    let statistics = delivery.tick_statistics();
    assert!(statistics.fired < BURST as u64, "{statistics:?}");
    sleep(Duration::from_secs(4)).await;
    let counts = json!({ "QueueUrl": QUEUE, "AttributeNames": ["All"] });
    let counts = fixture.operate(ALICE, "GetQueueAttributes", counts).await;
    assert_eq!(
        counts["Attributes"]["ApproximateNumberOfMessages"],
        BURST.to_string()
    );
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_timer_of_a_rule_follows_its_changes() {
    let fixture = Fixture::start().await;
    let bus = Source::create(&fixture, ALICE, SourceKind::Bus).await;
    let change = async |change| {
        let key = RuleKey {
            bus: bus.record.descriptor.id,
            name: "rule".to_owned(),
        };
        bus.node.change_rule(key, change).await.unwrap();
        sleep(Duration::from_secs(2)).await;
        bus.timer("rule").await
    };
    let put = |expression: &str| RuleChange::Put {
        definition: Rule::default().encode(),
        schedule: Some(expression.to_owned()),
        is_enabled: true,
        tags: BTreeMap::new(),
    };
    let daily = change(put("cron(0 0 * * ? *)")).await.unwrap();
    assert_eq!(change(put("cron(0 0 * * ? *)")).await, Some(daily));
    let first_ms = change(put("rate(1 minute)"))
        .await
        .unwrap()
        .next
        .unwrap()
        .at_ms;
    // Without a target, it waits for a minute.
    assert!(first_ms <= bus.in_seconds(0));
    bus.sleep_until(first_ms + MINUTE_MS + 3_000).await;
    let fired = bus.timer("rule").await.unwrap();
    assert_eq!(
        (fired.last_tick_ms, fired.next),
        (
            Some(first_ms + MINUTE_MS),
            Some(Tick::at(first_ms + 2 * MINUTE_MS))
        )
    );
    assert_eq!(change(RuleChange::SetEnabled(false)).await, None);
    assert!(change(RuleChange::SetEnabled(true)).await.is_some());
    assert_eq!(change(RuleChange::Remove).await, None);

    // A former leader's delayed put.
    bus.put_bytes("rule", first_ms, b"orphan".to_vec()).await;
    sleep(Duration::from_secs(2)).await;
    assert_eq!(bus.timer("rule").await, None);
    assert_eq!(bus.delivery.tick_statistics().fired, 2);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_tick_waits_until_all_its_copies_fit_and_blocks_no_other() {
    let fixture = Fixture::start().await;
    let group = Source::create(&fixture, BOB, SourceKind::ScheduleGroup).await;
    let topic = fixture.topic(BOB, "t").await;
    for number in 0..10 {
        let queue = fixture.queue(BOB, &format!("q{number}"), &topic).await;
        fixture.subscribe(BOB, &topic, &queue).await;
    }
    fixture
        .set_limit(BOB, Limit::StoredBytes, Some(20_000))
        .await;
    let at_ms = group.in_seconds(3);
    let mut wide = group.once(at_ms);
    (wide.target.arn, wide.target.input) = (topic, Some("x".repeat(10_000)));
    group.put("a", &wide).await;
    group.put("b", &group.once(at_ms)).await;

    sleep(Duration::from_secs(10)).await;
    assert_eq!(group.drain().await, [utc_text(at_ms)]);
    assert!(fixture.charge(BOB).await.total() < 20_000);

    fixture.set_limit(BOB, Limit::StoredBytes, None).await;
    sleep(Duration::from_secs(20)).await;
    assert_eq!(fixture.drain(BOB, "q9").await.len(), 1);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_queue_that_deduplicates_honours_the_id_of_a_tick() {
    for (window, expected) in [("", 2), ("600", 1)] {
        let fixture = Fixture::start().await;
        let group = Source::create(&fixture, ALICE, SourceKind::ScheduleGroup).await;
        fixture.operate(ALICE, "SetQueueAttributes", json!({ "QueueUrl": QUEUE, "Attributes": { "Hikyaku.DeduplicationSeconds": window } })).await;
        let tick_ms = group.in_seconds(3);
        let url = format!("http://queues.example/{}/{QUEUE}", ALICE.tenant);
        let mut schedule = group.every_minute(tick_ms);
        schedule.target.arn = "arn:aws:scheduler:::aws-sdk:sqs:sendMessage".to_owned();
        schedule.target.input = Some(
            json!({ "QueueUrl": url, "MessageBody": "m", "MessageDeduplicationId": "daily" })
                .to_string(),
        );
        group.put("one", &schedule).await;
        group.sleep_until(tick_ms + MINUTE_MS + 2_000).await;
        assert_eq!(group.drain().await.len(), expected);
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn copies_through_another_tenants_topic_delay_only_the_ticks_for_that_tenant() {
    const TICKS: usize = 8;
    let fixture = Fixture::start().await;
    let group = Source::create(&fixture, ALICE, SourceKind::ScheduleGroup).await;
    let topic = create_topic_of_bob(&fixture).await;
    let tick_ms = group.in_seconds(4);
    let mut for_bob = group.once(tick_ms);
    for_bob.target.arn = topic;
    for number in 0..TICKS {
        group.put(&format!("bob-{number}"), &for_bob).await;
    }
    group.put_many(TICKS, &group.once(tick_ms + 2_000)).await;

    group.sleep_until(tick_ms - 100).await;
    // These copies take 8 s.
    let copies = LaneCopies {
        owner: tenant(BOB),
        count: 40_000,
        is_skippable: false,
    };
    group.node.pace_copies(tenant(ALICE), &[copies]).unwrap();

    group.sleep_until(tick_ms + 3_500).await;
    assert_eq!(group.drain().await.len(), TICKS);
    assert!(fixture.drain(BOB, "subscriber").await.is_empty());
    group.sleep_until(tick_ms + 12_000).await;
    assert_eq!(fixture.drain(BOB, "subscriber").await.len(), TICKS);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_tick_for_a_paced_topic_fires_long_before_it_can_expire() {
    let fixture = Fixture::start().await;
    let group = Source::create(&fixture, ALICE, SourceKind::ScheduleGroup).await;
    let topic = create_topic_of_bob(&fixture).await;
    let tick_ms = group.in_seconds(4);
    let mut schedule = group.once(tick_ms);
    schedule.target.arn = topic;
    schedule.target.event_age_seconds = 60;
    group.put("urgent", &schedule).await;

    group.sleep_until(tick_ms - 100).await;
    // These copies take 100 s.
    let copies = LaneCopies {
        owner: tenant(BOB),
        count: 500_000,
        is_skippable: false,
    };
    group.node.pace_copies(tenant(ALICE), &[copies]).unwrap();

    group.sleep_until(tick_ms + 25_000).await;
    assert!(fixture.drain(BOB, "subscriber").await.is_empty());
    group.sleep_until(tick_ms + 33_000).await;
    assert_eq!(fixture.drain(BOB, "subscriber").await.len(), 1);
}

/// Returns the ARN of a topic that is open to all tenants, and that delivers to Bob's queue `subscriber`.
async fn create_topic_of_bob(fixture: &Fixture) -> String {
    let members = json!({ "Name": "inbound", "Attributes": open_to_all("sns:Publish") });
    let topic = fixture.sns(BOB, "CreateTopic", members).await["TopicArn"].take();
    let topic = topic.as_str().unwrap();
    let subscriber = fixture.queue(BOB, "subscriber", topic).await;
    fixture.subscribe(BOB, topic, &subscriber).await;
    topic.to_owned()
}
