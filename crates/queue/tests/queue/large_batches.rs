//! Where a receive of more than ten messages ends.

use hikyaku_queue::{Command, Feature, Operation, QueueKind, QueueOptions, SendMessage};

use crate::support::{FIFO, Queue, grouped};

const KINDS: [QueueKind; 2] = [QueueKind::Standard, FIFO];

/// A queue with a batch size of 200, and 300 messages of this size.
fn filled(kind: QueueKind, size_bytes: u32) -> Queue {
    let mut queue = Queue::with_options(kind, &[]);
    queue.set_level_and_day(0, Feature::LargeBatches.level(), 0);
    queue.set_option(0, QueueOptions::MAXIMUM_BATCH_SIZE, Some("200"));
    let messages = (0..300).map(|number| SendMessage {
        size_bytes,
        ..grouped("g", &number.to_string())
    });
    queue.send_messages(0, messages.collect());
    queue.reopen();
    queue
}

#[test]
fn a_receive_ends_at_the_batch_size_or_a_mebibyte_but_not_before_ten_messages() {
    for kind in KINDS {
        for (size_bytes, expected) in [(100, 200), (32 << 10, 32), (1 << 20, 10)] {
            assert_eq!(filled(kind, size_bytes).receive(1, 1_000).len(), expected);
        }
    }
}

#[test]
fn a_receive_ends_at_the_in_flight_limit() {
    for kind in KINDS {
        let mut queue = filled(kind, 1);
        queue.put(0, |descriptor| descriptor.in_flight_limit = 150);
        assert_eq!(queue.receive(1, 200).len(), 150);
    }
}

#[test]
fn a_receive_that_outlasts_the_option_gets_ten_messages() {
    let mut queue = filled(QueueKind::Standard, 1);
    queue.set_option(0, QueueOptions::MAXIMUM_BATCH_SIZE, None);
    assert_eq!(queue.receive(1, 200).len(), 10);
}

#[test]
fn the_encoding_of_a_large_receive_is_pinned() {
    let command = Queue::standard().command(Operation::Receive {
        max: 1_000,
        visibility_timeout_ms: None,
        attempt_id: None,
        limit: None,
    });
    let bytes = command.encode();
    assert!(bytes.ends_with(&[2, 0xe8, 7, 0, 0]));
    assert_eq!(Command::decode(&bytes), Ok(command));
}
