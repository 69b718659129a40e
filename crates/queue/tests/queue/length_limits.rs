//! Examples of the limits on a queue's messages and bytes.

use hikyaku_queue::{
    Command, Deliver, ExtensionTag, Feature, LengthBound, Operation, PartitionId, QueueKind,
    QueueOptions, Reply, SendError, SendMessage, Split,
};

use crate::encodings::{command, hex};
use crate::options::{DEAD_LETTERS, add_dead_letters};
use crate::support::{FIFO, MINUTE, QUEUE, Queue, SECOND, grouped};

const STANDARD: QueueKind = QueueKind::Standard;
const MAX_MESSAGES: ExtensionTag = QueueOptions::MAX_MESSAGES;
const MAX_BYTES: ExtensionTag = QueueOptions::MAX_BYTES;

const NEW: Result<bool, SendError> = Ok(false);
const DUPLICATE: Result<bool, SendError> = Ok(true);
const TOO_MANY: Result<bool, SendError> = Err(SendError::QueueFull(LengthBound::Messages));
const TOO_LARGE: Result<bool, SendError> = Err(SendError::QueueFull(LengthBound::Bytes));

fn limited(kind: QueueKind, options: &[(ExtensionTag, &str)]) -> Queue {
    Queue::at_level(Feature::LengthLimits.level(), kind, options)
}

/// For each message, whether it was a duplicate.
fn send_messages(queue: &mut Queue, messages: Vec<SendMessage>) -> Vec<Result<bool, SendError>> {
    let Reply::Sent(results) = queue.send_messages(queue.partition.now(), messages) else {
        panic!("a send has results");
    };
    let results = results.into_iter();
    results
        .map(|result| result.map(|sent| sent.duplicate))
        .collect()
}

/// Each text is the body and the deduplication id of a message in one group.
fn send(queue: &mut Queue, texts: &[&str]) -> Vec<Result<bool, SendError>> {
    send_messages(queue, texts.iter().map(|text| grouped("g", text)).collect())
}

fn consume_one(queue: &mut Queue) {
    let received = queue.receive(0, 1);
    queue.delete(0, received[0].receipt).unwrap();
}

/// Items with these numbers, of two bytes each.
fn batch(numbers: &[u64]) -> Deliver {
    let item = |number: &u64| (*number, grouped("g", &format!("m{number}")));
    Deliver {
        source: PartitionId(4),
        messages: numbers.iter().map(item).collect(),
        capacity: None,
        after: None,
        split: None,
        pasts: Default::default(),
    }
}

fn waits_from(first_waiting: u64, inserted: u32) -> Reply {
    Reply::QueueFull {
        bound: LengthBound::Messages,
        first_waiting,
        inserted,
    }
}

fn used_percent(queue: &Queue) -> u64 {
    queue.partition.counts(QUEUE, 0).unwrap().limit_used_percent
}

#[test]
fn messages_count_in_every_state_until_they_are_deleted() {
    let mut queue = limited(STANDARD, &[(MAX_MESSAGES, "3")]);
    let delayed = |text, delay_ms| SendMessage {
        delay_ms: Some(delay_ms),
        ..grouped("g", text)
    };
    let messages = vec![
        delayed("m1", 0),
        delayed("m2", MINUTE),
        delayed("m3", 60 * MINUTE),
    ];
    assert_eq!(send_messages(&mut queue, messages), [NEW; 3]);
    let in_flight = queue.receive(0, 10);
    queue.reopen();

    assert_eq!(send(&mut queue, &["m4"]), [TOO_MANY]);
    queue.delete(0, in_flight[0].receipt).unwrap();
    assert_eq!(send(&mut queue, &["m4", "m5"]), [NEW, TOO_MANY]);
}

#[test]
fn a_duplicate_succeeds_and_a_rejected_id_is_not_remembered() {
    for kind in [STANDARD, FIFO] {
        let options = [(MAX_MESSAGES, "1"), (QueueOptions::DEDUPLICATION, "60")];
        let mut queue = limited(kind, &options);

        assert_eq!(
            send(&mut queue, &["m1", "m1", "m2"]),
            [NEW, DUPLICATE, TOO_MANY]
        );
        consume_one(&mut queue);
        assert_eq!(send(&mut queue, &["m2"]), [NEW]);
    }
}

