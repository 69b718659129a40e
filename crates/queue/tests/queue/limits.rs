//! Examples of caps, rates and deduplication windows, and what random scripts are too small to reach.

use std::ops::Range;

use hikyaku_queue::{
    ChangeVisibilityError, Deliver, ExtensionTag, LIMITED_GROUPS_MAX, MessageState, Operation,
    Partition, PartitionId, QueueKind, QueueOptions, Reply, Restore, RestoredAs, RestoredMessage,
    SendError, SendMessage, Sent,
};

use crate::encodings::{hex, unhex};
use crate::options::{DEAD_LETTERS, add_dead_letters};
use crate::support::{FIFO, HOUR, MINUTE, QUEUE, Queue, SECOND, grouped};

const STANDARD: QueueKind = QueueKind::Standard;

const CAP: (ExtensionTag, &str) = (QueueOptions::MAX_IN_FLIGHT, "1");
const GROUP_CAP: (ExtensionTag, &str) = (QueueOptions::MAX_IN_FLIGHT_PER_GROUP, "1");
const HOURLY: (ExtensionTag, &str) = (QueueOptions::RATE, "1/3600");
const GROUP_HOURLY: (ExtensionTag, &str) = (QueueOptions::RATE_PER_GROUP, "1/3600");

const CAPS: [(QueueKind, (ExtensionTag, &str)); 3] =
    [(STANDARD, CAP), (STANDARD, GROUP_CAP), (FIFO, CAP)];
const RATES: [(QueueKind, (ExtensionTag, &str)); 4] = [
    (STANDARD, HOURLY),
    (STANDARD, GROUP_HOURLY),
    (FIFO, HOURLY),
    (FIFO, GROUP_HOURLY),
];

/// A queue with `m1` and `m2` in one group.
fn with_two(kind: QueueKind, limit: (ExtensionTag, &str)) -> Queue {
    let mut queue = Queue::with_limits(kind, &[limit]);
    queue.send_messages(0, vec![grouped("g", "m1"), grouped("g", "m2")]);
    queue
}

/// Sends one message to each of the numbered groups.
fn send_to_groups(queue: &mut Queue, groups: Range<usize>) {
    for numbers in Vec::from_iter(groups).chunks(62_500) {
        let messages = numbers
            .iter()
            .map(|number| grouped(&number.to_string(), "m"))
            .collect();
        queue.apply(0, Operation::Send { messages });
    }
}

#[test]
fn a_delete_frees_a_slot_and_wakes_the_polls() {
    for (kind, cap) in CAPS {
        let mut queue = with_two(kind, cap);
        let first = queue.receive(0, 10);
        assert_eq!(queue.texts(&first), ["m1"]);
        assert_eq!(queue.receive(0, 10), []);
        assert!(!queue.partition.has_candidate(QUEUE, 0));
        assert!(!queue.partition.is_over_in_flight_limit(QUEUE, 0));
        assert_eq!(queue.partition.next_deadline(QUEUE, 0), Some(30 * SECOND));
        queue.delete(1, first[0].receipt).unwrap();
        assert_eq!(queue.effects.receivable[..], [QUEUE]);
        assert_eq!(queue.receive_texts(1, 10), ["m2"]);
    }
}

#[test]
fn removing_a_limit_wakes_the_polls() {
    for (kind, limit) in CAPS.into_iter().chain(RATES) {
        let mut queue = with_two(kind, limit);
        queue.send_to(0, "other", "m3");
        queue.receive(0, 1);
        assert!(queue.partition.held(QUEUE, 0) > 0);
        queue.set_option(0, limit.0, None);
        assert_eq!(queue.effects.receivable[..], [QUEUE]);
        assert_eq!(queue.partition.held(QUEUE, 0), 0);
    }
}

#[test]
fn a_retried_duplicate_gets_the_id_of_the_first_message_again() {
    let mut queue = Queue::with_limits(STANDARD, &[(QueueOptions::DEDUPLICATION, "1")]);
    let first = queue.send_to(0, "g", "m1");
    let messages = vec![SendMessage {
        deduplication_id: Some("m1".to_owned()),
        ..grouped("g", "m2")
    }];
    let send = queue.command(Operation::Send { messages });
    for now in [0, MINUTE] {
        assert_eq!(
            queue.apply_command(now, send.clone()),
            Reply::Sent(vec![Ok(Sent {
                duplicate: true,
                ..first
            })])
        );
        queue.reopen();
    }
    assert_eq!(queue.counts(MINUTE), (1, 0, 0));
}

