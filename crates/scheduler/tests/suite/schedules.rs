//! The stored definition, and the ticks that follow from its dates and its window.

use hikyaku_aws::error::{AwsError, CommonCode};
use hikyaku_scheduler::error::SchedulerError;
use hikyaku_scheduler::schedule::Schedule;
use hikyaku_scheduler::target::{EventParameters, Target};
use hikyaku_scheduler::timetable::{Tick, Timetable};
use proptest::prelude::*;

const MINUTE: u64 = 60_000;
/// 2026-01-01T00:00:00Z.
const NOW: u64 = 1_767_225_600_000;

fn schedule(expression: &str) -> Schedule {
    Schedule {
        expression: expression.to_owned(),
        timezone: "UTC".to_owned(),
        modified_ms: NOW,
        ..Schedule::default()
    }
}

fn timetable(schedule: &Schedule, name: &str) -> Timetable {
    schedule
        .timetable(&schedule.arn("000000000000", "default", name))
        .expect("a valid schedule")
}

fn minutes_from_now(tick: Option<Tick>) -> Option<i64> {
    tick.map(|tick| (tick.tick_ms as i64 - NOW as i64) / MINUTE as i64)
}

#[test]
fn the_first_format_stays_readable() {
    let stored = concat!(
        "\x01",
        r#"{"region":"r","base_url":"u","created_ms":1,"modified_ms":2,"expression":"e","timezone":"z","start_ms":3,"#,
        r#""end_ms":4,"window_minutes":5,"deletes_after_completion":true,"description":"d\n","kms_key_arn":"k","#,
        r#""target":{"arn":"a","role_arn":"o","dead_letter_arn":"l","message_group":"g","#,
        r#""event":{"source":"s","detail_type":"t"},"retry_attempts":6,"event_age_seconds":7}}"#,
        "\nin\n\"put",
    );
    let schedule = Schedule {
        region: "r".into(),
        base_url: "u".into(),
        created_ms: 1,
        modified_ms: 2,
        origin_ms: None,
        client_token: None,
        expression: "e".into(),
        timezone: "z".into(),
        start_ms: Some(3),
        end_ms: Some(4),
        window_minutes: Some(5),
        deletes_after_completion: true,
        description: Some("d\n".into()),
        kms_key_arn: Some("k".into()),
        target: Target {
            arn: "a".into(),
            role_arn: "o".into(),
            input: Some("in\n\"put".into()),
            dead_letter_arn: Some("l".into()),
            message_group: Some("g".into()),
            event: Some(EventParameters {
                source: "s".into(),
                detail_type: "t".into(),
            }),
            retry_attempts: 6,
            event_age_seconds: 7,
        },
    };
    assert_eq!(schedule.encode(), stored.as_bytes());
    assert_eq!(Schedule::decode(stored.as_bytes()), Ok(schedule));
    assert!(Schedule::decode(stored.replace('\x01', "\x02").as_bytes()).is_err());
    assert!(Schedule::decode(b"").is_err());
}

proptest! {
    #[test]
    fn any_text_survives_storage(description: Option<String>, input in proptest::option::of("(?s).+")) {
        let mut schedule = Schedule { description, ..Schedule::default() };
        schedule.target.input = input;
        prop_assert_eq!(Schedule::decode(&schedule.encode()), Ok(schedule));
    }
}

#[test]
fn the_first_tick_follows_the_start_and_the_last_fired_tick() {
    for (expression, start_ms, last_fired_ms, expected) in [
        ("rate(1 hour)", None, None, Some(0)),
        ("rate(1 hour)", None, Some(NOW + 2_000), Some(60)),
        ("rate(1 hour)", Some(NOW), None, Some(0)),
        ("rate(1 hour)", Some(NOW + 5 * MINUTE - 500), None, Some(5)),
        ("rate(1 hour)", Some(NOW - 70 * MINUTE), None, Some(50)),
        ("cron(0 * * * ? *)", None, None, Some(60)),
        (
            "cron(0 * * * ? *)",
            Some(NOW + 120 * MINUTE),
            None,
            Some(120),
        ),
        ("at(2025-12-31T23:00:00)", Some(NOW), None, Some(-60)),
        ("at(2026-01-01T00:00:00)", None, Some(NOW), None),
    ] {
        let schedule = Schedule {
            start_ms,
            ..schedule(expression)
        };
        let first = timetable(&schedule, "s").first(NOW + 700, last_fired_ms);
        assert_eq!(minutes_from_now(first), expected, "{schedule:?}");
    }
}