#[test]
fn a_smaller_message_fits_unless_it_would_overtake_in_its_fifo_group() {
    for (kind, follower) in [(STANDARD, NEW), (FIFO, TOO_LARGE)] {
        let mut queue = limited(kind, &[(MAX_BYTES, "6")]);
        let messages = vec![
            grouped("g", "seven b"),
            grouped("g", "m2"),
            grouped("h", "m3"),
        ];

        assert_eq!(
            send_messages(&mut queue, messages),
            [TOO_LARGE, follower, NEW]
        );
    }
}

#[test]
fn a_history_does_not_count() {
    let mut queue = limited(
        STANDARD,
        &[(MAX_BYTES, "2"), (QueueOptions::HISTORY, "600")],
    );
    for text in ["m1", "m2"] {
        assert_eq!(send(&mut queue, &[text]), [NEW]);
        consume_one(&mut queue);
    }
}

#[test]
fn a_full_queue_replaces_a_debounced_message_unless_that_exceeds_the_bytes() {
    let options = [
        (MAX_MESSAGES, "1"),
        (MAX_BYTES, "3"),
        (QueueOptions::DEBOUNCE, "5:60"),
    ];
    let mut queue = limited(STANDARD, &options);
    let edit = |text| SendMessage {
        deduplication_id: Some("page".to_owned()),
        ..grouped("g", text)
    };

    let messages = vec![edit("m1"), edit("m22"), edit("m333"), grouped("g", "m")];
    assert_eq!(
        send_messages(&mut queue, messages),
        [NEW, NEW, TOO_LARGE, TOO_MANY]
    );
    queue.run_timers(6 * SECOND);
    let received = queue.receive(6 * SECOND, 10);
    assert_eq!((received.len(), &*queue.text_of(&received[0])), (1, "m22"));
}

#[test]
fn lowering_a_limit_removes_nothing() {
    let mut queue = limited(STANDARD, &[]);
    send(&mut queue, &["m1", "m2", "m3"]);
    queue.set_option(0, MAX_MESSAGES, Some("2"));

    assert_eq!(used_percent(&queue), 150);
    assert_eq!(send(&mut queue, &["m4"]), [TOO_MANY]);
    assert_eq!(queue.receive_texts(0, 10), ["m1", "m2", "m3"]);
}

#[test]
fn the_shares_of_the_partitions_add_up_to_the_limit_and_none_is_zero() {
    for (limit, expected) in [("8", [3, 3, 2]), ("2", [1, 1, 1])] {
        let shares = [0, 1, 2].map(|position| {
            let mut queue = limited(FIFO, &[(MAX_MESSAGES, limit)]);
            let mut spread = vec![PartitionId(90), PartitionId(91)];
            spread.insert(position, queue.partition.id());
            queue.put(0, |descriptor| descriptor.spread = spread);
            let results = send(&mut queue, &["m1", "m2", "m3", "m4"]);
            assert_eq!(used_percent(&queue), 100);
            results.iter().flatten().count()
        });
        assert_eq!(shares, expected);
    }
}

#[test]
fn dead_letters_count_and_are_never_rejected() {
    let mut queue = limited(STANDARD, &[]);
    add_dead_letters(&mut queue, 1);
    let mut target = queue.partition.descriptor(DEAD_LETTERS).unwrap().clone();
    target.version += 1;
    target.extensions.set(MAX_MESSAGES, Some(b"1".to_vec()));
    queue.apply_to(0, DEAD_LETTERS, Operation::PutDescriptor(target));
    send(&mut queue, &["m1", "m2"]);

    assert_eq!(queue.receive(0, 10).len(), 2);
    assert_eq!(queue.receive(MINUTE, 10), []);
    let counts = queue.partition.counts(DEAD_LETTERS, MINUTE).unwrap();
    assert_eq!((counts.visible, counts.limit_used_percent), (2, 200));
}

