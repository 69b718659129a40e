//! Scripts for queues with caps, rates and deduplication windows, which come and go among all other options.

use hikyaku_queue::{ExtensionTag, Extensions, QueueOptions};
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

/// Entries, each with a step of the time of day in ms.
pub fn limit_scripts() -> impl Strategy<Value = Vec<(i64, Entry)>> {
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
    scripts_of(step, advance)
}