#[test]
fn an_outage_drops_only_ticks_that_are_15_minutes_late_and_shifts_none() {
    for (window_minutes, outage, next) in [
        (None, 14, 0),
        (None, 21, 7),
        (None, 23, 14),
        (None, 4_320, 4_312),
        (Some(60), 74, 0),
    ] {
        let schedule = Schedule {
            window_minutes,
            ..schedule("rate(7 minutes)")
        };
        let fires = timetable(&schedule, "s").catch_up(NOW, NOW + outage * MINUTE);
        assert_eq!(
            (fires.tick_ms, u64::from(fires.skipped)),
            (NOW + next * MINUTE, next / 7),
            "{outage}"
        );
    }
}

#[test]
fn a_window_spreads_schedules_and_ticks_evenly_and_ends_with_the_schedule() {
    let mut schedule = Schedule {
        window_minutes: Some(4),
        ..schedule("rate(1 minute)")
    };
    let minute_of = |schedule: &Schedule, name: u64, tick: u64| {
        let tick = timetable(schedule, &name.to_string())
            .at(NOW + tick * MINUTE, NOW + tick * MINUTE)
            .unwrap();
        ((tick.due_ms - tick.tick_ms) / MINUTE) as usize
    };
    let mut counts = [[0; 4]; 2];
    for number in 0..1_000 {
        counts[0][minute_of(&schedule, number, 0)] += 1;
        counts[1][minute_of(&schedule, 0, number)] += 1;
    }
    assert!(
        counts
            .as_flattened()
            .iter()
            .all(|count| (200..300).contains(count)),
        "{counts:?}"
    );

    schedule.end_ms = Some(NOW + MINUTE);
    assert!((0..50).all(|name| minute_of(&schedule, name, 0) == 0));
    assert_eq!(timetable(&schedule, "s").after(NOW), None);
}

#[test]
fn temporary_failures_have_the_errors_that_sdks_retry() {
    for (code, name, status) in [
        (CommonCode::Throttling, "ThrottlingException", 429),
        (CommonCode::InternalError, "InternalServerException", 500),
        (
            CommonCode::ServiceUnavailable,
            "InternalServerException",
            500,
        ),
    ] {
        let shape = SchedulerError::from(AwsError::new(code, "")).code.shape();
        assert_eq!((shape.name, shape.status), (name, status));
    }
}

#[test]
fn an_updated_rate_does_not_wait_for_an_origin_from_wrong_clocks() {
    let schedule = Schedule {
        origin_ms: Some(NOW + 550 * MINUTE),
        ..schedule("rate(1 hour)")
    };
    let first = timetable(&schedule, "s").first(NOW, None);
    assert_eq!(minutes_from_now(first), Some(10));
}

#[test]
fn a_rate_has_ticks_before_its_origin_only_while_that_origin_is_in_the_future() {
    let origin_ms = NOW + 550 * MINUTE;
    let schedule = Schedule {
        origin_ms: Some(origin_ms),
        ..schedule("rate(1 hour)")
    };
    let timetable = timetable(&schedule, "s");
    let tick_ms = NOW + 10 * MINUTE;
    assert_eq!(
        minutes_from_now(timetable.at(tick_ms, tick_ms + MINUTE)),
        Some(10)
    );
    assert_eq!(timetable.at(tick_ms, origin_ms), None);
}
