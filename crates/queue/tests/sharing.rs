//! What a clone of a large partition copies. The allocator counts every thread, so this program has one test.

#![expect(
    clippy::unwrap_used,
    reason = "these are tests; clippy sees only the functions marked so"
)]

#[expect(dead_code, reason = "the other tests use the rest")]
#[path = "queue/support.rs"]
mod support;

use hikyaku_queue::{Operation, QueueKind, QueueOptions, SendMessage};
use peak_alloc::PeakAlloc;

use support::{DAY, FIFO, QUEUE, Queue, grouped};

#[global_allocator]
static ALLOCATOR: PeakAlloc = PeakAlloc;

const MESSAGES: u64 = 40_000;

/// A queue's kind, its number of message groups, and the delay of its messages in ms.
type Shape = (QueueKind, u64, Option<u64>);

/// Sends ten messages from number `first` on, receives up to three, and deletes one of them.
fn traffic(queue: &mut Queue, (_, groups, delay_ms): Shape, first: u64) {
    let messages = (first..first + 10).map(|number| SendMessage {
        delay_ms,
        ..grouped(&(number % groups).to_string(), &number.to_string())
    });
    let messages = messages.collect();
    queue.apply_to(1, QUEUE, Operation::Send { messages });
    let received = queue.receive_with(1, 3, None, Some(&first.to_string()));
    let handles = received
        .iter()
        .take(1)
        .map(|delivery| delivery.receipt)
        .collect();
    queue.apply(1, Operation::Delete { handles });
}

#[test]
fn a_clone_copies_little_and_keeps_its_state_and_a_purge_leaves_the_freeing_to_the_caller() {
    let shapes: [Shape; 5] = [
        (FIFO, 2, None),
        (FIFO, MESSAGES, None),
        (QueueKind::Standard, 2, None),
        (QueueKind::Standard, 1_000, Some(60_000)),
        (QueueKind::Standard, 1_000, Some(DAY)),
    ];
    let delays = [(QueueOptions::MAXIMUM_DELAY, "31622400")];
    let limits = [
        (QueueOptions::RATE_PER_GROUP, "1/60"),
        (QueueOptions::DEDUPLICATION, "60"),
    ];
    let limited = ((QueueKind::Standard, MESSAGES / 2, None), &limits[..]);
    for (shape, options) in shapes
        .map(|shape| (shape, &delays[..]))
        .into_iter()
        .chain([limited])
    {
        let mut queue = Queue::with_limits(shape.0, options);
        (0..MESSAGES)
            .step_by(10)
            .for_each(|first| traffic(&mut queue, shape, first));
        let expected = (queue.partition.encode(), queue.partition.live_runs());

        let before = ALLOCATOR.current_usage();
        let clone = queue.partition.clone();
        assert!(ALLOCATOR.current_usage() < before + (16 << 10), "{shape:?}");
        traffic(&mut queue, shape, MESSAGES);
        let copied = ALLOCATOR.current_usage() - before;
        assert!(copied < 200 << 10, "{shape:?}: {copied} bytes");

        (MESSAGES + 10..MESSAGES + 5_000)
            .step_by(10)
            .for_each(|first| traffic(&mut queue, shape, first));
        assert!((clone.encode(), clone.live_runs()) == expected, "{shape:?}");
        drop(clone);

        queue.put(1, |descriptor| descriptor.purge_epoch += 1);
        let before = ALLOCATOR.current_usage();
        drop(queue.partition.take_garbage());
        assert!(before - ALLOCATOR.current_usage() > 500 << 10, "{shape:?}");
    }
}
