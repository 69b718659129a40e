//! Receives with a byte limit, and how they are undone.

use hikyaku_queue::{
    ByteLimit, Command, Feature, MESSAGE_OVERHEAD_BYTES, Name, Operation, QueueKind, QueueOptions,
    Reply, RequestId,
};

use crate::encodings::{command, hex};
use crate::support::{FIFO, HOUR, QUEUE, Queue, grouped, message};

/// What each message of these tests counts.
const MESSAGE_BYTES: u64 = 2 + MESSAGE_OVERHEAD_BYTES as u64;

const KINDS: [QueueKind; 2] = [QueueKind::Standard, FIFO];

fn with_three(kind: QueueKind) -> Queue {
    let mut queue = Queue::with_exact_limits(kind, &[]);
    queue.set_level_and_day(0, Feature::ByteLimits.level(), 0);
    queue.send_messages(0, ["m1", "m2", "m3"].map(|text| grouped("g", text)).into());
    queue
}

/// A receive whose limit is one byte short of a further message.
fn with_room_for(queue: &mut Queue, messages: u64, attempt_id: Option<&str>) -> Command {
    queue.command(Operation::Receive {
        max: 10,
        visibility_timeout_ms: None,
        attempt_id: attempt_id.map(str::to_owned),
        limit: Some(ByteLimit {
            bytes: ((messages + 1) * MESSAGE_BYTES - 1) as u32,
            least_bytes: None,
        }),
    })
}

fn undo(queue: &mut Queue, now: u64, receive: &Command, deliveries: Vec<(Name, u32)>) {
    let operation = Operation::UndoReceive {
        receive: receive.request_id,
        deliveries,
    };
    assert_eq!(queue.apply(now, operation), Reply::Returned);
    queue.reopen();
}

#[test]
fn a_receive_takes_only_what_fits() {
    for kind in KINDS {
        let mut queue = with_three(kind);
        assert_eq!(
            queue.partition.expected_bytes(QUEUE, 10, None, 0),
            3 * MESSAGE_BYTES
        );
        let none = with_room_for(&mut queue, 0, None);
        let reply = queue.apply_command(1, none.clone());
        assert_eq!(
            reply,
            Reply::TooLarge {
                bytes: MESSAGE_BYTES
            }
        );
        assert_eq!(Reply::decode(&reply.encode()).unwrap(), reply);
        assert!(!queue.partition.has_answer(none.request_id));
        let two = with_room_for(&mut queue, 2, None);
        let received = queue.receive_as(2, &two);
        assert_eq!(queue.texts(&received), ["m1", "m2"]);
        assert_eq!(received[0].receive_count, 1);
    }
}

#[test]
fn small_messages_do_not_hide_the_size_of_the_next_batch() {
    const LARGE_BYTES: u32 = 40_000;
    for (kind, has_groups) in [
        (QueueKind::Standard, false),
        (QueueKind::Standard, true),
        (FIFO, true),
    ] {
        let mut queue = Queue::with_exact_limits(kind, &[]);
        queue.set_level_and_day(0, Feature::ByteLimits.level(), 0);
        for number in 0..40 {
            let text = format!("{number:02}");
            let mut sent = if has_groups {
                grouped(&text, &text)
            } else {
                message(&text)
            };
            if (5..10).contains(&number) {
                sent.size_bytes = LARGE_BYTES;
            }
            queue.send_messages(0, vec![sent]);
        }
        let needed_bytes =
            5 * (MESSAGE_BYTES + u64::from(LARGE_BYTES) + MESSAGE_OVERHEAD_BYTES as u64);
        let expected = |queue: &Queue, now| queue.partition.expected_bytes(QUEUE, 10, None, now);
        assert_eq!(expected(&queue, 1), needed_bytes, "{kind:?} {has_groups}");
        for timeout_ms in [1_000, HOUR, HOUR, HOUR] {
            assert_eq!(queue.receive_with(1, 10, Some(timeout_ms), None).len(), 10);
        }
        queue.reopen();
        assert_eq!(
            expected(&queue, 2_000),
            needed_bytes,
            "{kind:?} {has_groups}"
        );
    }
}

#[test]
fn a_limit_needs_its_format_level() {
    let mut queue = Queue::with_exact_limits(FIFO, &[]);
    let receive = with_room_for(&mut queue, 1, None);
    assert_eq!(queue.apply_command(0, receive), Reply::Late);
}

