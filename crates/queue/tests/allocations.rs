//! What scheduled messages, keyed timers and groups with limits really take in memory.

#![expect(
    clippy::unwrap_used,
    reason = "these are tests; clippy sees only the functions marked so"
)]

#[expect(dead_code, reason = "the other tests use the rest")]
#[path = "queue/support.rs"]
mod support;

use std::sync::Mutex;

use hikyaku_queue::{
    Operation, PutTimer, PutTimers, QueueKind, QueueOptions, SendMessage, Tick, TimerCondition,
    encode_head,
};
use peak_alloc::PeakAlloc;

use support::{DAY, HOUR, QUEUE, Queue, grouped, message};

#[global_allocator]
static ALLOCATOR: PeakAlloc = PeakAlloc;

/// The allocator counts every thread, so tests run one at a time.
static MEASURING: Mutex<()> = Mutex::new(());

const MESSAGES: u64 = 10_000;

/// What an allocator may add to the text of a group, which is the only small allocation, in bytes.
const OVERHEAD_BYTES: f64 = 16.0;

/// The allocated and the estimated bytes per message.
fn cost(delay_ms: fn(u64) -> u64, group: fn(u64) -> Option<String>) -> (f64, f64) {
    let mut queue = Queue::with_options(
        QueueKind::Standard,
        &[(QueueOptions::MAXIMUM_DELAY, "31622400")],
    );
    let before = (ALLOCATOR.current_usage(), queue.partition.state_bytes());
    for now in 0..MESSAGES / 100 {
        let messages = (100 * now..100 * (now + 1)).map(|nth| SendMessage {
            delay_ms: Some(delay_ms(nth)),
            message_group: group(nth),
            ..message("m")
        });
        queue.apply_to(
            now,
            QUEUE,
            Operation::Send {
                messages: messages.collect(),
            },
        );
    }
    queue.apply(HOUR, Operation::Housekeep);
    assert_eq!(queue.counts(HOUR), (0, 0, MESSAGES));
    let each = |bytes: usize| bytes as f64 / MESSAGES as f64;
    (
        each(ALLOCATOR.current_usage() - before.0),
        each(queue.partition.state_bytes() - before.1),
    )
}

#[test]
fn a_scheduled_message_takes_less_than_200_bytes_and_about_its_estimate() {
    let _alone = MEASURING.lock();
    let delays: [fn(u64) -> u64; 3] = [
        |_| 30 * DAY,
        |nth| 30 * DAY - nth * 1_000,
        |nth| DAY + nth * 2_654_435_761 % (30 * DAY),
    ];
    let groups: [fn(u64) -> Option<String>; 2] = [|_| None, |nth| Some(format!("{nth:036}"))];
    for (delay_ms, group) in delays
        .into_iter()
        .flat_map(|it| groups.map(|group| (it, group)))
    {
        let (allocated, estimated) = cost(delay_ms, group);
        let figures = format!("{allocated} bytes allocated, {estimated} estimated");
        eprintln!("{figures}");
        assert!(allocated + OVERHEAD_BYTES < 200.0, "{figures}");
        assert!((0.75..1.25).contains(&(estimated / allocated)), "{figures}");
    }
}

/// A tenant's share of memory is enforced by the estimate.
#[test]
fn a_held_group_takes_about_its_estimate() {
    let _alone = MEASURING.lock();
    for option in [
        (QueueOptions::MAX_IN_FLIGHT_PER_GROUP, "1"),
        (QueueOptions::RATE_PER_GROUP, "1/86400"),
        (QueueOptions::DEDUPLICATION, "86400"),
    ] {
        let mut queue = Queue::with_limits(
            QueueKind::Standard,
            &[option, (QueueOptions::MAXIMUM_BATCH_SIZE, "1000")],
        );
        let before = (ALLOCATOR.current_usage(), queue.partition.state_bytes());
        let groups = MESSAGES / 2;
        let messages = (0..MESSAGES)
            .map(|number| grouped(&format!("{:036}", number % groups), &number.to_string()));
        queue.apply_to(
            0,
            QUEUE,
            Operation::Send {
                messages: messages.collect(),
            },
        );
        for _ in 0..groups / 1_000 {
            queue.apply_to(
                0,
                QUEUE,
                Operation::Receive {
                    max: 1_000,
                    visibility_timeout_ms: Some(2 * HOUR),
                    attempt_id: None,
                    limit: None,
                },
            );
        }
        queue.apply(HOUR, Operation::Housekeep);
        assert_eq!(queue.counts(HOUR), (groups, groups, 0));
        let allocated = (ALLOCATOR.current_usage() - before.0) as f64 / groups as f64;
        let estimated = (queue.partition.state_bytes() - before.1) as f64 / groups as f64;
        let figures = format!("{option:?}: {allocated} bytes allocated, {estimated} estimated");
        eprintln!("{figures}");
        assert!((0.75..1.5).contains(&(estimated / allocated)), "{figures}");
    }
}

