//! Scripts for queues with options: everything of the other scripts, with options that come and go.

use hikyaku_queue::{ExtensionTag, Extensions, MessageOptions, Priority, QueueOptions};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};

use crate::script::{Act, Entry, QUEUES, Sending, Setting, Step, sending, setting, step};
use crate::support::{HOUR, MINUTE, SECOND};

/// Each option with two values.
const OPTIONS: [(ExtensionTag, [&str; 2]); 6] = [
    (QueueOptions::PRIORITIES, ["true", "true"]),
    (QueueOptions::ON_EXPIRY, ["Drop", "DeadLetter"]),
    (QueueOptions::MAXIMUM_DELAY, ["3600", "31622400"]),
    (
        QueueOptions::BACKOFF,
        [
            r#"{"minSeconds":1,"maxSeconds":900}"#,
            r#"{"minSeconds":40,"maxSeconds":100}"#,
        ],
    ),
    (QueueOptions::HISTORY, ["60", "3600"]),
    (QueueOptions::MAXIMUM_BATCH_SIZE, ["12", "1000"]),
];

/// The options that each queue starts with.
pub fn initial_options() -> impl Strategy<Value = Vec<Extensions>> {
    let choices = vec(prop::option::weighted(0.8, 0..2_usize), OPTIONS.len());
    let block = choices.prop_map(|choices| {
        let mut block = Extensions::default();
        for ((tag, values), choice) in OPTIONS.into_iter().zip(choices) {
            block.set(tag, choice.map(|at| values[at].into()));
        }
        block
    });
    vec(block, QUEUES.len())
}

fn sending_with_options() -> impl Strategy<Value = Sending> {
    let delays = vec![0, SECOND, MINUTE, 15 * MINUTE, 15 * MINUTE + 1, HOUR];
    let delay = prop::option::weighted(0.3, select(delays));
    let ttl_seconds = prop::option::weighted(0.5, select(vec![1, 20, 60, 600]));
    let all = (
        sending(),
        delay,
        0..=3_u8,
        ttl_seconds,
        prop::bool::weighted(0.1),
    );
    all.prop_map(|(mut sending, delay, priority, ttl_seconds, is_replayed)| {
        let priority = Priority::new(priority).unwrap();
        sending.delay = delay;
        sending.options = MessageOptions {
            priority,
            ttl_seconds,
            is_replayed,
            ignores_length_limit: false,
        };
        sending
    })
}

pub fn step_with_options() -> impl Strategy<Value = Step> {
    let timeout = select(vec![None, None, Some(0), Some(SECOND), Some(10 * MINUTE)]);
    let attempt = prop::option::weighted(0.3, 0..2_u8);
    let change = (any::<Index>(), select(vec![0, 0, SECOND, MINUTE]));
    let option = (select(&OPTIONS[..]), prop::option::of(0..2_usize));
    prop_oneof![
        14 => vec(sending_with_options(), 1..7).prop_map(Step::Send),
        14 => (prop_oneof![3 => 1..=10_u16, 1 => 11..=1_000_u16], timeout, attempt).prop_map(|(max, timeout, attempt)| Step::Receive { max, timeout, attempt }),
        1 => vec(sending_with_options(), 11..30).prop_map(Step::Send),
        10 => Just(Step::RunTimers),
        2 => vec(change, 1..3).prop_map(Step::Change),
        3 => option.prop_map(|((tag, values), choice)| Step::Configure(Setting::QueueOption(tag, choice.map(|at| values[at])))),
        3 => setting().prop_map(Step::Configure),
        20 => step().prop_filter("has no options", |it| !matches!(it, Step::Send(_))),
    ]
}

/// Entries, each with a step of the time of day in ms. Most commands of a script go to one queue.
pub fn option_scripts() -> impl Strategy<Value = Vec<(i64, Entry)>> {
    let advances = [
        0,
        1,
        499,
        SECOND,
        SECOND,
        4 * SECOND,
        20 * SECOND,
        30 * SECOND,
        MINUTE,
        15 * MINUTE,
    ];
    scripts_of(step_with_options(), select(advances.to_vec()))
}

/// The same with these steps, and these advances of log time.
pub fn scripts_of(
    step: impl Strategy<Value = Step>,
    advance: impl Strategy<Value = u64>,
) -> impl Strategy<Value = Vec<(i64, Entry)>> {
    let day_step = prop_oneof![20 => Just(0), 1 => Just(-90_000), 2 => Just(3_000_000_i64)];
    let other = prop::option::weighted(0.4, select(&QUEUES[..]));
    let acts = vec((other, step), 1..4);
    let entries = vec((day_step, advance, acts), 1..70);
    (select(&QUEUES[..2]), entries).prop_map(|(main, entries)| {
        let entries = entries.into_iter().map(|(day_step, advance, acts)| {
            let acts = acts.into_iter().map(|(other, step)| Act {
                queue: other.unwrap_or(main),
                late: false,
                step,
            });
            (
                day_step,
                Entry {
                    advance,
                    acts: acts.collect(),
                },
            )
        });
        entries.collect()
    })
}
