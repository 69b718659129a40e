//! Scripts for queues with caps, rates and deduplication windows, which come and go among all other options.

use hikyaku_queue::{ExtensionTag, Extensions, LimitUsage, QueueOptions, TurnCommand};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};

use crate::option_script::{initial_options, scripts_of, step_with_options};
use crate::script::{Entry, QUEUES, Setting, Step, sending};
use crate::support::{MINUTE, SECOND};

/// Each option with three values, low enough for a script to reach. Some tokens are due between two milliseconds.
const LIMITS: [(ExtensionTag, [&str; 3]); 5] = [
    (QueueOptions::MAX_IN_FLIGHT, ["1", "4", "12"]),
    (QueueOptions::MAX_IN_FLIGHT_PER_GROUP, ["1", "2", "5"]),
    (QueueOptions::RATE, ["3/1", "7/30:5", "1/900:20"]),
    (QueueOptions::RATE_PER_GROUP, ["3/2", "1/20:3", "1/900:4"]),
    (QueueOptions::DEDUPLICATION, ["1", "60", "3600"]),
];

/// The options that each queue starts with. Priorities come only later, because their messages have no group limits.
pub fn initial_limits() -> impl Strategy<Value = Vec<Extensions>> {
    let choices = vec(prop::option::of(0..3_usize), LIMITS.len());
    (
        initial_options(),
        vec((any::<bool>(), choices), QUEUES.len()),
    )
        .prop_map(|(mut blocks, queues)| {
            for (block, (has_other_options, choices)) in blocks.iter_mut().zip(queues) {
                match has_other_options {
                    true => block.set(QueueOptions::PRIORITIES, None),
                    false => *block = Extensions::default(),
                }
                for ((tag, values), choice) in LIMITS.into_iter().zip(choices) {
                    block.set(tag, choice.map(|at| values[at].into()));
                }
            }
            blocks
        })
}

/// Commands about the turn, and what else the rules of exact limits and complete redrives have changed.
fn exact_step() -> impl Strategy<Value = Step> {
    let groups = |amounts: std::ops::Range<u64>| {
        vec(
            (0..3_u8, amounts)
                .prop_map(|(group, amount)| (format!("group {group}").into(), amount)),
            0..3,
        )
    };
    let usage = (
        0..3_u32,
        select(vec![0, 0, 500, 40_000]),
        groups(1..3),
        groups(1..50_000),
    );
    let usage =
        usage.prop_map(
            |(slots, missing_ticks, group_slots, group_missing_ticks)| LimitUsage {
                slots,
                missing_ticks,
                group_slots,
                group_missing_ticks,
            },
        );
    let grant = (
        prop::bool::weighted(0.05),
        prop::bool::weighted(0.9),
        prop::option::weighted(0.9, 1..4_u64),
        usage,
    );
    let settings = vec![
        Setting::Purge,
        Setting::Retention(MINUTE),
        Setting::Guest,
        Setting::Move(None),
        Setting::DeleteSource,
    ];
    prop_oneof![
    8 => grant.prop_map(|(is_stale, is_first, number, usage)| Step::Turn(TurnCommand::Grant { fence: is_stale.into(), is_first, number, usage })),
    2 => (0..3_u64).prop_map(|buckets_from| Step::Turn(TurnCommand::Revoke { buckets_from, after: None })),
    3 => select(settings).prop_map(Step::Configure),
    2 => Just(Step::MoveBack(2)),
    ]
}

/// Entries, each with a step of the time of day in ms.
pub fn limit_scripts(is_exact: bool) -> impl Strategy<Value = Vec<(i64, Entry)>> {
    let limit = (select(&LIMITS[..]), prop::option::weighted(0.7, 0..3_usize));
    let setting = limit
        .prop_map(|((tag, values), choice)| Setting::QueueOption(tag, choice.map(|at| values[at])));
    let timeout = select(vec![None, Some(0), Some(SECOND)]);
    let receive = (1..=10_u16, timeout).prop_map(|(max, timeout)| Step::Receive {
        max,
        timeout,
        attempt: None,
    });
    let step = prop_oneof![
        40 => step_with_options(),
        8 => receive,
        4 => vec(sending(), 3..9).prop_map(Step::Send),
        1 => (0..3_u8).prop_map(Step::Flood),
        3 => vec(any::<Index>(), 1..3).prop_map(Step::Delete),
        3 => vec((any::<Index>(), Just(MINUTE)), 1..3).prop_map(Step::Change),
        4 => setting.prop_map(Step::Configure),
    ];
    let advance = prop_oneof![
        12 => select(vec![0, 1, 333, 666, SECOND]),
        6 => select(vec![4 * SECOND, 20 * SECOND, 30 * SECOND]),
        1 => select(vec![2 * MINUTE, 11 * MINUTE]),
    ];
    let step = match is_exact {
        true => prop_oneof![4 => step, 1 => exact_step()].boxed(),
        false => step.boxed(),
    };
    scripts_of(step, advance)
}

/// Each length limit with three values. Those of the bytes hold no message, four and nine of one size.
const LENGTH_LIMITS: [(ExtensionTag, [&str; 3]); 2] = [
    (QueueOptions::MAX_MESSAGES, ["1", "6", "15"]),
    (QueueOptions::MAX_BYTES, ["70000", "281332", "700000"]),
];

/// Entries in which length limits come and go among the other options.
pub fn length_scripts() -> impl Strategy<Value = Vec<(i64, Entry)>> {
    let limit = (
        select(&LENGTH_LIMITS[..]),
        prop::option::weighted(0.8, 0..3_usize),
    );
    let setting = limit
        .prop_map(|((tag, values), choice)| Setting::QueueOption(tag, choice.map(|at| values[at])));
    let step = prop_oneof![
        20 => step_with_options(),
        8 => vec(sending(), 3..9).prop_map(Step::Send),
        3 => vec(any::<Index>(), 1..3).prop_map(Step::Delete),
        5 => setting.prop_map(Step::Configure),
    ];
    scripts_of(step, select(vec![0, 0, 1, SECOND, 30 * SECOND, 2 * MINUTE]))
}
