//! Compares cron with the `croner` library. That has other rules for daylight saving, so it only matches local times, and
//! the test applies AWS's rules by watching a zone's clock minute by minute.

use std::collections::BTreeSet;
use std::iter::successors;

use croner::Cron;
use croner::parser::CronParser;
use hikyaku_scheduler::expression::{Expression, Zone};
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

use crate::ms;

const MINUTE_MS: u64 = 60_000;
const DAY_MS: u64 = 1_440 * MINUTE_MS;

/// Changes at night, at midnight, by half an hour, by two hours, and by a whole day in 2011.
const ZONES: &[&str] = &[
    "America/New_York",
    "Europe/Stockholm",
    "Europe/Dublin",
    "America/Santiago",
    "America/Havana",
    "Australia/Lord_Howe",
    "Pacific/Chatham",
    "Antarctica/Troll",
    "Pacific/Apia",
];

/// A field in any form that the library has too: its ranges do not wrap.
fn field(min: u32, max: u32) -> BoxedStrategy<String> {
    let item = (min..=max, min..=max, 1..=max - min, 0..5).prop_map(|(one, other, step, form)| {
        let (first, last) = (one.min(other), one.max(other));
        match form {
            0 => one.to_string(),
            1 => format!("{first}-{last}"),
            2 => format!("{first}-{last}/{step}"),
            3 => format!("{first}/{step}"),
            _ => format!("*/{step}"),
        }
    });
    prop_oneof![1 => Just("*".to_owned()), 3 => vec(item, 1..4).prop_map(|items| items.join(","))]
        .boxed()
}

fn fields() -> impl Strategy<Value = String> {
    let day = prop_oneof![
        field(1, 31),
        "L|LW|10,L",
        (1..=31).prop_map(|day| format!("{day}W"))
    ];
    let weekday = prop_oneof![
        field(1, 7),
        "[1-7]L",
        "[1-7]#[1-5]",
        "MON-FRI|SUN|SAT|TUE,WED,THU"
    ];
    let month = prop_oneof![
        field(1, 12),
        "JAN|FEB-APR|MAY,JUN|JUL|AUG-OCT|SEP|NOV|DEC|MAR"
    ];
    let year = r"\*|20[2-4][0-9]|202[0-9]-20[3-9][0-9](/[1-9])?";
    (
        field(0, 59),
        field(0, 23),
        day,
        month,
        weekday,
        year,
        any::<bool>(),
    )
        .prop_map(
            |(minute, hour, day, month, weekday, year, is_weekly)| match is_weekly {
                true => format!("{minute} {hour} ? {month} {weekday} {year}"),
                false => format!("{minute} {hour} {day} {month} ? {year}"),
            },
        )
}

fn parse_both(fields: &str) -> (Expression, Cron) {
    let parser = CronParser::builder()
        .alternative_weekdays(true)
        .sloppy_ranges(true)
        .build();
    (
        Expression::parse(&format!("cron({fields})")).expect(fields),
        parser.parse(&format!("0 {fields}")).expect(fields),
    )
}

fn local(zone: &TimeZone, time_ms: u64) -> DateTime {
    zone.to_datetime(Timestamp::from_millisecond(time_ms as i64).expect("a time in range"))
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn generated_expressions_have_the_same_ticks(
        fields in fields(),
        starts in vec(1_600_000_000..2_300_000_000_u64, 6),
    ) {
        let (ours, theirs) = parse_both(&fields);
        for start_seconds in starts {
            let next = |after_ms: &u64| ours.next_after(*after_ms, 0, &Zone::UTC);
            for after_ms in successors(Some(start_seconds * 1_000), next).take(4) {
                let after = local(&TimeZone::UTC, after_ms);
                let expected = theirs.find_next_occurrence(&after, false).ok();
                let found = next(&after_ms).map(|tick_ms| local(&TimeZone::UTC, tick_ms));
                prop_assert_eq!(found, expected.filter(|tick| tick.year() < 2200), "after {}", after);
            }
        }
    }

    #[test]
    fn days_on_which_clocks_change_have_the_same_ticks(
        name in select(ZONES),
        change in prop_oneof![0..3_usize, 0..80_usize],
        minute in field(0, 59),
        hour in prop_oneof![field(0, 23), "[0-3]|23"],
    ) {
        let (ours, theirs) = parse_both(&format!("{minute} {hour} * * ? *"));
        let (zone, clock) = (Zone::parse(name).unwrap(), TimeZone::get(name).unwrap());
        let since = Timestamp::from_millisecond(ms("2011-12-01T00:00Z") as i64).unwrap();
        let change = clock.following(since).take(change + 1).last().unwrap();
        let change_ms = change.timestamp().as_millisecond() as u64;
        let period = change_ms - DAY_MS / 4..change_ms + DAY_MS;

        let mut shown = BTreeSet::new();
        let minutes = period.clone().step_by(MINUTE_MS as usize);
        let expected: BTreeSet<u64> = minutes.clone().filter(|time_ms| {
            let time = local(&clock, *time_ms);
            theirs.is_time_matching(&time).unwrap() && shown.insert(time)
        }).collect();

        // A schedule can also be created between ticks, and within a repeated hour.
        for after_ms in minutes.step_by(17).chain(expected.iter().copied()) {
            let found = ours.next_after(after_ms, 0, &zone).filter(|tick_ms| period.contains(tick_ms));
            prop_assert_eq!(found, expected.range(after_ms + 1..).next().copied(), "after {}", zone.format(after_ms));
        }
    }
}