/// With keys as long as a schedule's name can be, which arrive in order, in reverse and scattered.
#[test]
fn a_timer_takes_less_than_270_bytes_and_a_clone_shares_them() {
    let _alone = MEASURING.lock();
    let orders: [fn(u64) -> u64; 3] = [
        |nth| nth,
        |nth| DAY - nth,
        |nth| (nth * nth * 2_654_435_761) % 1_000_000_007,
    ];
    for order in orders {
        let mut queue = Queue::with_limits(QueueKind::Standard, &[]);
        let put = |numbers: std::ops::Range<u64>| {
            let timers = numbers.map(order).map(|number| PutTimer {
                key: format!("{number:064}"),
                condition: TimerCondition::Absent,
                size_bytes: 300,
                is_enabled: true,
                next: Some(Tick::at(number)),
                last_tick_ms: None,
            });
            Operation::PutTimers(PutTimers {
                timers: timers.collect(),
                timers_max: None,
            })
        };
        let before = (ALLOCATOR.current_usage(), queue.partition.state_bytes());
        queue.apply(0, put(0..MESSAGES));
        assert_eq!(queue.partition.timer_count(QUEUE), MESSAGES);
        let allocated = (ALLOCATOR.current_usage() - before.0) as f64 / MESSAGES as f64;
        let estimated = (queue.partition.state_bytes() - before.1) as f64 / MESSAGES as f64;
        let figures = format!("{allocated} bytes allocated, {estimated} estimated");
        eprintln!("{figures}");
        assert!(allocated + OVERHEAD_BYTES < 270.0, "{figures}");
        assert!((0.75..1.5).contains(&(estimated / allocated)), "{figures}");

        let before = ALLOCATOR.current_usage();
        let clone = queue.partition.clone();
        queue.apply(0, put(MESSAGES..MESSAGES + 1));
        assert!(ALLOCATOR.current_usage() < before + (64 << 10));
        assert_eq!(clone.timer_count(QUEUE), MESSAGES);
    }
}

/// Each group that is written to is copied first, which made such a change stall the partition.
#[test]
fn changing_a_limit_per_group_copies_no_group_that_it_leaves_alone() {
    const GROUPS: u64 = 60_000;
    let _alone = MEASURING.lock();
    let mut queue = Queue::with_limits(
        QueueKind::Standard,
        &[(QueueOptions::MAX_IN_FLIGHT_PER_GROUP, "1")],
    );
    let messages = (0..GROUPS)
        .map(|number| grouped(&number.to_string(), "m"))
        .collect();
    queue.apply_to(0, QUEUE, Operation::Send { messages });

    for (option, value) in [
        (QueueOptions::MAX_IN_FLIGHT_PER_GROUP, "2"),
        (QueueOptions::RATE_PER_GROUP, "1/60"),
    ] {
        let mut descriptor = queue.partition.descriptor(QUEUE).unwrap().clone();
        descriptor.version += 1;
        descriptor.extensions.set(option, Some(value.into()));
        let head = encode_head(0, &[queue.command(Operation::PutDescriptor(descriptor))]);
        let (index, before) = (
            queue.partition.applied().index + 1,
            ALLOCATOR.current_usage(),
        );

        queue.partition.apply_entry(index, &head).unwrap();

        let copied = ALLOCATOR.current_usage().saturating_sub(before);
        assert!(copied < 64 << 10, "{copied} bytes for {value}");
    }
    assert!(queue.partition.limits(QUEUE).rate_per_group.is_some());
}