#[test]
fn an_old_handle_cannot_hide_a_message_above_a_cap() {
    for (tag, value) in [CAP, GROUP_CAP] {
        let mut queue = with_two(STANDARD, (tag, "2"));
        let both = queue.receive(0, 10);
        queue.set_option(0, tag, Some(value));
        assert_eq!(queue.change(0, both[0].receipt, HOUR), Ok(()));
        assert_eq!(
            queue.change(MINUTE, both[1].receipt, HOUR),
            Err(ChangeVisibilityError::NotInFlight)
        );
        assert_eq!(queue.counts(MINUTE), (1, 1, 0));
    }
}

#[test]
fn a_rate_outlasts_a_purge_an_idle_slice_and_a_checkpoint() {
    for (kind, rate) in RATES {
        let mut queue = with_two(kind, rate);
        assert_eq!(queue.receive_texts(0, 10), ["m1"]);
        queue.put(0, |descriptor| descriptor.purge_epoch += 1);
        queue.apply(HOUR / 2, Operation::Housekeep);
        queue.reopen();
        queue.send_to(HOUR / 2, "g", "m3");
        assert_eq!(queue.partition.next_deadline(QUEUE, HOUR / 2), Some(HOUR));
        assert_eq!(queue.receive(HOUR - 1, 10), []);
        assert!(queue.partition.has_candidate(QUEUE, HOUR));
        assert_eq!(queue.receive_texts(HOUR, 10), ["m3"]);

        queue.put(HOUR, |descriptor| descriptor.purge_epoch += 1);
        queue.apply(2 * HOUR, Operation::Housekeep);
        assert_eq!(
            queue.partition.descriptor(QUEUE),
            None,
            "a full bucket keeps no slice"
        );
    }
}

#[test]
fn a_changed_rate_neither_gains_nor_loses_tokens() {
    for (kind, rate) in RATES {
        let mut queue = with_two(kind, rate);
        let first = queue.receive(0, 10);
        queue.delete(0, first[0].receipt).unwrap();
        queue.set_option(HOUR / 2, rate.0, Some("3/60:5"));
        queue.reopen();
        // Half a token is missing, and one now takes 20 s.
        let due = HOUR / 2 + 10 * SECOND;
        assert_eq!(queue.partition.next_deadline(QUEUE, HOUR / 2), Some(due));
        assert_eq!(queue.receive(due - 1, 10), []);
        assert_eq!(queue.receive_texts(due, 10), ["m2"]);
    }
}

#[test]
fn a_rate_whose_tokens_fall_between_milliseconds_does_not_drift() {
    for (kind, (tag, _)) in RATES {
        let mut queue = Queue::with_limits(kind, &[(tag, "300/1:2")]);
        queue.send_to(0, "g", "m");
        let mut now = 0;
        for _ in 0..2 + 300 {
            if !queue.partition.has_candidate(QUEUE, now) {
                now = queue.partition.next_deadline(QUEUE, now).unwrap();
            }
            assert_eq!(queue.receive_with(now, 1, Some(0), None).len(), 1);
        }
        assert_eq!(now, SECOND);
    }
}

#[test]
fn an_unread_receive_returns_its_slot_but_not_its_token() {
    for (limits, received_again) in [(&CAPS[..], 1), (&RATES[..], 0)] {
        for (kind, limit) in limits {
            let mut queue = with_two(*kind, *limit);
            let receive = queue.receive_command(None);
            let unread = queue.receive_as(0, &receive);
            queue.return_unread(0, &receive, &unread);
            assert_eq!(queue.receive(0, 10).len(), received_again);
        }
    }
}

#[test]
fn a_dead_letter_takes_no_slot_and_no_token() {
    for (kind, limit) in CAPS.into_iter().chain(RATES) {
        let mut queue = with_two(kind, limit);
        add_dead_letters(&mut queue, 1);
        assert_eq!(queue.receive_texts(0, 10), ["m1"]);
        assert_eq!(queue.receive_texts(HOUR, 10), ["m2"]);
        assert_eq!(
            queue.partition.counts(DEAD_LETTERS, HOUR).unwrap().visible,
            1
        );
    }
}

#[test]
fn restored_messages_are_limited_and_not_deduplicated() {
    for (kind, limit) in CAPS.into_iter().chain(RATES) {
        let mut queue = Queue::with_limits(kind, &[limit, (QueueOptions::DEDUPLICATION, "60")]);
        let messages = [0, 1, 2].map(|receive_count| {
            let kind = RestoredAs::Waiting(MessageState {
                receive_count,
                ..MessageState::default()
            });
            (
                u64::from(receive_count) + 1,
                RestoredMessage {
                    message: grouped("g", "m"),
                    kind,
                },
            )
        });
        queue.apply(
            0,
            Operation::Restore(Restore {
                messages: messages.into(),
            }),
        );
        assert_eq!(queue.receive(0, 10).len(), 1);
        assert_eq!(queue.counts(0), (2, 1, 0));
    }
}

