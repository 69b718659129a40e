//! What scheduled messages really take in memory. The allocator counts every thread, so this program has one test.

#![expect(
    clippy::unwrap_used,
    reason = "these are tests; clippy sees only the functions marked so"
)]

#[expect(dead_code, reason = "the other tests use the rest")]
#[path = "queue/support.rs"]
mod support;

use hikyaku_queue::{Operation, QueueKind, QueueOptions, SendMessage};
use peak_alloc::PeakAlloc;

use support::{DAY, HOUR, QUEUE, Queue, message};

#[global_allocator]
static ALLOCATOR: PeakAlloc = PeakAlloc;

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
