//! Machines that sleep, wall clocks that are changed, and stops of the whole cluster.

use std::io;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::BoxFuture;
use hikyaku_cluster::{Clock, ConditionKind, Node, Outgoing, SystemClock, TimeNote, TimeNotes};
use hikyaku_metadata::{Attributes, Feature, SetPlan, SettingsPatch, TenantId, UpdateTenant};
use hikyaku_queue::{Command, Reply};
use hikyaku_storage::{CrashKind, SimDisk};
use hikyaku_test_node::NodeBuilder;
use hikyaku_test_support::wait::Wait;

use super::support::{
    Expect, bodies, command, hosted, message, ordered, queue, queue_with, receive_operation, send,
    start_ready, start_with_queue, try_send, up_to,
};

const MINUTE_MS: u64 = 60_000;
const HOUR_MS: u64 = 60 * MINUTE_MS;
const DAY_MS: u64 = 24 * HOUR_MS;

/// The wall clock when the machine is switched on, in ms since the epoch.
const START_MS: u64 = 1_760_000_000_000;

/// A machine with its disk. Its clocks show more than those of the runtime.
struct Machine {
    disk: Arc<SimDisk>,
    clocks: Arc<Clocks>,
    notes: Arc<Notes>,
    is_development: bool,
}

struct Clocks {
    awake: SystemClock,
    slept_ms: AtomicU64,
    wall_ahead_ms: AtomicU64,
}

impl Clock for Clocks {
    fn elapsed(&self) -> Duration {
        let slept_ms = self.slept_ms.load(Ordering::Relaxed);
        self.awake.elapsed() + Duration::from_millis(slept_ms)
    }

    fn wall_ms(&self) -> u64 {
        let ahead_ms = self.wall_ahead_ms.load(Ordering::Relaxed);
        START_MS + ahead_ms + self.elapsed().as_millis() as u64
    }
}

#[derive(Default)]
struct Notes(Mutex<Option<TimeNote>>);

impl TimeNotes for Notes {
    fn load(&self) -> io::Result<Option<TimeNote>> {
        Ok(self.0.lock().expect("no panic under this lock").clone())
    }

    fn store(&self, note: TimeNote) -> BoxFuture<'static, io::Result<()>> {
        *self.0.lock().expect("no panic under this lock") = Some(note);
        Box::pin(std::future::ready(Ok(())))
    }
}

impl Machine {
    fn new() -> Self {
        let clocks = Clocks {
            awake: SystemClock::new(),
            slept_ms: AtomicU64::new(0),
            wall_ahead_ms: AtomicU64::new(0),
        };
        Self {
            disk: Arc::new(SimDisk::new(1)),
            clocks: Arc::new(clocks),
            notes: Arc::default(),
            is_development: false,
        }
    }

    /// The machine of a development server, which accepts an outage at once.
    fn for_development() -> Self {
        Self {
            is_development: true,
            ..Self::new()
        }
    }

    async fn start(&self) -> Arc<Node> {
        let mut builder = NodeBuilder::standalone(&self.disk);
        builder.clock = Arc::clone(&self.clocks) as _;
        builder.time_notes = Some(Arc::clone(&self.notes) as _);
        builder.settings.accepts_outages = self.is_development;
        start_ready(builder).await
    }

    fn sleep(&self, ms: u64) {
        self.clocks.slept_ms.fetch_add(ms, Ordering::Relaxed);
    }

    fn set_wall_clock(&self, ahead_ms: u64) {
        self.clocks.wall_ahead_ms.store(ahead_ms, Ordering::Relaxed);
    }

    fn lose_power(&mut self) {
        self.disk = Arc::new(self.disk.crash(CrashKind::PowerCut));
    }
}