#[test]
fn an_id_enters_once_per_window() {
    for kind in [STANDARD, FIFO] {
        for (seconds, window_ms) in [("1", SECOND), ("3600", HOUR)] {
            let mut queue = Queue::with_limits(kind, &[(QueueOptions::DEDUPLICATION, seconds)]);
            queue.send_to(0, "g", "m");
            let first = queue.receive(0, 1);
            queue.delete(0, first[0].receipt).unwrap();
            queue.apply(window_ms - 1, Operation::Housekeep);
            queue.reopen();
            assert!(queue.send_to(window_ms - 1, "other", "m").duplicate);
            assert!(!queue.send_to(window_ms, "g", "m").duplicate);
            assert_eq!(queue.counts(window_ms), (1, 0, 0));
        }
    }
}

#[test]
fn checkpoints_with_buckets_and_ids_are_pinned() {
    let pinned: Vec<&str> = include_str!("limits.hex").lines().collect();
    let mut queues = [STANDARD, FIFO].map(|kind| {
        let options = [
            CAP,
            GROUP_CAP,
            HOURLY,
            GROUP_HOURLY,
            (QueueOptions::DEDUPLICATION, "7200"),
        ];
        let mut queue = Queue::with_limits(kind, &options);
        queue.send_to(0, "g", "m");
        queue.receive(0, 1);
        queue
    });
    assert_eq!(
        pinned,
        queues
            .each_ref()
            .map(|queue| hex(&queue.partition.encode()))
    );
    for (queue, checkpoint) in queues.iter_mut().zip(pinned) {
        queue.partition = Partition::decode(&unhex(checkpoint)).unwrap();
        assert_eq!(queue.receive(HOUR - 1, 1), []);
        assert_eq!(queue.receive_texts(HOUR, 1), ["m"]);
        assert!(queue.send_to(HOUR, "g", "m").duplicate);
    }
}

#[test]
fn each_of_20_000_groups_keeps_its_limit() {
    const GROUPS: usize = 20_000;
    for limit in [GROUP_CAP, GROUP_HOURLY] {
        let mut queue = Queue::with_limits(
            STANDARD,
            &[limit, (QueueOptions::MAXIMUM_BATCH_SIZE, "1000")],
        );
        send_to_groups(&mut queue, 0..GROUPS);
        send_to_groups(&mut queue, 0..GROUPS);
        for _ in 0..GROUPS / 1_000 {
            assert_eq!(queue.receive(0, 1_000).len(), 1_000);
        }
        queue.reopen();
        assert_eq!(queue.receive(0, 10), []);
        assert_eq!(
            queue.partition.counts(QUEUE, 0).unwrap().held,
            GROUPS as u64
        );
    }
}

#[test]
fn a_limited_dead_letter_keeps_its_group_among_10_000_others() {
    let mut queue = Queue::with_limits(STANDARD, &[GROUP_CAP]);
    add_dead_letters(&mut queue, 1);
    let messages = (0..10_000)
        .map(|number| grouped(&number.to_string(), "m"))
        .collect();
    queue.apply_to(0, DEAD_LETTERS, Operation::Send { messages });
    queue.send_to(0, "g", "m");
    assert_eq!(queue.receive(0, 1).len(), 1);
    assert_eq!(queue.receive(HOUR, 1), []);
    queue.reopen();
    let groups = queue.partition.largest_groups(DEAD_LETTERS, 20_000, HOUR);
    assert_eq!((groups.len(), &*groups[10_000].id), (10_001, "g"));
}

#[test]
fn a_send_or_delivery_is_rejected_rather_than_losing_its_group() {
    let mut queue = Queue::with_limits(STANDARD, &[GROUP_CAP]);
    send_to_groups(&mut queue, 0..LIMITED_GROUPS_MAX);
    let reply = queue.send_messages(0, vec![grouped("new", "m"), grouped("7", "m")]);
    assert!(
        matches!(&reply, Reply::Sent(sent) if matches!(sent[..], [Err(SendError::TooManyGroups), Ok(_)])),
        "{reply:?}"
    );
    let deliver = |groups: &[&str]| {
        let messages = groups.iter().map(|group| grouped(group, "m"));
        Operation::Deliver(Deliver {
            source: PartitionId(4),
            messages: (1..).zip(messages).collect(),
            capacity: None,
            after: None,
            split: None,
            pasts: Default::default(),
        })
    };
    assert_eq!(
        queue.apply(0, deliver(&["7"])),
        Reply::Delivered { inserted: 1 }
    );
    let with_new_group = ["7", "8", "published"];
    assert_eq!(queue.apply(0, deliver(&with_new_group)), Reply::AtCapacity);

    for only_of_its_group in queue.receive(0, 2) {
        queue.delete(0, only_of_its_group.receipt).unwrap();
    }
    assert!(!queue.send_to(0, "new", "m").duplicate);
    assert_eq!(
        queue.apply(0, deliver(&with_new_group)),
        Reply::Delivered { inserted: 2 }
    );
}