#[test]
fn an_attempt_is_repeated_completely_and_is_then_not_undone() {
    let mut queue = with_three(FIFO);
    let [first, small, large] =
        [2, 1, 3].map(|messages| with_room_for(&mut queue, messages, Some("try")));
    let received = queue.receive_as(1, &first);
    assert_eq!(
        queue.apply_command(1, small),
        Reply::TooLarge {
            bytes: 2 * MESSAGE_BYTES
        }
    );
    assert_eq!(queue.receive_as(1, &large), received);
    for receive in [first, large] {
        assert_eq!(queue.receive_as(2, &receive), received);
        undo(&mut queue, 2, &receive, Vec::new());
        assert_eq!(queue.counts(2).1, 2);
    }
}

#[test]
fn only_its_caller_undoes_a_receive_that_was_retried() {
    for kind in KINDS {
        let mut queue = with_three(kind);
        let receive = with_room_for(&mut queue, 1, None);
        let received = queue.receive_as(1, &receive);
        assert_eq!(queue.receive_as(2, &receive), received);
        let of_one_attempt = vec![(received[0].name, received[0].receipt.receive_number)];
        undo(&mut queue, 3, &receive, of_one_attempt);
        assert_eq!(queue.counts(3).1, 1);
        undo(&mut queue, 4, &receive, Vec::new());
        assert_eq!(queue.counts(4), (3, 0, 0));
        assert_eq!(queue.receive(5, 1)[0].receive_count, 1);
    }
}

#[test]
fn an_undone_receive_refunds_its_token_once() {
    for kind in KINDS {
        for rate in [QueueOptions::RATE, QueueOptions::RATE_PER_GROUP] {
            let mut queue = with_three(kind);
            queue.set_option(0, rate, Some("1/3600"));
            let receive = with_room_for(&mut queue, 3, None);
            assert_eq!(queue.receive_as(1, &receive).len(), 1);
            for expected in [1, 0] {
                undo(&mut queue, 50, &receive, Vec::new());
                assert_eq!(queue.receive(50, 10).len(), expected, "{kind:?}");
            }
        }
    }
}

#[test]
fn a_late_refund_does_not_exceed_the_rate() {
    let mut queue = with_three(QueueKind::Standard);
    queue.set_option(0, QueueOptions::RATE, Some("1/3600"));
    queue.put(0, |descriptor| descriptor.visibility_timeout_ms = 2 * HOUR);
    let receive = with_room_for(&mut queue, 3, None);
    queue.receive_as(0, &receive);
    assert_eq!(queue.receive_texts(HOUR, 10), ["m2"]);
    undo(&mut queue, HOUR, &receive, Vec::new());
    assert_eq!(queue.receive(HOUR, 10), []);
}

#[test]
fn a_refund_keeps_the_order_of_groups_on_a_restarted_replica() {
    for is_restarted in [false, true] {
        let mut queue = with_three(FIFO);
        queue.set_option(0, QueueOptions::RATE_PER_GROUP, Some("1/3600"));
        queue.send_to(0, "a", "a1");
        let receive = with_room_for(&mut queue, 2, None);
        queue.receive_as(1, &receive);
        if is_restarted {
            queue.reopen();
        }
        undo(&mut queue, 2, &receive, Vec::new());
        assert_eq!(queue.receive_texts(3, 10), ["m1", "a1"], "{is_restarted}");
    }
}

#[test]
fn commands_and_replies_are_pinned() {
    let receive = |least_bytes| Operation::Receive {
        max: 10,
        visibility_timeout_ms: Some(0),
        attempt_id: Some("a".to_owned()),
        limit: Some(ByteLimit {
            bytes: 1_000,
            least_bytes,
        }),
    };
    let undo = Operation::UndoReceive {
        receive: RequestId(0x0304),
        deliveries: vec![(
            Name {
                index: 1,
                ordinal: 2,
            },
            3,
        )],
    };
    for (operation, pinned) in [
        (receive(None), "1e0a0100010161e80700"),
        (receive(Some(300)), "1e0a0100010161e80701ac02"),
        (undo, "1f0000000000000000000000000000030401010203"),
    ] {
        let command = command(operation);
        let bytes = command.encode();
        assert_eq!(
            hex(&bytes),
            format!("0100000000000000000000000000000102a0ec96ffbc31ac0202{pinned}")
        );
        assert_eq!(Command::decode(&bytes), Ok(command));
    }
    assert_eq!(hex(&Reply::TooLarge { bytes: 300 }.encode()), "0129ac02");
}

#[test]
fn the_mark_of_a_retried_receive_is_pinned() {
    let mut queue = with_three(QueueKind::Standard);
    let receive = Command {
        request_id: RequestId(0x0304),
        not_after: 1_000,
        ..with_room_for(&mut queue, 1, None)
    };
    for mark in ["00", "02"] {
        queue.receive_as(1, &receive);
        queue.reopen();
        let checkpoint = hex(&queue.partition.encode());
        assert!(
            checkpoint.contains(&format!("00000304e807{mark}")),
            "{checkpoint}"
        );
    }
}