fn retention(ms: u64) -> Attributes {
    Attributes {
        retention_ms: Some(ms),
        ..Attributes::default()
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn what_is_sent_after_a_sleep_has_its_whole_life() {
    let mut machine = Machine::new();
    let node = machine.start().await;
    let orders = queue_with(&node, "orders", false, retention(12 * HOUR_MS)).await;
    machine.sleep(14 * HOUR_MS);
    let woken_ms = machine.clocks.wall_ms();
    send(&node, &orders, vec![message(1)]).await;
    drop(node);
    machine.lose_power();

    let node = machine.start().await;
    let received = node.received(&orders, up_to(10)).await;
    assert_eq!(bodies(&received), [1]);
    assert!(received[0].sent_at_ms.abs_diff(woken_ms) < MINUTE_MS);
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn sleep_counts_for_what_was_sent_before() {
    let machine = Machine::new();
    let node = machine.start().await;
    let orders = queue_with(&node, "orders", false, retention(4 * DAY_MS)).await;
    send(&node, &orders, vec![message(1)]).await;
    machine.sleep(5 * DAY_MS);
    send(&node, &orders, vec![message(2)]).await;
    let received = node.received(&orders, up_to(10)).await;
    assert_eq!(bodies(&received), [2]);
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_wrong_wall_clock_at_the_first_start_is_forgotten_when_the_correction_is_accepted() {
    let machine = Machine::new();
    machine.set_wall_clock(365 * DAY_MS);
    let node = machine.start().await;
    let orders = queue(&node, "orders", false).await;
    send(&node, &orders, vec![message(1)]).await;
    machine.set_wall_clock(0);
    tokio::time::sleep(Duration::from_secs(2)).await;
    let detail = node.conditions().detail(ConditionKind::TimeUncertain);
    assert!(detail.expect("raised").contains("31536000 s back"));
    assert!(node.accept_time().await.is_empty());
    send(&node, &orders, vec![message(2)]).await;
    // The metadata use the wall clock for dates only when all members are known to understand it.
    let is_known = async || Ok(node.catalogue().formats().supports(Feature::WallClockTime));
    let risen = Wait::for_secs(600)
        .every_ms(1_000)
        .until("the level", is_known);
    risen.await.expect("the format level rises");
    let late = queue(&node, "late", false).await;
    let now_ms = machine.clocks.wall_ms();
    assert!(late.created_at_ms.abs_diff(now_ms) < MINUTE_MS);
    let received = node.received(&orders, up_to(10)).await;
    let sent: Vec<u64> = received.iter().map(|it| it.sent_at_ms).collect();
    assert!(sent[0].abs_diff(now_ms + 365 * DAY_MS) < MINUTE_MS);
    assert!(sent[1].abs_diff(now_ms) < MINUTE_MS, "{sent:?}, {now_ms}");
    assert!(received[1].first_received_at_ms >= sent[1]);
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_stop_of_a_development_server_costs_no_message_and_ends_deduplication() {
    let machine = Machine::for_development();
    let node = machine.start().await;
    let orders = queue_with(&node, "orders.fifo", true, retention(4 * DAY_MS)).await;
    send(&node, &orders, vec![ordered("a", 1)]).await;
    node.stop().await;
    machine.set_wall_clock(5 * DAY_MS);

    let node = machine.start().await;
    let again = try_send(&node, &orders, vec![ordered("a", 1)]).await;
    assert!(!again.expect("sent")[0].duplicate);
    let received = node.received(&orders, up_to(10)).await;
    assert_eq!(bodies(&received), [1, 1]);
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_power_cut_in_the_first_minute_counts_as_time() {
    let mut machine = Machine::new();
    let node = machine.start().await;
    let orders = queue(&node, "orders.fifo", true).await;
    send(&node, &orders, vec![ordered("a", 1)]).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    drop(node);
    machine.lose_power();
    machine.set_wall_clock(6 * MINUTE_MS);

    let node = machine.start().await;
    let again = try_send(&node, &orders, vec![ordered("a", 1)]).await;
    assert!(!again.expect("sent")[0].duplicate);
    node.stop().await;
}

/// A node that has just got a partition, or whose disk is full, has no note of it or an old one.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_outage_counts_as_time_with_a_missing_or_old_note() {
    for keeps_old_note in [false, true] {
        let mut machine = Machine::new();
        let node = machine.start().await;
        tokio::time::sleep(Duration::from_secs(5)).await;
        let old_note = machine.notes.load().expect("it is in memory");
        machine.sleep(HOUR_MS);
        let orders = queue(&node, "orders.fifo", true).await;
        send(&node, &orders, vec![ordered("a", 1)]).await;
        drop(node);
        machine.lose_power();
        machine.notes = Arc::new(Notes(Mutex::new(old_note.filter(|_| keeps_old_note))));
        machine.set_wall_clock(6 * MINUTE_MS);

        let node = machine.start().await;
        let again = try_send(&node, &orders, vec![ordered("a", 1)]).await;
        assert!(!again.expect("sent")[0].duplicate, "{keeps_old_note}");
        node.stop().await;
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_outage_counts_as_time_after_a_crash_in_the_first_second_of_a_cluster() {
    let mut machine = Machine::new();
    let node = machine.start().await;
    let orders = queue(&node, "orders.fifo", true).await;
    send(&node, &orders, vec![ordered("a", 1)]).await;
    drop(node);
    machine.lose_power();
    machine.notes = Arc::default();
    machine.set_wall_clock(6 * MINUTE_MS);

    let node = machine.start().await;
    let again = try_send(&node, &orders, vec![ordered("a", 1)]).await;
    assert!(!again.expect("sent")[0].duplicate);
    node.stop().await;
}

/// Volumes of the first release have no note.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn without_a_note_the_time_goes_on_from_the_last_entry() {
    let mut machine = Machine::for_development();
    let node = machine.start().await;
    let orders = queue_with(&node, "orders", false, retention(DAY_MS)).await;
    send(&node, &orders, vec![message(1)]).await;
    drop(node);
    machine.lose_power();
    machine.notes = Arc::default();
    machine.set_wall_clock(30 * DAY_MS);

    let node = machine.start().await;
    send(&node, &orders, vec![message(2)]).await;
    let received = node.received(&orders, up_to(10)).await;
    assert_eq!(bodies(&received), [1, 2]);
    let now_ms = machine.clocks.wall_ms();
    assert!(received[1].sent_at_ms.abs_diff(now_ms) < MINUTE_MS);
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_first_queue_after_a_restart_with_a_corrected_clock_has_the_right_date() {
    for first_run_s in [0, 5] {
        let machine = Machine::for_development();
        machine.set_wall_clock(365 * DAY_MS);
        let node = machine.start().await;
        tokio::time::sleep(Duration::from_secs(first_run_s)).await;
        node.stop().await;
        machine.set_wall_clock(0);

        let node = machine.start().await;
        let created_ms = queue(&node, "orders", false).await.created_at_ms;
        let error_ms = created_ms.abs_diff(machine.clocks.wall_ms());
        assert!(error_ms < MINUTE_MS, "after {first_run_s} s: {error_ms}");
        node.stop().await;
    }
}

/// Its first attempt may have taken messages, so an empty response could hide a delivery.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_receive_that_arrives_after_its_deadline_is_late_even_if_the_queue_is_empty() {
    let (node, orders) = start_with_queue().await;
    let partition = orders.descriptor.visited().next().expect("it has one");
    assert!(node.received(&orders, up_to(1)).await.is_empty());
    let handle = hosted(&node, partition);
    let now_ms = handle.now_ms().expect("it leads");
    for (not_after, expected) in [
        (now_ms - 1, Reply::Late),
        (u64::MAX, Reply::Received(Vec::new())),
    ] {
        let command = Command {
            not_after,
            ..command(&orders, not_after.into(), receive_operation(1))
        };
        let response = handle.submit(command, Vec::new(), None, None, false).await;
        assert_eq!(response.expect("served").reply, expected);
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_long_delay_that_begins_during_a_held_step_is_not_shortened_by_it() {
    let machine = Machine::new();
    let node = machine.start().await;
    tokio::time::sleep(Duration::from_secs(5)).await;
    let orders = queue(&node, "orders", false).await;
    let delayed = || {
        vec![Outgoing {
            delay_ms: Some(30 * MINUTE_MS),
            ..message(1)
        }]
    };
    machine.set_wall_clock(DAY_MS);
    send(&node, &orders, delayed()).await;
    assert!(node.accept_time().await.is_empty());
    for (minutes, expected) in [(29, &[][..]), (2, &[1])] {
        machine.sleep(minutes * MINUTE_MS);
        tokio::time::sleep(Duration::from_secs(2)).await;
        assert_eq!(bodies(&node.received(&orders, up_to(10)).await), expected);
    }
    node.stop().await;
}

fn delayed_by(delay_ms: u64, message: Outgoing) -> Vec<Outgoing> {
    vec![Outgoing {
        delay_ms: Some(delay_ms),
        ..message
    }]
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_step_from_before_a_restart_is_no_outage() {
    for step_ms in [10 * MINUTE_MS, 14 * HOUR_MS] {
        for mut machine in [Machine::new(), Machine::for_development()] {
            let case = format!("{step_ms} ms, development: {}", machine.is_development);
            let node = machine.start().await;
            tokio::time::sleep(Duration::from_secs(5)).await;
            let orders = queue(&node, "orders.fifo", true).await;
            let later = queue(&node, "later", false).await;
            machine.set_wall_clock(step_ms);
            send(&node, &later, delayed_by(20 * MINUTE_MS, message(2))).await;
            send(&node, &orders, vec![ordered("a", 1)]).await;
            drop(node);
            machine.lose_power();

            let node = machine.start().await;
            let again = try_send(&node, &orders, vec![ordered("a", 1)]).await;
            assert!(again.expect("sent")[0].duplicate, "{case}");
            for (minutes, expected) in [(19, &[][..]), (2, &[2])] {
                machine.sleep(minutes * MINUTE_MS);
                tokio::time::sleep(Duration::from_secs(2)).await;
                let received = node.received(&later, up_to(10)).await;
                assert_eq!(bodies(&received), expected, "{case}");
            }
            node.stop().await;
        }
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_long_outage_counts_after_its_hold_and_only_for_earlier_messages() {
    let machine = Machine::new();
    let node = machine.start().await;
    tokio::time::sleep(Duration::from_secs(5)).await;
    let attributes = Attributes {
        visibility_timeout_ms: Some(12 * HOUR_MS),
        ..Attributes::default()
    };
    let orders = queue_with(&node, "orders", false, attributes).await;
    send(&node, &orders, delayed_by(2 * HOUR_MS, message(1))).await;
    send(&node, &orders, delayed_by(10 * HOUR_MS, message(3))).await;
    node.stop().await;
    machine.set_wall_clock(9 * HOUR_MS);

    let node = machine.start().await;
    send(&node, &orders, delayed_by(30 * MINUTE_MS, message(2))).await;
    for (minutes, due) in [(9, 1), (18, 2), (28, 3)] {
        for (minutes, expected) in [(minutes, &[][..]), (2, &[due])] {
            machine.sleep(minutes * MINUTE_MS);
            tokio::time::sleep(Duration::from_secs(2)).await;
            assert_eq!(bodies(&node.received(&orders, up_to(10)).await), expected);
        }
    }
    assert_eq!(node.conditions().detail(ConditionKind::TimeUncertain), None);
    node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn idle_groups_do_not_count_a_step_before_a_restart_as_an_outage() {
    for is_crash in [false, true] {
        let mut machine = Machine::new();
        let node = machine.start().await;
        tokio::time::sleep(Duration::from_secs(5)).await;
        let orders = queue(&node, "orders.fifo", true).await;
        send(&node, &orders, vec![ordered("a", 1)]).await;
        machine.set_wall_clock(10 * MINUTE_MS);
        if is_crash {
            tokio::time::sleep(Duration::from_secs(3)).await;
            drop(node);
            machine.lose_power();
        } else {
            node.stop().await;
        }

        let node = machine.start().await;
        let again = try_send(&node, &orders, vec![ordered("a", 1)]).await;
        assert!(again.expect("sent")[0].duplicate, "crash: {is_crash}");
        let later = queue(&node, "later", false).await;
        let passed_ms = later.created_at_ms.abs_diff(orders.created_at_ms);
        assert!(passed_ms < MINUTE_MS, "crash: {is_crash}, {passed_ms} ms");
        node.stop().await;
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_plan_that_is_assigned_during_a_held_outage_starts_at_the_real_time() {
    for is_real in [true, false] {
        let machine = Machine::new();
        let node = machine.start().await;
        tokio::time::sleep(Duration::from_secs(5)).await;
        let plan = SetPlan {
            name: "pro".to_owned(),
            limits: Some(hikyaku_metadata::Limits::default()),
        };
        node.control().execute(plan).await.unwrap().unwrap();
        node.stop().await;
        machine.set_wall_clock(9 * HOUR_MS);

        let node = machine.start().await;
        let update = UpdateTenant {
            tenant: TenantId::DEFAULT,
            patch: SettingsPatch {
                plan: Some(Some("pro".to_owned())),
                ..SettingsPatch::default()
            },
        };
        node.control().execute(update).await.unwrap().unwrap();
        if is_real {
            assert!(node.accept_time().await.is_empty());
        } else {
            machine.set_wall_clock(0);
        }
        tokio::time::sleep(Duration::from_secs(5)).await;
        let tenant = node.catalogue().tenant(TenantId::DEFAULT).unwrap();
        let error_ms = tenant.plans.start_ms().abs_diff(machine.clocks.wall_ms());
        assert!(error_ms < MINUTE_MS, "real: {is_real}, {error_ms} ms");
        node.stop().await;
    }
}