#[test]
fn a_delivery_inserts_the_prefix_that_fits_and_a_retry_continues_behind_it() {
    let split = Split {
        address: PartitionId(9),
        floor: 0,
    };
    for split in [None, Some(split)] {
        let mut queue = limited(FIFO, &[(MAX_MESSAGES, "2")]);
        let deliver = Operation::Deliver(Deliver {
            split,
            ..batch(&[1, 2, 3, 4])
        });

        assert_eq!(queue.apply(0, deliver.clone()), waits_from(3, 2));
        queue.reopen();
        assert_eq!(queue.apply(0, deliver.clone()), waits_from(3, 0));
        consume_one(&mut queue);
        assert_eq!(queue.apply(0, deliver.clone()), waits_from(4, 1));
        consume_one(&mut queue);
        assert_eq!(queue.apply(0, deliver), Reply::Delivered { inserted: 1 });
    }
}

#[test]
fn a_pipelined_batch_does_not_pass_the_items_that_wait() {
    let mut queue = limited(FIFO, &[(MAX_MESSAGES, "1")]);
    assert_eq!(
        queue.apply(0, Operation::Deliver(batch(&[1, 2]))),
        waits_from(2, 1)
    );
    consume_one(&mut queue);

    let next = Deliver {
        after: Some(2),
        ..batch(&[3])
    };
    assert_eq!(queue.apply(0, Operation::Deliver(next)), Reply::Outdated);
}

#[test]
fn an_empty_queue_takes_a_copy_that_is_larger_than_its_limit() {
    let mut queue = limited(STANDARD, &[(MAX_BYTES, "1")]);
    let expected = Reply::QueueFull {
        bound: LengthBound::Bytes,
        first_waiting: 2,
        inserted: 1,
    };
    assert_eq!(queue.apply(0, Operation::Deliver(batch(&[1, 2]))), expected);
}

#[test]
fn an_exempt_copy_passes_the_limit_and_needs_the_level() {
    let mut deliver = batch(&[1, 2, 3]);
    deliver.messages[1].1.options.ignores_length_limit = true;
    let deliver = Operation::Deliver(deliver);

    let mut queue = limited(STANDARD, &[(MAX_MESSAGES, "1")]);
    assert_eq!(queue.apply(0, deliver.clone()), waits_from(3, 2));
    let mut earlier = Queue::at_level(Feature::ConvertedIds.level(), STANDARD, &[]);
    assert_eq!(earlier.apply(0, deliver), Reply::Late);
}

#[test]
fn a_queue_whose_deletes_were_lost_rejects_nothing_behind_the_loss() {
    let mut queue = limited(STANDARD, &[(MAX_MESSAGES, "1")]);
    send(&mut queue, &["m1"]);
    let descriptors = vec![queue.descriptor.clone()];
    queue.partition.skip_lost_entries(descriptors);

    assert_eq!(send(&mut queue, &["m2"]), [NEW]);
    let deliver = Operation::Deliver(batch(&[1]));
    assert_eq!(queue.apply(0, deliver), Reply::Delivered { inserted: 1 });
}

#[test]
fn the_encodings_are_pinned() {
    let mut message = grouped("g", "m");
    message.options.ignores_length_limit = true;
    let send = command(Operation::Send {
        messages: vec![message],
    });
    let rejected = Reply::Sent(vec![Err(SendError::QueueFull(LengthBound::Bytes))]);

    assert_eq!(
        hex(&send.encode()),
        "0100000000000000000000000000000102a0ec96ffbc31ac020201016d00000000000000000000000000000001020100020001016701016d"
    );
    assert_eq!(Command::decode(&send.encode()).unwrap(), send);
    for (reply, expected) in [(rejected, "0101010602"), (waits_from(7, 2), "012e010702")] {
        assert_eq!(hex(&reply.encode()), expected);
        assert_eq!(Reply::decode(&reply.encode()).unwrap(), reply);
    }
}
